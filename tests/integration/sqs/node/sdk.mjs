// This program uses a standard queue and a FIFO queue with the JavaScript SDK at its defaults. The
// SDK checks the digests of bodies.

import assert from "node:assert/strict";
import { QueueDoesNotExist, SQS } from "@aws-sdk/client-sqs";

const BODY = 'Grüße <&> "日本" 🙂\r\n';
const sqs = new SQS();

async function receive(QueueUrl) {
  const all = { MessageAttributeNames: ["All"], MessageSystemAttributeNames: ["All"] };
  const request = { QueueUrl, WaitTimeSeconds: 20, MaxNumberOfMessages: 10, ...all };
  return (await sqs.receiveMessage(request)).Messages;
}

async function useStandardQueue() {
  const { QueueUrl } = await sqs.createQueue({ QueueName: "mail" });
  const poll = receive(QueueUrl);
  const binary = { DataType: "Binary", BinaryValue: Uint8Array.of(0, 255) };
  await sqs.sendMessage({ QueueUrl, MessageBody: BODY, MessageAttributes: { binary } });
  const [{ Body, MessageAttributes, ReceiptHandle }] = await poll;
  assert.equal(Body, BODY);
  assert.deepEqual([...MessageAttributes.binary.BinaryValue], [0, 255]);
  await sqs.changeMessageVisibility({ QueueUrl, ReceiptHandle, VisibilityTimeout: 0 });
  const [second] = await receive(QueueUrl);
  assert.equal(second.Attributes.ApproximateReceiveCount, "2");
  await sqs.deleteMessage({ QueueUrl, ReceiptHandle: second.ReceiptHandle });
  await sqs.deleteQueue({ QueueUrl });
  await assert.rejects(sqs.getQueueUrl({ QueueName: "mail" }), QueueDoesNotExist);
}

async function useFifoQueue() {
  const Attributes = { FifoQueue: "true", ContentBasedDeduplication: "true" };
  const { QueueUrl } = await sqs.createQueue({ QueueName: "mail.fifo", Attributes });
  const Entries = [..."abac"]
    .map((MessageBody, index) => ({ Id: `${index}`, MessageBody, MessageGroupId: "g" }));
  await sqs.sendMessageBatch({ QueueUrl, Entries });
  let bodies = "";
  while (bodies.length < 3) {
    const messages = await receive(QueueUrl);
    bodies += messages.map(({ Body }) => Body).join("");
    const Entries = messages.map(({ MessageId: Id, ReceiptHandle }) => ({ Id, ReceiptHandle }));
    const { Successful } = await sqs.deleteMessageBatch({ QueueUrl, Entries });
    assert.equal(Successful.length, messages.length);
  }
  assert.equal(bodies, "abc");
}

await useStandardQueue();
await useFifoQueue();
