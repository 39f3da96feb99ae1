/**
 * These tests check that the disk usage of an `--until-done` topic follows its open jobs, and that
 * no open job is removed.
 */

import { deleteGroupAlone } from "../../lib/client/queues/queue_deletion.ts";
import { assert, assertEquals } from "@std/assert";
import { textOf } from "../../lib/base/encoding/bytes.ts";
import { topicsOf } from "../../lib/cli/verify/topics.ts";
import { coordinatorPartitionOf } from "../../lib/client/connection/coordinators.ts";
import { describeWork, resetWorkTo, resolveDead } from "../../lib/client/jobs/work_groups.ts";
import type { ServedPartition } from "../../lib/broker/served_partition.ts";
import { decodeCommand, isBatch } from "../../lib/partition/commands.ts";
import * as protocol from "../../lib/protocol/mod.ts";
import { EAGER_COMPACTION, type TopicShape, World } from "../support/backup_world.ts";

const DAY_MS = 86_400_000;
/** The size of a segment in the simulated cluster. */
const SEGMENT_BYTES = 65_536;
const JOB_BYTES = 16_000;

async function queue(seed: number, shape: TopicShape = {}): Promise<World> {
  const world = await World.start(seed, { retentionEveryMs: 500 });
  await world.createTopic("jobs", { ...shape, options: { [protocol.UNTIL_DONE]: "true" } });
  return world;
}

/** Sends each job in a batch of its own. The job `later` is delayed by 90 days. */
async function send(world: World, names: readonly string[], bytes = JOB_BYTES): Promise<void> {
  const producer = world.client.producer({ compression: "none", lingerMs: 0 });
  const dueMs = world.cluster.program.clock.wallMs() + 90 * DAY_MS;
  for (const value of names) {
    const headers = [
      { key: "padding", value: "x".repeat(bytes) },
      ...value === "later" ? [{ key: protocol.NOT_BEFORE_HEADER, value: String(dueMs) }] : [],
    ];
    await world.settle(producer.send("jobs", { key: "k", value, headers }));
  }
  await world.settle(producer.stop());
}

function times(count: number, name = "ok"): string[] {
  return Array.from({ length: count }, () => name);
}

/** Runs `count` jobs, rejects those named `rejected`, and returns `OFFSET:NAME` for each job. */
function work(world: World, count: number, group = "g", rejected = "dead"): Promise<string[]> {
  const worker = world.client.work("jobs", { group });
  const run = async () => {
    const jobs: string[] = [];
    while (jobs.length < count) {
      const job = (await worker.next())!;
      const name = textOf(job.value!);
      jobs.push(`${job.offset}:${name}`);
      await (name === rejected ? job.reject() : job.done());
    }
    await worker.stop();
    return jobs;
  };
  return world.settle(run());
}

function leader(world: World): ServedPartition {
  return world.leaderOf("jobs")!.served;
}

/** Returns the size of the largest replica. */
function diskBytes({ cluster }: World): number {
  const sizes = cluster.deployment.brokers.filter(({ running }) => running)
    .map(({ broker }) => broker?.servedReplica("jobs", 0)?.replica.store.bytes() ?? Infinity);
  return Math.max(...sizes);
}

function untilSmall(world: World, segments = 3): Promise<void> {
  const isSmall = () => diskBytes(world) <= segments * SEGMENT_BYTES;
  return world.cluster.until("the finished jobs are removed", isSmall, 30_000);
}

/** Returns the stored jobs, other than those that every group finishes, as `OFFSET:NAME`. */
async function stored(world: World): Promise<string[]> {
  const { values } = await world.read("jobs");
  return [...values].filter(([, text]) => text !== "k=ok")
    .map(([offset, text]) => `${offset}:${text.slice(2)}`);
}

/** Calls `hook` whenever a partition's leader is about to append a compacted batch. */
function beforeCopies({ replica }: ServedPartition, hook: () => unknown): void {
  const propose = replica.propose.bind(replica);
  replica.propose = async (command, ...rest) => {
    if (!isBatch(command) && decodeCommand(command).kind === "place") await hook();
    return await propose(command, ...rest);
  };
}

Deno.test("dead and delayed jobs keep only their own messages, and can still run", async () => {
  const world = await queue(1);
  await send(world, ["dead", ...times(20), "later", ...times(20), "dead", ...times(20)]);
  await work(world, 62);
  await untilSmall(world);
  assertEquals(await stored(world), ["0:dead", "21:later", "42:dead"]);
  const isRemoved = await world.settle(topicsOf(world.client, 5_000).dropped("jobs", 0));
  assertEquals([isRemoved(1), isRemoved(62)], [true, false], "what `trilog verify` accepts");

  await send(world, times(30));
  await work(world, 30);
  await untilSmall(world);
  await world.cluster.run(2_000);
  const { lastIndex } = leader(world).replica.raft;
  await world.cluster.run(10_000);
  assertEquals(leader(world).replica.raft.lastIndex, lastIndex, "an idle log is not rewritten");

  assertEquals(await world.settle(resolveDead(world.client, "g", "revive")), 2);
  assertEquals(await work(world, 2, "g", ""), ["0:dead", "42:dead"]);
  const [{ lost, delayed }] = (await world.settle(describeWork(world.client, "g")))!.lanes;
  assertEquals({ lost, delayed }, { lost: 0, delayed: 1 });
});

Deno.test("whole segments are deleted again once the copied jobs are finished", async () => {
  const world = await queue(2);
  await send(world, ["dead", ...times(20)]);
  await work(world, 21);
  await untilSmall(world);
  assert(!leader(world).machine.compactedBatches.isEmpty);
  await world.settle(resolveDead(world.client, "g", "drop"));
  await send(world, times(20));
  await work(world, 20);
  await world.cluster.until("the log starts later", () => leader(world).startOffset > 30);
  assert(leader(world).machine.compactedBatches.isEmpty);
});

Deno.test("jobs with ids and dead-lettered jobs can be found and retried after a round", async () => {
  const world = await queue(14);
  await world.createTopic("letters");
  const jobs = world.client.jobs("g");
  await world.settle(jobs.configure({ topics: ["jobs"], deadLetters: "letters" }));
  for (const id of ["dead", "ok"]) await world.settle(world.client.enqueue("jobs", id, { id }));
  await send(world, times(20));
  await work(world, 22);
  await untilSmall(world);
  assertEquals((await world.settle(jobs.get({ id: "dead" })))?.isDeadLettered, true);
  assertEquals(await world.settle(jobs.get({ id: "ok" })), null);
  assertEquals(await world.settle(jobs.retry({ id: "dead" })), 1);
  assertEquals(await work(world, 1, "g", ""), ["0:dead"]);
});

Deno.test("a round removes aborted messages, and a new group gets exactly what remains", async () => {
  const world = await queue(15);
  await send(world, ["dead"]);
  const headers = [{ key: "padding", value: "x".repeat(66_000) }];
  for (const value of ["aborted", "committed"]) {
    const transaction = world.client.transaction(async (transaction) => {
      for (const _ of [1, 2]) await transaction.produce("jobs", { key: "k", value, headers });
      if (value === "aborted") throw new Error("abort");
    });
    await world.settle(transaction.catch(() => {}));
  }
  await send(world, times(20));
  await work(world, 23);
  await untilSmall(world);
  await world.cluster.run(2_000);
  assertEquals(await stored(world), ["0:dead"]);
  const late = world.client.jobs("late");
  await world.settle(late.configure({ topics: ["jobs"] }));
  const { ready, lost, unscanned } = await world.settle(late.counts());
  const remaining = (await world.values("jobs")).length;
  assertEquals({ ready, lost, unscanned }, { ready: remaining, lost: 0, unscanned: 0 });
});

Deno.test("a message stays while any work group or consumer group needs it", async () => {
  const world = await queue(3);
  await world.commit("readers", "jobs", 0);
  await send(world, ["dead", ...times(14), "other", ...times(14), "unread", ...times(12)]);
  await work(world, 43);
  await work(world, 43, "h", "other");
  await world.cluster.run(3_000);
  assertEquals((await world.values("jobs")).length, 43);
  await world.commit("readers", "jobs", 30);
  await untilSmall(world, 6);
  assertEquals(await stored(world), ["0:dead", "15:other", "30:unread"]);
  const offsets = [...(await world.read("jobs")).values.keys()];
  assertEquals(offsets.filter((offset) => offset >= 30).length, 13);
});

Deno.test("the bytes of the open jobs decide whether a round runs, and not their number", async () => {
  const small = await queue(4);
  for (let round = 0; round < 8; round += 1) {
    await send(small, times(4, "later"), 10);
    await send(small, ["ok"], 60_000);
  }
  await work(small, 8);
  await untilSmall(small);
  assertEquals((await stored(small)).length, 32);

  const large = await queue(5);
  for (let round = 0; round < 8; round += 1) {
    await send(large, ["later"], 60_000);
    await send(large, times(4), 10);
  }
  await work(large, 32);
  await large.cluster.run(5_000);
  assert(leader(large).machine.compactedBatches.isEmpty);
});

Deno.test("a backlog behind the finished jobs is not copied", async () => {
  const world = await queue(6);
  await send(world, ["dead", ...times(30), ...times(20, "later"), ...times(5)]);
  await work(world, 36);
  await untilSmall(world, 9);
  assert(leader(world).machine.compactedBatches.sizeBytes < 5 * JOB_BYTES);
  assertEquals((await stored(world)).length, 21);
});

Deno.test("the next leader completes a round whose leader was killed", async () => {
  const world = await queue(7);
  const names = times(20).flatMap(() => ["dead", "ok", "ok", "ok"]);
  await send(world, names);
  const { machine, served } = world.leaderOf("jobs")!;
  let copies = 0;
  beforeCopies(served, () => {
    if (++copies === 2) world.cluster.deployment.crash(machine, "kill", 1_000);
  });
  await work(world, 80);
  await world.cluster.until("the leader is killed in its round", () => copies === 2);
  await world.cluster.run(2_000);
  await untilSmall(world, 10);
  assertEquals(await stored(world), times(20).map((_, at) => `${4 * at}:dead`));
});

Deno.test("a round ends when a group is reset during it", async () => {
  const world = await queue(8);
  await send(world, times(40).flatMap(() => ["dead", "ok", "ok", "ok"]));
  const { promise, resolve } = Promise.withResolvers<void>();
  let copies = 0;
  beforeCopies(leader(world), () => ++copies === 1 && promise);
  await work(world, 160);
  await world.cluster.until("the round begins", () => copies === 1);
  const group = (await world.settle(describeWork(world.client, "g")))!;
  await world.settle(resetWorkTo(world.client, group, "jobs", { kind: "earliest" }, null));
  await world.cluster.run(2_000);
  resolve();
  await world.cluster.run(3_000);
  assertEquals(copies, 1);
});

Deno.test("no round runs while a coordinator does not respond", async () => {
  const world = await queue(9);
  await send(world, ["dead", "other", ...times(20)]);
  const { brokers } = world.cluster.deployment;
  let isSilent = true;
  for (const { broker } of brokers) {
    const link = broker!["coordinatorLink"];
    const call = link.call.bind(link);
    link.call = (at, method, request) =>
      isSilent && at === coordinatorPartitionOf("h") &&
        method.name === protocol.finishedRangesMethod.name
        ? Promise.reject(new Error("no response"))
        : call(at, method, request);
  }
  await work(world, 1, "h", "dead");
  await work(world, 22);
  await work(world, 21, "h", "other");
  await world.cluster.run(3_000);
  assertEquals((await world.values("jobs")).length, 22);
  isSilent = false;
  await untilSmall(world);
  assertEquals(await stored(world), ["0:dead", "1:other"]);
});

Deno.test("a backup delays the round, and a later backup restores the open jobs", async () => {
  const world = await queue(10);
  await send(world, ["dead", ...times(10), "later", ...times(10)]);
  let isFirst = true;
  const backup = world.startBackup({
    limits: { fetchBytes: 1 },
    onBatch: ({ process }) => {
      if (isFirst) process.pause();
      isFirst = false;
    },
  });
  await world.cluster.until("the backup copies", () => !isFirst);
  await work(world, 21);
  await world.cluster.run(3_000);
  backup.process.resume();
  assertEquals((await world.settle(backup.done)).messages, 22);
  await untilSmall(world);

  const restored = await World.restored(await world.backUp());
  assertEquals(await stored(restored), ["0:dead", "11:later"]);
  await restored.settle(resolveDead(restored.client, "g", "revive"));
  await send(restored, times(20));
  assert((await work(restored, 21, "g", "")).includes("0:dead"));
  await untilSmall(restored);
  assertEquals(await stored(restored), ["11:later"]);
});

Deno.test("the retention time still deletes a job that a round has copied", async () => {
  const world = await queue(11, { retentionMs: 20_000 });
  await send(world, ["dead", ...times(20)]);
  await work(world, 21);
  await untilSmall(world);
  assertEquals(await stored(world), ["0:dead"]);
  await world.cluster.until("all messages expire", () => leader(world).startOffset === 21);
});

Deno.test("a topic that is compacted by key after a round keeps one message of each key", async () => {
  const world = await queue(12);
  await send(world, ["dead", "dead", ...times(20)]);
  await work(world, 22);
  await untilSmall(world);
  assertEquals(leader(world).machine.compactedBatches.firstDirtyOffset, 0);
  // Whether the last finished job is still stored depends on when the rounds ran.
  await world.cluster.run(5_000);
  const before = [...(await world.read("jobs")).values.keys()];
  assertEquals(before.slice(0, 2), [0, 1]);
  const configure = (changes: Record<string, string | null>) =>
    world.ask(protocol.configureTopicMethod, {
      requestId: world.client.newRequestId(),
      name: "jobs",
      retentionBytes: null,
      retentionMs: null,
      options: Object.entries(changes).map(([name, value]) => ({ name, value })),
    });
  // Only a topic that no longer holds jobs can be compacted.
  await configure({ [protocol.UNTIL_DONE]: null });
  await world.settle(deleteGroupAlone(world.client, "g", () => {}));
  await configure(EAGER_COMPACTION);
  await world.cluster.run(5_000);
  assertEquals([...(await world.read("jobs")).values.keys()], before.slice(-1));
});
