/** These tests cover the SQS actions that send, receive and delete messages. */

import { assert, assertEquals, assertMatch, assertObjectMatch } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { PartitionReads, recordsFrom } from "../../../lib/client/consumer/partition_reads.ts";
import { messageIdOf } from "../../../lib/gateways/sqs/actions/identifiers.ts";
import type { Input } from "../../../lib/gateways/sqs/action.ts";
import { sqsTest } from "./sqs_world.ts";

const text = (StringValue: string, DataType = "String") => ({ DataType, StringValue });

Deno.test("sqs: message ids are UUIDs that differ by cluster, partition and offset", () => {
  const ids = ["a", "b"].flatMap((cluster) =>
    ["p/1/0", "p/2/0"].flatMap((partition) =>
      [0, 1, 2, 2 ** 32, 2 ** 32 + 1, 2 ** 52].map((at) => messageIdOf(cluster, partition, at))
    )
  );
  assertEquals(new Set(ids).size, 24);
  for (const id of ids) {
    assertMatch(id, /^[\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-8[\da-f]{3}-[\da-f]{12}$/);
  }
});

sqsTest("bodies and attributes return unchanged, with Amazon's digests", async (sqs, other) => {
  const QueueUrl = await sqs.create("mail");
  const timestamp = text("1493147359900", "Number");
  const plain = { QueueUrl, MessageBody: "test", MessageAttributes: { timestamp } };
  assertObjectMatch(await sqs.ok("SendMessage", plain), {
    MD5OfMessageBody: "098f6bcd4621d373cade4e832627b4f6",
    MD5OfMessageAttributes: "235c5c510d26fb653d073faed50ae77c",
  });
  await other.receive(QueueUrl);
  const MessageAttributes = {
    "b.1": { DataType: "Binary.png", BinaryValue: "AP8=" },
    "b.2": { DataType: "Binary", BinaryValue: "YQ==" },
    ["__proto__"]: text("é😀"),
    "trilog-not-before": text("9999999999999"),
  };
  const MessageBody = "\ufeff<a>\r\n😀";
  const headers = { "x-amzn-trace-id": "Root=1" };
  const sent = await sqs.ok("SendMessage", { QueueUrl, MessageBody, MessageAttributes }, {
    headers,
  });
  const [message] = await other.receive(QueueUrl, { VisibilityTimeout: 0 });
  assertEquals(Object.entries(message.MessageAttributes!), Object.entries(MessageAttributes));
  assertObjectMatch(message, {
    MessageId: sent.MessageId,
    Body: MessageBody,
    MD5OfBody: sent.MD5OfMessageBody,
    MD5OfMessageAttributes: sent.MD5OfMessageAttributes,
    Attributes: { ApproximateReceiveCount: "1", AWSTraceHeader: "Root=1" },
  });
  const [some] = await other.receive(QueueUrl, {
    AttributeNames: [],
    MessageAttributeNames: ["b.*"],
  });
  assertEquals([Object.keys(some.MessageAttributes!), some.Attributes], [
    ["b.1", "b.2"],
    undefined,
  ]);
});

sqsTest("an invalid message is refused, and fails only its own entry of a batch", async (sqs) => {
  const QueueUrl = await sqs.create("mail");
  const invalid: Partial<Input<"SendMessage">>[] = [
    { MessageBody: "é".repeat(2 ** 19), MessageAttributes: { a: text("b") } },
    { MessageAttributes: { "aws.a": text("b") } },
    { MessageAttributes: { "a..b": text("b") } },
    { MessageAttributes: { a: text("") } },
    { MessageAttributes: { a: text("\0") } },
    { MessageAttributes: { a: text("one", "Number") } },
    { MessageAttributes: { a: text("b", "Text") } },
    { MessageSystemAttributes: { a: text("b") } },
    { MessageGroupId: "a b" },
    { MessageDeduplicationId: "a" },
    { DelaySeconds: -1 },
    { DelaySeconds: 345_600 },
  ];
  for (const [index, fields] of invalid.entries()) {
    const outcome = await sqs.outcome("SendMessage", { QueueUrl, MessageBody: "m", ...fields });
    assertEquals(outcome, "400 InvalidParameterValue", `case ${index}`);
  }
  const batch = (...bodies: string[]) => ({
    QueueUrl,
    Entries: bodies.map((MessageBody, at) => ({ Id: `${at}`, MessageBody })),
  });
  const { Entries } = batch("a");
  for (
    const [input, code] of [
      [batch(), "EmptyBatchRequest"],
      [batch(..."abcdefghijk"), "TooManyEntriesInBatchRequest"],
      [batch("a".repeat(2 ** 20), "b"), "BatchRequestTooLong"],
      [{ QueueUrl, Entries: [...Entries, ...Entries] }, "BatchEntryIdsNotDistinct"],
      [{ QueueUrl, Entries: [{ Id: "a:b", MessageBody: "m" }] }, "InvalidBatchEntryId"],
    ] as const
  ) assertEquals(await sqs.outcome("SendMessageBatch", input), `400 ${code}`);
  const { Successful, Failed } = await sqs.ok("SendMessageBatch", batch("a", "\ud800", "c"));
  assertEquals(Failed!.map(({ Id, Code }) => [Id, Code]), [["1", "InvalidMessageContents"]]);
  const received = await sqs.receive(QueueUrl);
  assertEquals(received.map((it) => it.MessageId), Successful!.map((it) => it.MessageId));
  await sqs.ok("SendMessage", { QueueUrl, MessageBody: "é".repeat(2 ** 19) });
  assertEquals((await sqs.bodies(QueueUrl))[0].length, 2 ** 19);
});

sqsTest("a receipt handle works only for its own message and queue", async (sqs, other) => {
  const [QueueUrl, another] = [await sqs.create("mail"), await sqs.create("mail2")];
  // The clocks of the simulated servers differ by several seconds.
  await sqs.ok("SendMessage", { QueueUrl, MessageBody: "m", DelaySeconds: 10 });
  assertEquals(await sqs.bodies(QueueUrl), []);
  const [{ ReceiptHandle }] = await sqs.receive(QueueUrl, { WaitTimeSeconds: 20 });
  const foreign = { QueueUrl: another, ReceiptHandle };
  assertEquals(await sqs.outcome("DeleteMessage", foreign), "404 ReceiptHandleIsInvalid");
  const show = { QueueUrl, ReceiptHandle, VisibilityTimeout: 0 };
  await other.ok("ChangeMessageVisibility", show);
  const [again] = await sqs.receive(QueueUrl);
  const Entries = [ReceiptHandle.slice(0, -1), again.ReceiptHandle]
    .map((ReceiptHandle, at) => ({ Id: `${at}`, ReceiptHandle }));
  assertObjectMatch(await other.ok("DeleteMessageBatch", { QueueUrl, Entries }), {
    Successful: [{ Id: "1" }],
    Failed: [{ Id: "0", Code: "ReceiptHandleIsInvalid", SenderFault: true }],
  });
  assertEquals(await sqs.outcome("ChangeMessageVisibility", show), "400 InvalidParameterValue");
});

sqsTest("a FIFO queue drops duplicates for five minutes, within their scope", async (sqs) => {
  const QueueUrl = await sqs.create("a.fifo", { ContentBasedDeduplication: "True" });
  const send = (MessageBody: string, MessageGroupId: string, url = QueueUrl) =>
    sqs.ok("SendMessage", { QueueUrl: url, MessageBody, MessageGroupId });
  const ungrouped = { QueueUrl, MessageBody: "m" };
  assertEquals(await sqs.outcome("SendMessage", ungrouped), "400 MissingParameter");
  const batch = { QueueUrl, Entries: [{ Id: "a", MessageBody: "m" }] };
  assertEquals(await sqs.outcome("SendMessageBatch", batch), "400 InvalidParameterValue");
  const first = await send("m", "g");
  const scoped = await sqs.create("b.fifo", { DeduplicationScope: "messageGroup" });
  const Entries = ["g", "h", "g"].map((MessageGroupId, at) => (
    { Id: `${at}`, MessageBody: `${at}`, MessageGroupId, MessageDeduplicationId: "d" }
  ));
  await sqs.ok("SendMessageBatch", { QueueUrl: scoped, Entries });
  assertEquals(
    (await sqs.receive(scoped)).map(({ Body, Attributes }) =>
      `${Body} ${Attributes!.MessageGroupId} ${Attributes!.MessageDeduplicationId}`
    ),
    ["0 g d", "1 h d"],
  );
  await sqs.sleep(290_000);
  assertEquals(await send("m", "h"), first);
  await sqs.sleep(11_000);
  assert((await send("m", "g")).SequenceNumber! > first.SequenceNumber!);
  assertEquals(await sqs.bodies(QueueUrl), ["m", "m"]);
});

sqsTest("messages cross between SQS and the other protocols", async (sqs) => {
  const { client } = sqs.cluster.program;
  const QueueUrl = await sqs.create("mail");
  const bytes = Uint8Array.of(0, 255);
  const headers = { a: "b", raw: bytes, "no name": "c", empty: "" };
  await client.enqueue("mail", bytes, { key: "k", headers, priority: "high" });
  const [message] = await sqs.receive(QueueUrl);
  assertObjectMatch(message, { Body: "AP8=", Attributes: { MessageGroupId: "k" } });
  assertEquals(message.MessageAttributes, {
    a: text("b"),
    raw: { DataType: "Binary", BinaryValue: "AP8=" },
    "trilog-encoding": text("base64"),
  });
  const MessageAttributes = { a: text("b") };
  await sqs.ok("SendMessage", {
    QueueUrl,
    MessageBody: "m",
    MessageGroupId: "g",
    MessageAttributes,
  });
  const records = recordsFrom(
    await new PartitionReads(client, { topic: "mail", partition: 0 }, () => ({ deadlineMs: 5_000 }))
      .fetch(1, 1_000),
    1,
  );
  assertObjectMatch(records[0], {
    key: utf8("g"),
    value: utf8("m"),
    headers: [{ key: "a", value: utf8("b") }],
  });
});

sqsTest("a long poll ends when its server stops", async (sqs) => {
  const QueueUrl = await sqs.create("mail");
  let isStopping = false;
  const more = { isServerStopping: () => isStopping };
  const poll = sqs.ok("ReceiveMessage", { QueueUrl, WaitTimeSeconds: 20 }, more);
  await sqs.sleep(2_000);
  isStopping = true;
  assertEquals(await Promise.race([poll, sqs.sleep(1_000)]), {});
});
