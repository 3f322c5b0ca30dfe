// The SNS client of the AWS SDK for JavaScript.

import assert from "node:assert/strict";
import { test } from "node:test";
import { NotFoundException, SNS } from "@aws-sdk/client-sns";
import { SQS } from "@aws-sdk/client-sqs";

const options = { endpoint: process.env.MEMSQS_ENDPOINT, maxAttempts: 1 };
const sns = new SNS(options);
const sqs = new SQS(options);

// subscribe subscribes a new queue, and returns a function that receives from it.
async function subscribe(TopicArn, QueueName, Attributes = {}) {
  const { QueueUrl } = await sqs.createQueue({ QueueName, Attributes: QueueName.endsWith(".fifo") ? { FifoQueue: "true" } : {} });
  const queue = await sqs.getQueueAttributes({ QueueUrl, AttributeNames: ["QueueArn"] });
  await sns.subscribe({ TopicArn, Protocol: "sqs", Endpoint: queue.Attributes.QueueArn, Attributes });
  const input = { QueueUrl, MaxNumberOfMessages: 10, MessageAttributeNames: ["All"], MessageSystemAttributeNames: ["All"] };
  return async () => (await sqs.receiveMessage(input)).Messages;
}

test("a topic feeds its queues", async () => {
  const { TopicArn } = await sns.createTopic({ Name: "js-events", Tags: [] });
  const wrapped = await subscribe(TopicArn, "js-topic-wrapped");
  const raw = await subscribe(TopicArn, "js-topic-raw", {
    RawMessageDelivery: "true",
    FilterPolicyScope: "MessageBody",
    FilterPolicy: JSON.stringify({ order: { price: [{ numeric: [">", 100] }] } }),
  });
  const bodies = [5, 500].map((price) => JSON.stringify({ order: { price, note: "\u{1F426} <&>+%" } }));
  const MessageAttributes = { image: { DataType: "Binary", BinaryValue: Uint8Array.of(0, 128, 255) } };
  for (const Message of bodies) {
    await sns.publish({ TopicArn, Message, MessageAttributes });
  }
  assert.deepEqual((await wrapped()).map((m) => JSON.parse(m.Body).Message), bodies);
  assert.deepEqual((await raw()).map((m) => [m.Body, { ...m.MessageAttributes }]), [[bodies[1], MessageAttributes]]);

  await sns.deleteTopic({ TopicArn });
  await assert.rejects(sns.publish({ TopicArn, Message: "late" }), NotFoundException);
});

test("a FIFO topic keeps the group and drops duplicates", async () => {
  const Attributes = { FifoTopic: "true", ContentBasedDeduplication: "true" };
  const { TopicArn } = await sns.createTopic({ Name: "js-events.fifo", Attributes });
  const receive = await subscribe(TopicArn, "js-topic.fifo", { RawMessageDelivery: "true" });
  const PublishBatchRequestEntries = ["a", "b", "a"].map((Message, i) => ({ Id: `${i}`, Message, MessageGroupId: "g" }));
  const { Successful, Failed } = await sns.publishBatch({ TopicArn, PublishBatchRequestEntries });
  assert.deepEqual(Failed, []);
  assert.equal(Successful[2].MessageId, Successful[0].MessageId);
  assert.deepEqual((await receive()).map((m) => [m.Body, m.Attributes.MessageGroupId]), [["a", "g"], ["b", "g"]]);
});

test("topics need a valid signature", async () => {
  const stranger = new SNS({ ...options, credentials: { accessKeyId: process.env.AWS_ACCESS_KEY_ID, secretAccessKey: "wrong" } });
  await assert.rejects(stranger.listTopics({}), { name: "SignatureDoesNotMatch" });
});
