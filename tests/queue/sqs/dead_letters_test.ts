/** These tests check that no message is lost on its way to or from a dead-letter queue. */

import { assertEquals } from "@std/assert";
import { redriveTo, sqsTest } from "./sqs_world.ts";

sqsTest("a message returns to its queue if its dead-letter queue is gone", async (sqs, other) => {
  const dead = await sqs.create("dead.fifo");
  const QueueUrl = await sqs.create("mail.fifo", redriveTo("dead.fifo"));
  const ids = { MessageGroupId: "a", MessageDeduplicationId: "1" };
  await sqs.ok("SendMessage", { QueueUrl, MessageBody: "m", ...ids });
  assertEquals(await sqs.bodies(QueueUrl, { VisibilityTimeout: 0 }), ["m"]);
  await other.ok("DeleteQueue", { QueueUrl: dead });
  // This server has not learned of the deletion yet, so the receive gives up on the message.
  assertEquals(await sqs.bodies(QueueUrl), []);
  assertEquals((await sqs.attributes(QueueUrl)).ApproximateNumberOfMessages, "1");
  assertEquals(await sqs.bodies(QueueUrl), ["m"]);
});

sqsTest("a dead letter that is sent back with its attributes is no duplicate", async (sqs) => {
  const dead = await sqs.create("dead.fifo");
  const QueueUrl = await sqs.create("mail.fifo", redriveTo("dead.fifo"));
  const message = { QueueUrl, MessageBody: "m", MessageGroupId: "a" };
  const { MessageId } = await sqs.ok("SendMessage", { ...message, MessageDeduplicationId: "1" });
  assertEquals(await sqs.bodies(QueueUrl, { VisibilityTimeout: 0 }), ["m"]);
  assertEquals(await sqs.bodies(QueueUrl, { WaitTimeSeconds: 0 }), []);
  const [{ Attributes }] = await sqs.receive(dead);
  assertEquals(Attributes!.MessageDeduplicationId, MessageId);
  await sqs.ok("SendMessage", { ...message, MessageDeduplicationId: MessageId });
  assertEquals(await sqs.bodies(QueueUrl), ["m"]);
});
