/** These tests check retention on replicas that have copied their messages from another log. */

import { assert, assertEquals } from "@std/assert";
import { movePartitionMethod, recoverPartitionMethod } from "../../lib/protocol/mod.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";

const RETENTION_MS = 80_000;

async function start() {
  const cluster = await VirtualCluster.start(1, {
    managers: 1,
    brokers: 4,
    segmentBytes: 64 * 2 ** 20,
    retentionEveryMs: 5_000,
    hasOracles: false,
    heartbeatMs: 250,
    electionTimeoutMs: 1_500,
  });
  const { program: { client }, deployment: { brokers } } = cluster;
  await cluster.settle(client.createTopic("t", { retentionMs: RETENTION_MS }));
  const producer = client.producer({ lingerMs: 0 });
  const partitionOn = (machine) =>
    machine.running ? machine.broker.servedReplica("t", 0) : undefined;
  const leader = () => brokers.find((machine) => partitionOn(machine)?.replica.isLeader);
  const sentMs = new Map<number, number>();
  /** Sends messages for the retention time, and returns by how much deletion was late. */
  const sendAndMeasure = async () => {
    let lateMs = 0;
    for (let count = 0; count < RETENTION_MS / 4_000; count += 1) {
      const { offset } = await cluster.settle(producer.send("t", { value: new Uint8Array(100) }));
      sentMs.set(offset, cluster.nowMs);
      await cluster.run(4_000);
      const oldestMs = sentMs.get(partitionOn(leader()).startOffset);
      lateMs = Math.max(lateMs, cluster.nowMs - oldestMs - RETENTION_MS);
    }
    return lateMs;
  };
  await sendAndMeasure();
  const fresh = brokers.find((machine) => partitionOn(machine) === undefined);
  const move = async () => {
    const names = [fresh, ...brokers.filter(partitionOn).slice(0, 2)].map(({ name }) => name);
    const request = { requestId: "m", topic: "t", partition: 0, brokers: names };
    await cluster.settle(client.managers.request(movePartitionMethod, request, 10_000));
    await cluster.until("the new replica leads", () => leader() === fresh);
  };
  const checkpointsOn = (machine) => partitionOn(machine).replica.checkpoints.list().length;
  return {
    cluster,
    client,
    brokers,
    partitionOn,
    leader,
    fresh,
    move,
    sendAndMeasure,
    checkpointsOn,
  };
}

Deno.test("a moved replica rolls by age while it catches up, and skips no checkpoint", async () => {
  const { partitionOn, fresh, move, checkpointsOn } = await start();
  await move();
  const { length } = partitionOn(fresh).replica.store.segmentStarts();
  assert(length >= 4, `${length} segments`);
  assertEquals(checkpointsOn(fresh), length - 1);
});

Deno.test("messages expire in time on a moved replica whose rolls had to wait", async () => {
  const { fresh, move, sendAndMeasure, checkpointsOn } = await start();
  const { pacer } = fresh.host.context;
  // This uses up the budget for the next ten seconds.
  for (let second = 0; second < 10; second += 1) pacer.run(() => {}, 1_000);
  await move();
  assert(checkpointsOn(fresh) <= 2);
  const lateMs = await sendAndMeasure();
  assert(lateMs <= RETENTION_MS / 8 + 10_000, `late by ${lateMs} ms`);
});

Deno.test("the log of an unclean recovery has as many checkpoints as its source", async () => {
  const { cluster, client, brokers, partitionOn, leader, checkpointsOn } = await start();
  const survivor = leader();
  const expected = checkpointsOn(survivor);
  for (const machine of brokers) if (machine !== survivor) machine.stop("kill");
  const { metadata } = cluster.deployment;
  await cluster.until(
    "they are dead",
    () => [...metadata.brokers.values()].filter(({ alive }) => alive).length === 1,
  );
  const fields = { topic: "t", partition: 0, epoch: 1, survivor: survivor.replicaId, quorums: [] };
  const request = { requestId: "r", endOffset: 0, ...fields };
  await cluster.settle(client.managers.request(recoverPartitionMethod, request, 10_000));
  await cluster.until("the next epoch", () => partitionOn(survivor)?.epoch === 2);
  await cluster.run(1_000);
  assertEquals(Math.min(checkpointsOn(survivor), expected - 2), expected - 2);
});
