/** These tests check when a changed attribute applies to other servers and to waiting polls. */

import { assertEquals } from "@std/assert";
import { transferLeaderships } from "../../../lib/consensus/multiraft/health/leadership_transfer.ts";
import { coordinatorPartitionOf } from "../../../lib/client/connection/coordinators.ts";
import { COORDINATOR_TOPIC, sqsGroupOf } from "../../../lib/protocol/mod.ts";
import { ServerQueues } from "../../../lib/gateways/sqs/actions/server_queues.ts";
import { urlOf } from "./requests.ts";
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

const MINUTE = { MessageRetentionPeriod: "60" };
const HOUR = { MessageRetentionPeriod: "3600" };

async function visibleCount(sqs: Endpoint, QueueUrl: string) {
  return (await sqs.attributes(QueueUrl)).ApproximateNumberOfMessages;
}

/** Moves the coordinator of a queue to another broker, and leaves all endpoints running. */
async function failOver(sqs: Endpoint, name: string) {
  const number = coordinatorPartitionOf(sqsGroupOf(name));
  const brokers = sqs.cluster.deployment.brokers;
  const leads = ({ broker }) => broker.servedReplica(COORDINATOR_TOPIC, number).replica.isLeader;
  const leader = brokers.find(leads)!;
  const replicas = [...leader.broker.process.host.replicas()]
    .filter(({ machine }) => machine.group?.(sqsGroupOf(name)));
  transferLeaderships(replicas, () => true);
  while (leads(leader) || !brokers.some(leads)) await sqs.sleep(10);
}

sqsTest("a poll that is repeated after a failover restores no attribute", async (sqs, other) => {
  await sqs.create("dead");
  const QueueUrl = await withHiddenMessage(sqs, { ...MINUTE, ...redriveTo("dead", 1) }, 65);
  await sqs.sleep(50_000);
  const waiting = other.bodies(QueueUrl, LONG);
  await sqs.sleep(1_000);
  await sqs.ok("SetQueueAttributes", { QueueUrl, Attributes: { ...HOUR, RedrivePolicy: "" } });
  await sqs.sleep(4_000);
  await failOver(sqs, "mail");
  assertEquals(await waiting, ["m"]);
});

sqsTest("another server restores no attribute after two changes", async (sqs, other) => {
  await sqs.create("dead");
  const QueueUrl = await withHiddenMessage(sqs, redriveTo("dead", 1), 10);
  await other.attributes(QueueUrl);
  await sqs.ok("SetQueueAttributes", { QueueUrl, Attributes: { RedrivePolicy: "" } });
  await sqs.ok("SetQueueAttributes", { QueueUrl, Attributes: HOUR });
  assertEquals(await other.bodies(QueueUrl, LONG), ["m"]);
});

sqsTest("without managers, an idle server's old retention expires nothing", async (sqs, other) => {
  const QueueUrl = await withHiddenMessage(sqs, MINUTE, 0);
  await other.attributes(QueueUrl);
  await sqs.ok("SetQueueAttributes", { QueueUrl, Attributes: HOUR });
  await sqs.sleep(70_000);
  sqs.cluster.deployment.managers[0].stop("kill");
  assertEquals(await visibleCount(other, QueueUrl), "1");
  await failOver(sqs, "mail");
  assertEquals(await other.bodies(QueueUrl), ["m"]);
});

sqsTest("an idle server forgets that the managers were once away", async (sqs, other) => {
  const QueueUrl = await sqs.create("mail");
  await other.attributes(QueueUrl);
  const [manager] = sqs.cluster.deployment.managers;
  manager.stop("kill");
  await other.attributes(QueueUrl);
  await sqs.sleep(10_000);
  manager.start();
  await sqs.ok("SetQueueAttributes", { QueueUrl, Attributes: { VisibilityTimeout: "600" } });
  await sqs.sleep(10_000);
  assertEquals((await other.attributes(QueueUrl)).VisibilityTimeout, "600");
});

sqsTest("a poll follows the attributes of a topic that was not created as a queue", async (sqs) => {
  await sqs.cluster.createTopic("mail");
  const QueueUrl = urlOf("mail");
  await sqs.ok("SetQueueAttributes", { QueueUrl, Attributes: MINUTE });
  await sqs.ok("SendMessage", { QueueUrl, MessageBody: "m" });
  assertEquals(await sqs.bodies(QueueUrl, { VisibilityTimeout: 65 }), ["m"]);
  await sqs.sleep(50_000);
  const waiting = sqs.bodies(QueueUrl, LONG);
  await sqs.sleep(1_000);
  await sqs.ok("SetQueueAttributes", { QueueUrl, Attributes: HOUR });
  assertEquals(await waiting, ["m"]);
});

sqsTest("the next receive overrides the settings that a worker has brought", async (sqs) => {
  const QueueUrl = await sqs.create("mail.fifo");
  const send = (MessageBody: string) =>
    sqs.ok("SendMessage", {
      ...{ QueueUrl, MessageBody },
      ...{ MessageGroupId: "g", MessageDeduplicationId: MessageBody },
    });
  await send("first");
  await send("second");
  assertEquals(await sqs.bodies(QueueUrl, { MaxNumberOfMessages: 1 }), ["first"]);
  await sqs.cluster.program.client.jobs("sqs.mail.fifo").configure({ ordered: false });
  assertEquals(await sqs.bodies(QueueUrl), []);
});

function alterRetention(sqs: Endpoint, retentionMs: number) {
  return sqs.cluster.program.client.alterTopic("mail", { retentionMs });
}

sqsTest("a waiting poll keeps a message whose topic's retention was raised", async (sqs) => {
  const QueueUrl = await withHiddenMessage(sqs, MINUTE, 65);
  await sqs.sleep(50_000);
  const waiting = sqs.bodies(QueueUrl, LONG);
  await sqs.sleep(1_000);
  await alterRetention(sqs, 3_600_000);
  assertEquals(await waiting, ["m"]);
});

sqsTest("without managers, a topic's raised retention still keeps a message", async (sqs) => {
  const QueueUrl = await withHiddenMessage(sqs, MINUTE, 0);
  await alterRetention(sqs, 0);
  await sqs.sleep(70_000);
  sqs.cluster.deployment.managers[0].stop("kill");
  assertEquals(await visibleCount(sqs, QueueUrl), "1");
  await sqs.sleep(6_000);
  assertEquals(await sqs.bodies(QueueUrl), ["m"]);
});

sqsTest(
  "a coordinator that no manager answers keeps a message whose retention was raised",
  async (sqs) => {
    const QueueUrl = await withHiddenMessage(sqs, MINUTE, 0);
    for (const { broker } of sqs.cluster.deployment.brokers) {
      broker.topics.managers = { request: () => new Promise(() => {}) };
    }
    await sqs.sleep(10_000);
    await alterRetention(sqs, 3_600_000);
    await sqs.sleep(55_000);
    assertEquals(await sqs.bodies(QueueUrl), ["m"]);
  },
);

sqsTest("a lowered retention period applies at once", async (sqs) => {
  const QueueUrl = await withHiddenMessage(sqs, HOUR, 0);
  await sqs.sleep(70_000);
  await sqs.ok("SetQueueAttributes", { QueueUrl, Attributes: MINUTE });
  assertEquals(await sqs.bodies(QueueUrl), []);
});

sqsTest("a delayed CreateQueue does not bring back a redrive policy", async (sqs, other) => {
  await sqs.create("dead");
  const QueueUrl = await withHiddenMessage(sqs, redriveTo("dead", 1), 10);
  const client = other["api"]["sqsClient"];
  const send = client.partitionRequest.bind(client);
  client.partitionRequest = (...request) => sqs.sleep(1_000).then(() => send(...request));
  const created = other.create("mail");
  await sqs.sleep(300);
  await sqs.ok("SetQueueAttributes", { QueueUrl, Attributes: { RedrivePolicy: "" } });
  assertEquals(await sqs.bodies(QueueUrl, LONG), ["m"]);
  await created;
});

sqsTest("a stored change succeeds although its queue is deleted meanwhile", async (sqs, other) => {
  const client = sqs["api"]["sqsClient"];
  for (const [owner, step] of [[client, "partitionRequest"], [ServerQueues.prototype, "latest"]]) {
    const QueueUrl = await sqs.create("mail", MINUTE);
    const original = owner[step];
    owner[step] = async function (...request) {
      const { settings } = sqs.cluster.deployment.metadata.topics.get("mail");
      if (settings.retentionMs === 3_600_000) {
        owner[step] = original;
        await other.ok("DeleteQueue", { QueueUrl });
      }
      return original.apply(this, request);
    };
    const change = { QueueUrl, Attributes: HOUR };
    await sqs.ok("SetQueueAttributes", change);
    assertEquals(await sqs.outcome("SetQueueAttributes", change), "400 NonExistentQueue", step);
  }
});
