/** These tests check when a changed attribute applies to other servers and to waiting polls. */

import { assertEquals } from "@std/assert";
import { type Endpoint, redriveTo, sqsTest } from "./sqs_world.ts";

const LONG = { WaitTimeSeconds: 20 };

/** Creates a queue with a message that has been received once, and is hidden for some seconds. */
async function withHiddenMessage(sqs: Endpoint, attributes: Record<string, string>, seconds) {
  const QueueUrl = await sqs.create("mail", attributes);
  await sqs.ok("SendMessage", { QueueUrl, MessageBody: "m" });
  assertEquals(await sqs.bodies(QueueUrl, { VisibilityTimeout: seconds }), ["m"]);
  return QueueUrl;
}

sqsTest("a changed attribute applies on another server after two seconds", async (sqs, other) => {
  const QueueUrl = await sqs.create("mail.fifo");
  await other.attributes(QueueUrl);
  const Attributes = { ContentBasedDeduplication: "true" };
  await sqs.ok("SetQueueAttributes", { QueueUrl, Attributes });
  await sqs.sleep(2_500);
  const send = (MessageBody: string) =>
    other.ok("SendMessage", { QueueUrl, MessageBody, MessageGroupId: "g" });
  await Promise.all([send("first"), send("during the refresh")]);
});

sqsTest("a held poll does not bring back an earlier redrive policy", async (sqs) => {
  await sqs.create("dead");
  const QueueUrl = await withHiddenMessage(sqs, redriveTo("dead", 1), 20);
  await sqs.sleep(6_000);
  await sqs.attributes(QueueUrl);
  const first = sqs.bodies(QueueUrl, { WaitTimeSeconds: 10 });
  await sqs.sleep(1_500);
  const held = sqs.bodies(QueueUrl, LONG);
  await sqs.sleep(500);
  await sqs.ok("SetQueueAttributes", { QueueUrl, Attributes: redriveTo("dead", 5) });
  assertEquals([await first, await held], [[], ["m"]]);
});

sqsTest("another server does not bring back an earlier redrive policy", async (sqs, other) => {
  await sqs.create("dead");
  const QueueUrl = await withHiddenMessage(sqs, redriveTo("dead", 1), 10);
  await other.attributes(QueueUrl);
  await sqs.ok("SetQueueAttributes", { QueueUrl, Attributes: { RedrivePolicy: "" } });
  assertEquals(await other.bodies(QueueUrl, LONG), ["m"]);
});

sqsTest("a waiting poll keeps a message whose retention period was raised", async (sqs) => {
  const QueueUrl = await withHiddenMessage(sqs, { MessageRetentionPeriod: "60" }, 65);
  await sqs.sleep(50_000);
  const waiting = sqs.bodies(QueueUrl, LONG);
  await sqs.sleep(1_000);
  await sqs.ok("SetQueueAttributes", { QueueUrl, Attributes: { MessageRetentionPeriod: "3600" } });
  assertEquals(await waiting, ["m"]);
});
