# memsqs in place of LocalStack's SQS and SNS. Run "docker compose up" in this folder, and open the
# dashboard at http://localhost:9324.
services:
  memsqs:
    build: ../.. # in your own project: https://github.com/memsqs/memsqs.git
    command:
      - -config=/etc/memsqs/queues.json # creates the queues and topics, in place of an init script
      - -data=/data/queues.db # remove it to start without messages each time
      - -control # serves the dashboard and /metrics
      - -relaxed # as in LocalStack, a queue can be purged or created again at any time
      - -max-memory=256M
    mem_limit: 384m # 1.5 times -max-memory
    ports:
      # Everyone who can reach these ports can use the queues, so keep them on 127.0.0.1.
      - 127.0.0.1:9324:9324
      - 127.0.0.1:4566:9324 # for scripts that use LocalStack's port; remove it if LocalStack still runs
    volumes:
      - ./queues.json:/etc/memsqs/queues.json:ro
      - queues:/data

  # Replace the image and the command with your service. This one publishes a message to the topic.
  app:
    image: busybox:1.37
    command: [wget, -qO-, "http://memsqs:9324/?Action=Publish&TopicArn=arn:aws:sns:us-east-1:000000000000:events&Message=hello"]
    environment:
      # The AWS SDKs read these variables. Calls to other services of AWS keep their endpoints.
      AWS_ENDPOINT_URL_SQS: http://memsqs:9324
      AWS_ENDPOINT_URL_SNS: http://memsqs:9324
      AWS_REGION: us-east-1
      AWS_DEFAULT_REGION: us-east-1 # for Python
      AWS_ACCESS_KEY_ID: any
      AWS_SECRET_ACCESS_KEY: any
    depends_on:
      memsqs:
        condition: service_healthy # the queues and topics exist

volumes:
  queues:
