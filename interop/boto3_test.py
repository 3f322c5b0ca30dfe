"""Debian's boto3, which uses the Query protocol."""

import json
import os
import subprocess
import tempfile
import unittest

import boto3
import botocore.config

ONCE = botocore.config.Config(retries={"total_max_attempts": 1})
sqs = boto3.client("sqs", endpoint_url=os.environ["MEMSQS_ENDPOINT"], config=ONCE)


def create(name, **attributes):
    return sqs.create_queue(QueueName=f"py-{name}", Attributes=attributes)["QueueUrl"]


def receive(url, **options):
    return sqs.receive_message(QueueUrl=url, MaxNumberOfMessages=10, **options).get("Messages", [])


class Boto3(unittest.TestCase):
    def test_protocol(self):
        self.assertEqual(sqs.meta.service_model.metadata["protocol"], "query", "a newer boto3 uses JSON, and would leave Query untested; use that of Debian 12")

    def test_caller_identity(self):
        sts = boto3.client("sts", endpoint_url=os.environ["MEMSQS_ENDPOINT"], config=ONCE)
        self.assertEqual(sts.get_caller_identity()["Account"], "000000000000")
        with self.assertRaisesRegex(sts.exceptions.ClientError, "does not serve the STS action"):
            sts.get_session_token()

    def test_message_arrives_with_its_attributes(self):
        url = create("attributes")
        body = "hello \U0001f426 <&>\r\n\t\"'"
        attributes = {
            "color": {"DataType": "String", "StringValue": "bl\u00fc"},
            "image": {"DataType": "Binary.png", "BinaryValue": bytes(range(256))},
        }
        sent = sqs.send_message(QueueUrl=url, MessageBody=body, MessageAttributes=attributes)
        [got] = receive(url, MessageAttributeNames=["All"], AttributeNames=["All"])
        self.assertEqual(got["MessageId"], sent["MessageId"])
        self.assertEqual(got["Body"], body)
        self.assertEqual(got["MessageAttributes"], attributes)
        self.assertEqual(got["Attributes"]["ApproximateReceiveCount"], "1")

    def test_batch(self):
        url = create("batch.fifo", FifoQueue="true", ContentBasedDeduplication="true")
        entries = [{"Id": str(i), "MessageBody": b, "MessageGroupId": "g"} for i, b in enumerate("ab\x01")]
        sent = sqs.send_message_batch(QueueUrl=url, Entries=entries)
        self.assertEqual([e["Id"] for e in sent["Successful"]], ["0", "1"])
        self.assertEqual([(e["Id"], e["Code"]) for e in sent["Failed"]], [("2", "InvalidMessageContents")])
        got = receive(url)
        self.assertEqual([m["Body"] for m in got], ["a", "b"])
        entries = [{"Id": m["MessageId"], "ReceiptHandle": m["ReceiptHandle"]} for m in got]
        self.assertEqual(len(sqs.delete_message_batch(QueueUrl=url, Entries=entries)["Successful"]), 2)

    def test_errors(self):
        url = create("errors")
        with self.assertRaises(sqs.exceptions.QueueDoesNotExist):
            sqs.get_queue_url(QueueName="none")
        with self.assertRaises(sqs.exceptions.ReceiptHandleIsInvalid):
            sqs.delete_message(QueueUrl=url, ReceiptHandle="x")
        with self.assertRaises(sqs.exceptions.PurgeQueueInProgress):
            sqs.purge_queue(QueueUrl=url)
            sqs.purge_queue(QueueUrl=url)

    def test_attributes_tags_and_permissions(self):
        dead = create("dead")
        policy = json.dumps({"deadLetterTargetArn": "arn:aws:sqs:::py-dead", "maxReceiveCount": 2})
        url = create("configured", RedrivePolicy=policy)
        self.assertEqual(sqs.list_dead_letter_source_queues(QueueUrl=dead)["queueUrls"], [url])
        sqs.set_queue_attributes(QueueUrl=url, Attributes={"VisibilityTimeout": "5"})
        sqs.add_permission(QueueUrl=url, Label="read", AWSAccountIds=["123456789012"], Actions=["ReceiveMessage"])
        got = sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["All"])["Attributes"]
        self.assertEqual(got["VisibilityTimeout"], "5")
        self.assertEqual(json.loads(got["Policy"])["Statement"][0]["Sid"], "read")
        sqs.tag_queue(QueueUrl=url, Tags={"team": "blue", "gone": "x"})
        sqs.untag_queue(QueueUrl=url, TagKeys=["gone"])
        self.assertEqual(sqs.list_queue_tags(QueueUrl=url)["Tags"], {"team": "blue"})


class Topics(unittest.TestCase):
    sns = boto3.client("sns", endpoint_url=os.environ["MEMSQS_ENDPOINT"], config=ONCE)

    def subscribe(self, topic, url, **attributes):
        arn = sqs.get_queue_attributes(QueueUrl=url, AttributeNames=["QueueArn"])["Attributes"]["QueueArn"]
        self.sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=arn, Attributes=attributes)
        return url

    def test_topic_feeds_its_queues(self):
        topic = self.sns.create_topic(Name="py-events")["TopicArn"]
        wrapped = self.subscribe(topic, create("wrapped"))
        raw = self.subscribe(topic, create("raw"), RawMessageDelivery="true", FilterPolicy='{"color": ["blue"]}')
        body = "hello \U0001f426 <&>\r\n+%"
        attributes = {
            "color": {"DataType": "String", "StringValue": "blue"},
            "image": {"DataType": "Binary", "BinaryValue": bytes(range(256))},
        }
        sent = self.sns.publish(TopicArn=topic, Message=body, Subject="news", MessageAttributes=attributes)
        self.sns.publish_batch(TopicArn=topic, PublishBatchRequestEntries=[{"Id": "a", "Message": "plain"}])
        first, second = [json.loads(m["Body"]) for m in receive(wrapped)]
        self.assertEqual([first[k] for k in ("MessageId", "TopicArn", "Subject", "Message")], [sent["MessageId"], topic, "news", body])
        self.assertEqual(second["Message"], "plain")
        [got] = receive(raw, MessageAttributeNames=["All"])
        self.assertEqual((got["Body"], got["MessageAttributes"]), (body, attributes))

        self.sns.delete_topic(TopicArn=topic)
        with self.assertRaises(self.sns.exceptions.NotFoundException):
            self.sns.publish(TopicArn=topic, Message="late")

    def test_caller_identity(self):
        sts = boto3.client("sts", endpoint_url=os.environ["MEMSQS_ENDPOINT"], config=ONCE)
        self.assertEqual(sts.get_caller_identity()["Account"], "000000000000")

    def test_other_services_say_what_is_served(self):
        for service, operation in [("sns", "get_sms_attributes"), ("sts", "get_session_token"), ("s3", "list_buckets"), ("dynamodb", "list_tables"), ("lambda", "list_functions")]:
            client = boto3.client(service, endpoint_url=os.environ["MEMSQS_ENDPOINT"], config=ONCE)
            with self.subTest(service), self.assertRaisesRegex(client.exceptions.ClientError, "It serves Amazon SQS"):
                getattr(client, operation)()


class Restart(unittest.TestCase):
    def start(self, folder):
        server = subprocess.Popen(
            [os.environ["MEMSQS_COMMAND"], "-addr", "127.0.0.1:0", "-data", f"{folder}/queues.db"], stdout=subprocess.PIPE, text=True)
        self.addCleanup(server.stdout.close)
        self.addCleanup(server.wait)
        self.addCleanup(server.kill)
        return server, boto3.client("sqs", endpoint_url=server.stdout.readline().split()[1], config=ONCE)

    def test_queues_survive_a_kill(self):
        with tempfile.TemporaryDirectory() as folder:
            server, client = self.start(folder)
            url = client.create_queue(QueueName="kept", Attributes={"VisibilityTimeout": "77"}, tags={"team": "a"})["QueueUrl"]
            sent = [client.send_message(QueueUrl=url, MessageBody=body)["MessageId"] for body in "ab"]
            [first] = client.receive_message(QueueUrl=url)["Messages"]
            server.kill()
            server.wait()

            server, client = self.start(folder)
            url = client.get_queue_url(QueueName="kept")["QueueUrl"]
            attributes = client.get_queue_attributes(QueueUrl=url, AttributeNames=["All"])["Attributes"]
            self.assertEqual(attributes["VisibilityTimeout"], "77")
            self.assertEqual(client.list_queue_tags(QueueUrl=url)["Tags"], {"team": "a"})
            [second] = client.receive_message(QueueUrl=url, MaxNumberOfMessages=10)["Messages"]
            self.assertEqual([first["MessageId"], second["MessageId"]], sent)
            client.delete_message(QueueUrl=url, ReceiptHandle=first["ReceiptHandle"])
            attributes = client.get_queue_attributes(QueueUrl=url, AttributeNames=["All"])["Attributes"]
            self.assertEqual(attributes["ApproximateNumberOfMessagesNotVisible"], "1")
            server.kill()
            server.wait()


if __name__ == "__main__":
    unittest.main()
