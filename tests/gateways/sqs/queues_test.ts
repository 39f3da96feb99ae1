/** These tests cover the SQS actions for queues, their attributes, tags and policies. */

import { assertEquals, assertNotEquals, assertObjectMatch } from "@std/assert";
import { resetWork } from "../../../lib/client/jobs/work_groups.ts";
import { COORDINATOR_TOPIC } from "../../../lib/protocol/mod.ts";
import { urlOf } from "./requests.ts";
import { arnOf, redriveTo, sqsTest } from "./sqs_world.ts";

sqsTest("a queue is created once, also by several servers at a time", async (sqs, other) => {
  const given = { VisibilityTimeout: "069" };
  const [QueueUrl] = await Promise.all([sqs, other, sqs].map((it) => it.create("mail", given)));
  await other.create("mail");
  const create = (QueueName: string, Attributes = {}) =>
    sqs.outcome("CreateQueue", { QueueName, Attributes });
  assertEquals(await create("mail", { DelaySeconds: "1" }), "400 QueueAlreadyExists");
  const { CreatedTimestamp, LastModifiedTimestamp, ...rest } = await other.attributes(QueueUrl);
  assertEquals(CreatedTimestamp, LastModifiedTimestamp);
  assertEquals(rest, {
    QueueArn: arnOf("mail"),
    ApproximateNumberOfMessages: "0",
    ApproximateNumberOfMessagesNotVisible: "0",
    ApproximateNumberOfMessagesDelayed: "0",
    DelaySeconds: "0",
    MaximumMessageSize: "1048576",
    MessageRetentionPeriod: "345600",
    ReceiveMessageWaitTimeSeconds: "0",
    VisibilityTimeout: "69",
    SqsManagedSseEnabled: "true",
  });
  for (
    const [name, attributes, code] of [
      ["a/b", {}, "InvalidParameterValue"],
      ["a".repeat(81), {}, "InvalidParameterValue"],
      ["a.fifo", {}, "InvalidParameterValue"],
      ["a", { FifoQueue: "true" }, "InvalidParameterValue"],
      ["a", { FifoQueue: "false" }, "InvalidAttributeName"],
      ["a", { constructor: "1" }, "InvalidAttributeName"],
      ["a", { VisibilityTimeout: "43201" }, "InvalidAttributeValue"],
      ["a", { Policy: "[" }, "InvalidAttributeValue"],
      ["a", { Policy: `{"a":${"[".repeat(9_000)}${"]".repeat(9_000)}}` }, "InvalidAttributeValue"],
      ["a", { KmsMasterKeyId: "k", SqsManagedSseEnabled: "true" }, "InvalidAttributeName"],
      ["a", redriveTo("missing"), "InvalidParameterValue"],
      ["a", redriveTo("mail", 0), "InvalidParameterValue"],
      ["a.fifo", { FifoQueue: "true", ...redriveTo("mail") }, "InvalidParameterValue"],
    ] as const
  ) assertEquals(await create(name, attributes), `400 ${code}`, JSON.stringify([name, attributes]));
  const topics = await sqs.cluster.program.client.listTopics();
  assertEquals(topics.filter(({ untilDone }) => untilDone).map(({ name }) => name), ["mail"]);
});

sqsTest("a new queue of a deleted name starts empty on every server", async (sqs, other) => {
  const QueueUrl = await sqs.create("mail", { DelaySeconds: "0", VisibilityTimeout: "5" });
  const first = await other.ok("SendMessage", { QueueUrl, MessageBody: "old" });
  const [{ ReceiptHandle }] = await other.receive(QueueUrl);
  await sqs.ok("DeleteQueue", { QueueUrl });
  assertEquals(await sqs.outcome("DeleteQueue", { QueueUrl }), "400 NonExistentQueue");
  await sqs.create("mail");
  const second = await other.ok("SendMessage", { QueueUrl, MessageBody: "new" });
  assertNotEquals(second.MessageId, first.MessageId);
  await other.ok("DeleteMessage", { QueueUrl, ReceiptHandle });
  assertEquals((await other.receive(QueueUrl)).map((it) => it.MessageId), [second.MessageId]);
  assertEquals((await other.attributes(QueueUrl)).VisibilityTimeout, "30");
  for (const name of [COORDINATOR_TOPIC, "no such name", ""]) {
    assertEquals(await sqs.outcome("PurgeQueue", { QueueUrl: name }), "400 NonExistentQueue");
  }
});

sqsTest("a busy server learns new attributes, and works without managers", async (sqs, other) => {
  const QueueUrl = await sqs.create("mail");
  const large = { QueueUrl, MessageBody: "x".repeat(2_000) };
  await other.ok("SendMessage", large);
  await sqs.ok("SetQueueAttributes", { QueueUrl, Attributes: { MaximumMessageSize: "1024" } });
  for (let round = 0; round < 4; round += 1) {
    await other.sleep(500);
    await other.receive(QueueUrl, { WaitTimeSeconds: 0, VisibilityTimeout: 600 });
  }
  assertEquals(await other.outcome("SendMessage", large), "400 InvalidParameterValue");
  sqs.cluster.deployment.managers[0].stop("kill");
  for (const pauseMs of [0, 1_500, 6_000, 6_000]) {
    await other.sleep(pauseMs);
    await other.ok("SendMessage", { QueueUrl, MessageBody: `${pauseMs}` });
    const [{ Body, ReceiptHandle }] = await other.receive(QueueUrl);
    assertEquals(Body, `${pauseMs}`);
    await other.ok("DeleteMessage", { QueueUrl, ReceiptHandle });
  }
  assertEquals(await other.outcome("GetQueueUrl", { QueueName: "mail" }), "200");
  assertEquals(await other.outcome("GetQueueUrl", { QueueName: "new" }), "503 ServiceUnavailable");
});

sqsTest("the largest tags and policy fit together, and shrink again", async (sqs, other) => {
  const QueueUrl = await sqs.create("mail");
  const Tags = Object.fromEntries(
    Array.from({ length: 50 }, (_, at) => [`${at}`.padEnd(128, "k"), "😀".repeat(128)]),
  );
  const Policy = JSON.stringify({ Id: "p".repeat(20_400) });
  await Promise.all([
    sqs.ok("TagQueue", { QueueUrl, Tags }),
    other.ok("SetQueueAttributes", { QueueUrl, Attributes: { Policy } }),
  ]);
  assertEquals(await other.ok("ListQueueTags", { QueueUrl }), { Tags });
  assertEquals((await sqs.attributes(QueueUrl)).Policy, Policy);
  const oneMore = { QueueUrl, Tags: { a: "" } };
  assertEquals(await sqs.outcome("TagQueue", oneMore), "400 InvalidParameterValue");
  await sqs.ok("UntagQueue", { QueueUrl, TagKeys: Object.keys(Tags) });
  assertEquals(await other.ok("ListQueueTags", { QueueUrl }), {});
  await Promise.all(["a", "b"].map((key) => sqs.ok("TagQueue", { QueueUrl, Tags: { [key]: "" } })));
  assertEquals(await sqs.ok("ListQueueTags", { QueueUrl }), { Tags: { a: "", b: "" } });
  await sqs.ok("SetQueueAttributes", { QueueUrl, Attributes: { Policy: "" } });
  const grant = { QueueUrl, Label: "l", AWSAccountIds: ["1"], Actions: ["SendMessage"] };
  await sqs.ok("AddPermission", grant);
  assertEquals(await sqs.outcome("AddPermission", grant), "400 InvalidParameterValue");
  const [statement] = JSON.parse((await other.attributes(QueueUrl)).Policy).Statement;
  assertObjectMatch(statement, { Sid: "l", Action: "SQS:SendMessage", Resource: arnOf("mail") });
  await sqs.ok("RemovePermission", grant);
  assertEquals((await other.attributes(QueueUrl)).Policy, undefined);
});

sqsTest("an ordinary topic works as a queue, and is listed once it is declared", async (sqs) => {
  const { client } = sqs.cluster.program;
  await client.createTopic("events", { partitions: 2 });
  await client.enqueue("events", "one");
  const [events, a, b] = [urlOf("events"), await sqs.create("a"), await sqs.create("b")];
  assertEquals((await sqs.attributes(events)).ApproximateNumberOfMessages, "1");
  assertEquals((await client.jobGroups()).length, 2, "counting creates no group");
  assertEquals(await sqs.ok("ListQueues", {}), { QueueUrls: [a, b] });
  assertEquals(await sqs.bodies(events), ["one"]);
  await sqs.create("events", { VisibilityTimeout: "7" });
  assertObjectMatch(await sqs.attributes(events), {
    VisibilityTimeout: "7",
    MessageRetentionPeriod: "0",
  });
  const { QueueUrls, NextToken } = await sqs.ok("ListQueues", { MaxResults: 2 });
  assertEquals(QueueUrls, [a, b]);
  assertEquals(await sqs.ok("ListQueues", { MaxResults: 2, NextToken }), { QueueUrls: [events] });
  assertEquals(await sqs.ok("ListQueues", { QueueNamePrefix: "x" }), {});
  assertEquals(await sqs.outcome("ListQueues", { NextToken: "?" }), "400 InvalidParameterValue");
});

sqsTest("a dead letter keeps its identity, and a move task returns it", async (sqs) => {
  const dead = await sqs.create("dead");
  const SourceArn = arnOf("dead");
  const invalid = "400 InvalidParameterValue";
  assertEquals(await sqs.outcome("StartMessageMoveTask", { SourceArn }), invalid);
  const QueueUrl = await sqs.create("mail", redriveTo("dead", "1"));
  assertEquals((await sqs.attributes(QueueUrl)).RedrivePolicy, redriveTo("dead", 1).RedrivePolicy);
  assertEquals(await sqs.ok("ListDeadLetterSourceQueues", { QueueUrl: dead }), {
    queueUrls: [QueueUrl],
  });
  const MessageAttributes = { n: { DataType: "Number", StringValue: "1" } };
  const sent = await sqs.ok("SendMessage", { QueueUrl, MessageBody: "m", MessageAttributes });
  assertEquals(await sqs.bodies(QueueUrl, { VisibilityTimeout: 0 }), ["m"]);
  assertEquals(await sqs.bodies(QueueUrl), []);
  assertObjectMatch((await sqs.receive(dead, { VisibilityTimeout: 0 }))[0], {
    MessageId: sent.MessageId,
    MessageAttributes,
    Attributes: { ApproximateReceiveCount: "2", DeadLetterQueueSourceArn: arnOf("mail") },
  });
  const nowhere = { SourceArn, DestinationArn: arnOf("missing") };
  assertEquals(await sqs.outcome("StartMessageMoveTask", nowhere), "404 ResourceNotFoundException");
  const { TaskHandle } = await sqs.ok("StartMessageMoveTask", { SourceArn });
  assertEquals(await sqs.bodies(QueueUrl, { WaitTimeSeconds: 10 }), ["m"]);
  await sqs.sleep(3_000);
  const { Results } = await sqs.ok("ListMessageMoveTasks", { SourceArn });
  assertObjectMatch(Results![0], { Status: "COMPLETED", ApproximateNumberOfMessagesMoved: 1 });
  assertEquals(await sqs.outcome("CancelMessageMoveTask", { TaskHandle }), invalid);
  assertEquals(await sqs.outcome("CancelMessageMoveTask", { TaskHandle: "x" }), invalid);
  const RedriveAllowPolicy = '{"redrivePermission":"denyAll"}';
  await sqs.ok("SetQueueAttributes", { QueueUrl: dead, Attributes: { RedriveAllowPolicy } });
  const denied = { QueueName: "more", Attributes: redriveTo("dead") };
  assertEquals(await sqs.outcome("CreateQueue", denied), invalid);
});

sqsTest("a new queue does not inherit the settings of a group without partitions", async (sqs) => {
  const { client } = sqs.cluster.program;
  for (const topic of ["mail", "other"]) await client.createTopic(topic, { partitions: 1 });
  await client.enqueue("mail", "m");
  // These steps need only the permission to consume the other topic.
  await client.jobs("sqs.mail").configure({ topics: ["other"] });
  await client.jobs("sqs.mail").pause();
  const [{ partition, raftGroupId }] = (await client.topic("other")).partitions;
  await resetWork(client, "sqs.mail", [{ topic: "other", partition, raftGroupId, offset: null }]);
  assertEquals(await sqs.bodies(await sqs.create("mail")), ["m"]);
});

sqsTest("a compacted topic is no queue", async (sqs) => {
  await sqs.cluster.program.client.createTopic("prices", { partitions: 1, compact: true });
  const message = { QueueUrl: urlOf("prices"), MessageBody: "m", MessageGroupId: "tea" };
  const outcomes = [
    await sqs.outcome("CreateQueue", { QueueName: "prices" }),
    await sqs.outcome("SendMessage", message),
    await sqs.outcome("ReceiveMessage", { QueueUrl: message.QueueUrl }),
  ];
  assertEquals(new Set(outcomes), new Set(["400 InvalidParameterValue"]));
  assertEquals(await sqs.ok("ListQueues", {}), {});
});

sqsTest("a purge covers a partition that has just been added", async (sqs) => {
  const { client } = sqs.cluster.program;
  const QueueUrl = await sqs.create("mail");
  await client.alterTopic("mail", { partitions: 2, acceptLoss: true });
  await client.refresh();
  await client.producer().send("mail", { value: "m", partition: 1 });
  await sqs.ok("PurgeQueue", { QueueUrl });
  await sqs.sleep(5_000);
  assertEquals(await sqs.bodies(QueueUrl), []);
});

sqsTest("concurrent changes of tags and the policy all apply", async (sqs, second) => {
  const QueueUrl = await sqs.create("mail");
  await sqs.ok("TagQueue", { QueueUrl, Tags: { old: "" } });
  const callers = Object.entries({ a: sqs, b: second, c: sqs, d: second });
  await Promise.all([
    second.ok("UntagQueue", { QueueUrl, TagKeys: ["old"] }),
    ...callers.map(([key, it]) => it.ok("TagQueue", { QueueUrl, Tags: { [key]: "" } })),
  ]);
  assertEquals((await sqs.ok("ListQueueTags", { QueueUrl })).Tags, {
    a: "",
    b: "",
    c: "",
    d: "",
  });
  const grant = { QueueUrl, AWSAccountIds: ["1"], Actions: ["SendMessage"] };
  await Promise.all(callers.map(([Label, it]) => it.ok("AddPermission", { ...grant, Label })));
  const { Statement } = JSON.parse((await sqs.attributes(QueueUrl)).Policy);
  assertEquals(Statement.map(({ Sid }) => Sid).sort(), ["a", "b", "c", "d"]);
});
