/** This module uses each feature of a cluster and then moves on, so that its calls become outdated. */

import { assertEquals } from "@std/assert";
import { callCoordinatorOf } from "../../../../lib/client/connection/coordinators.ts";
import { groupProgress, resetGroup } from "../../../../lib/client/consumer/group_offsets.ts";
import { levelMethod } from "../../../../lib/manager/cluster_level.ts";
import * as protocol from "../../../../lib/protocol/mod.ts";
import type { World } from "../../../support/backup_world.ts";
import { joinRequest } from "../../access/secured_cluster.ts";
import { RawKafkaClient } from "../../../gateways/kafka/client.ts";
import { joinOf, subscription } from "../../../gateways/kafka/groups/fixture.ts";
import { urlOf } from "../../../gateways/sqs/requests.ts";
import type { Stage } from "./stage.ts";

const ADD = "POST /topics/{topic}/messages";
const WORK = "POST /topics/{topic}/groups/{group}";

async function createQueue(stage: Stage, name: string): Promise<void> {
  await stage.send("POST /topics", name, { name });
  const settings = { steps: true, keep_results_seconds: 9_000, lease_seconds: 3_000 };
  await stage.send("PUT /groups/{group}", name, { topics: [name], ...settings });
}

async function report(stage: Stage, name: string, action: string, fields = {}): Promise<void> {
  const { jobs: [{ job }] } = await stage.send(`${WORK}/take`, name, { wait_seconds: 20 });
  await stage.send(`${WORK}/${action}`, name, { job, ...fields });
}

async function backUpAndRestore(world: World, stage: Stage): Promise<void> {
  const name = "saved";
  await world.settle(createQueue(stage, name));
  for (const id of ["a", "b"]) await world.settle(stage.send(ADD, name, { text: "m", id }));
  await world.settle(report(stage, name, "done", { result: 1 }));
  await world.settle(report(stage, name, "wait", { name: "a", signals: ["go"] }));
  await world.settle(stage.send("PUT /kv/{key}", name, { value: "older" }));
  await world.createTopic("aged", { retentionMs: 86_400_000 });
  await world.produce("aged", "m");
  await world.settle(storeLargeValue(stage, "restored-agent"));
  const file = await world.backUp();
  await world.settle(stage.send("DELETE /queues/{group}", "restored-agent"));
  await world.settle(stage.send(protocol.deleteTopicMethod, "aged"));
  for (const topic of [name, `${name}.history`, `${name}.history.logs`]) {
    await world.settle(stage.send(protocol.deleteTopicMethod, topic));
  }
  for (const route of ["DELETE /groups/{group}", "DELETE /kv/{key}"]) {
    await world.settle(stage.send(route, name));
  }
  await world.restore(file, { keepsAges: true });
  await world.settle(
    stage.send("POST /groups/{group}/jobs/cancel", name, { id: "b", free_id: true }),
  );
  await world.settle(stage.send("PUT /kv/{key}", name, { value: "newer" }));
}

async function runWorkflow(stage: Stage): Promise<void> {
  for (const name of ["parent", "child"]) await createQueue(stage, name);
  await stage.send("PUT /topics/{topic}/schedules/{name}", "parent", { cron: "* * * * * *" });
  await report(stage, "parent", "wait", {
    name: "a",
    children: [{ topic: "child", group: "child", text: "m" }],
  });
  await stage.send("DELETE /topics/{topic}/schedules/{name}", "parent");
  await report(stage, "child", "done");
  await stage.sleep(1_000);
  await report(stage, "parent", "wait", { name: "b", signals: ["go"] });
}

async function storeLargeValue(stage: Stage, name = "agent"): Promise<void> {
  const agent = stage.client.workflow(name, { version: 1, history: false });
  const worker = agent.process(async (job) => {
    await job.step("page", () => "x".repeat(300_000));
    await job.waitFor("go");
  }, { stopOnSignal: false });
  const job = await agent.add(1, { id: "a" });
  while ((await job.status()).state !== "suspended") await stage.sleep(100);
  await worker.stop();
}

async function replaceJobs(stage: Stage): Promise<void> {
  const name = "singleton";
  await createQueue(stage, name);
  for (const text of ["oldest", "older", "newest"]) {
    await stage.send(ADD, name, { text, id: "a", singleton: "replace" });
  }
}

async function consume(stage: Stage): Promise<void> {
  const topic = "log";
  await stage.send("POST /topics", topic, { name: topic });
  await stage.send(ADD, topic, { text: "m" });
  const { consumer_id } = await stage.send("POST /consumer/register", topic, { topic });
  await stage.send("POST /consumer/consume", topic, { topic, consumer_id });
  for (const offset of [1, 2]) {
    await stage.send(ADD, topic, { text: "m" });
    await stage.send("POST /consumer/consume", topic, { topic, consumer_id, hold: true });
    const done = { partition: 0, offset };
    await stage.send("POST /consumer/consume", topic, { topic, consumer_id, done });
  }
  await stage.send("DELETE /consumer", topic, { consumer_id });
  await stage.send(protocol.joinGroupMethod, topic, joinRequest(topic, "m", [topic]));
  const beat = { member: "m", generation: 0, released: [], maxWaitMs: 0, instance: null };
  await stage.send(protocol.groupHeartbeatMethod, topic, beat);
  await stage.send(protocol.leaveGroupMethod, topic, beat);
  const claim = { ...await stage.send(protocol.reserveGenerationMethod, topic), member: "m" };
  await stage.send(protocol.claimMethod, topic, claim);
  await useKafka(stage, topic);
  await resetGroup(stage.client, topic, topic, { kind: "latest" });
}

async function useKafka(stage: Stage, topic: string): Promise<void> {
  const kafka = await RawKafkaClient.connect(stage.servers[0].address, stage.time.program.sockets);
  const ask: typeof kafka.ask = async (...request) => {
    const response = await kafka.ask(...request);
    assertEquals(JSON.stringify(response).match(/rrorCode":[^0]\d*/), null, request[0]);
    return response;
  };
  const { memberId, generationId } = await ask(
    "JoinGroup",
    3,
    joinOf("kafka", subscription(topic)),
  );
  const member = { groupId: "kafka", memberId, generationId };
  await ask("SyncGroup", 2, { ...member, assignments: [] });
  await ask("Heartbeat", 2, member);
  await ask("LeaveGroup", 2, member);
  const begin = { transactionalId: "t", transactionTimeoutMs: 900_000 };
  for (const isLast of [false, true]) {
    const transaction = { ...begin, ...await ask("InitProducerId", 1, begin), groupId: topic };
    await ask("AddOffsetsToTxn", 1, transaction);
    if (isLast) return;
    await ask("TxnOffsetCommit", 1, {
      ...transaction,
      topics: [{
        name: topic,
        partitions: [{ partitionIndex: 0, committedOffset: 0, committedMetadata: null }],
      }],
    });
    await ask("EndTxn", 1, { ...transaction, committed: true });
    await stage.sleep(500);
  }
}

async function useSqs(stage: Stage): Promise<void> {
  const QueueUrl = urlOf("inbox");
  await stage.sqs("CreateQueue", { QueueName: "inbox" });
  await stage.sqs("SendMessage", { QueueUrl, MessageBody: "older" });
  const { Messages } = await stage.sqs("ReceiveMessage", { QueueUrl, WaitTimeSeconds: 5 });
  await stage.sqs("DeleteMessage", { QueueUrl, ReceiptHandle: Messages[0].ReceiptHandle });
  await stage.send(protocol.endReceiveMethod, "inbox");
  await stage.sqs("SendMessage", { QueueUrl, MessageBody: "newer" });
}

async function administer(stage: Stage): Promise<void> {
  await stage.client.managers.request(levelMethod, { raise: true, deadlineMs: 1_000 }, 5_000);
  const origin = { topic: "saved", clusterId: "lost", partitions: [] };
  await stage.send(protocol.recordOriginMethod, "", { restoreId: "r", origin });
  await stage.send(protocol.openClusterMethod, "");
  await stage.send(protocol.stageUsersMethod, "", { restoreId: "r", users: [] });
  await stage.send(protocol.renewPinMethod, "log", { backupId: "b", pinMs: 1 });
  await stage.hold("POST /groups/{group}/pause", "child", {}, {});
  await stage.send("POST /groups/{group}/resume", "child");
}

export async function runScenario(world: World, stage: Stage): Promise<void> {
  await backUpAndRestore(world, stage);
  for (const part of [runWorkflow, storeLargeValue, replaceJobs, consume, useSqs, administer]) {
    await world.settle(part(stage));
  }
  await world.cluster.run(2_000);
}

export function observe(stage: Stage): Promise<unknown> {
  const { client } = stage;
  const { topics, users, brokers, topicOrigins } = stage.time.deployment.metadata!;
  const names = [...topics.keys()].filter((name) => name !== protocol.COORDINATOR_TOPIC);
  return Promise.all([
    [names, [...users.keys()], [...brokers.values()], [...topicOrigins]],
    ...names.map((name) => client.offset(name, 0, "latest")),
    ...["saved", "parent", "child", "singleton", "sqs.inbox"].map((name) =>
      stage.send("GET /groups/{group}/jobs", name)
    ),
    stage.send("GET /groups/{group}/results", "saved"),
    ...["agent", "restored-agent"].map((name) =>
      stage.send("GET /groups/{group}/job/timeline", name, { id: "a" })
    ),
    stage.send("GET /kv/{key}", "saved"),
    stage.send(protocol.listGroupsMethod, ""),
    stage.send(protocol.describeGroupMethod, "log").then((group) => groupProgress(client, group)),
    callCoordinatorOf(
      client,
      "t",
      protocol.transactionalIdsMethod,
      { id: "t", asker: null },
      5_000,
    ),
  ]);
}
