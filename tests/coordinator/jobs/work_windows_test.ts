/** These tests check failures of a work group's coordinator, its topics and its dead letters. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { encodeChanges } from "../../../lib/coordinator/jobs/table/changes.ts";
import { roundedDueTime } from "../../../lib/coordinator/jobs/work_rules.ts";
import { type SettingsUpdate, UNCHANGED_SETTINGS } from "../../../lib/protocol/jobs/work.ts";
import { ask, filled, resultOf, TAKE, WorkWorld } from "./work_world.ts";

async function refusal(work: Promise<unknown>): Promise<string> {
  return (await assertRejects(() => work, TrilogError)).code;
}

Deno.test("a stall of the leader expires no lease", async () => {
  const world = filled(2, { leaseMs: 2_000 });
  await ask(world, "orphaned", { ...TAKE, maxJobs: 1 });
  world.newLeader();
  await ask(world, "known", { ...TAKE, maxJobs: 1 });
  world.process.pause();
  await world.run(60_000);
  world.process.resume();
  await world.run(1_000);
  assertEquals(world.table().count("leased"), 2);
  await world.run(2_000);
  assertEquals(world.table().count("waiting"), 2, "their silence counts from then on");
});

Deno.test("a leader that is cut off renews no lease, and its decisions are ignored in another term", async () => {
  const world = filled(1);
  const [job] = await ask(world, "a", TAKE);
  world.isCutOff = true;
  assertEquals(await refusal(ask(world, "a", { leased: [job] })), "not_leader");
  const unknown = resultOf({ ...job, offset: 9 }, "done");
  assertEquals(await refusal(ask(world, "a", { results: [unknown] })), "not_leader");
  world.newLeader();
  const lapse = { kind: "retry", from: 0, to: 1, delivery: job.delivery, untilMs: 0 } as const;
  const sharePartitions = [{ sharePartition: job.sharePartition, changes: encodeChanges([lapse]) }];
  assertEquals(
    world.apply({ kind: "work", sharePartitions, failures: null, receives: null }, world.term - 1),
    false,
  );
  assertEquals(world.table().count("leased"), 1);
});

Deno.test("jobs in a lost response are released without counting an attempt", async () => {
  const world = filled(2);
  const [kept] = await ask(world, "a", TAKE);
  const again = await ask(world, "a", { ...TAKE, sequence: 2, leased: [kept] });
  assertEquals(again.map(({ offset, attempt }) => [offset, attempt]), [[1, 1]]);
});

Deno.test("jobs that retention has deleted count as lost, even if no message follows", async () => {
  const world = filled(20, { backoffMs: 100 });
  const [failed, out] = await ask(world, "a", { ...TAKE, maxJobs: 2 });
  world.startOffset = 20;
  world.newLeader();
  const results = [resultOf(failed, "retry")];
  assertEquals(await ask(world, "a", { ...TAKE, sequence: 2, results }), []);
  assertEquals(world.table().lost, 19);
  await ask(world, "a", { results: [resultOf(out, "done")] });
  assertEquals([world.table().first, world.table().count("finished")], [20, 1]);
});

Deno.test("offsets that a recovery has skipped are passed and do not count as jobs", async () => {
  const world = filled(2);
  world.topic[0][1] = { ...world.topic[0][1], offset: 1_000_000 };
  const jobs = await ask(world, "a", TAKE);
  await ask(world, "a", { results: jobs.map((job) => resultOf(job, "done")) });
  const table = world.table();
  assertEquals([table.first, table.count("finished"), table.lost], [1_000_001, 2, 0]);
});

Deno.test("a job that waits for a retry ends when compaction has removed its message", async () => {
  const world = filled(1, { backoffMs: 100 });
  const [job] = await ask(world, "a", TAKE);
  world.topic[0][0] = { ...world.topic[0][0], offset: 50 };
  // The previous leader would deliver the message from its cache.
  world.newLeader();
  await ask(world, "a", { ...TAKE, sequence: 2, results: [resultOf(job, "retry")] });
  const table = world.table();
  assertEquals([table.first, table.count("finished"), table.lost], [1, 0, 0]);
});

Deno.test("a recreated topic starts afresh, and outcomes for the old one are ignored", async () => {
  const world = filled(1);
  const [old] = await ask(world, "a", TAKE);
  world.apply({ kind: "forget", raftGroupIds: ["p/1/0"] });
  await world.run(6_000);
  const [job] = await ask(world, "b", TAKE);
  await ask(world, "a", { results: [resultOf(old, "done")] });
  assertEquals([job.offset, job.attempt, world.table().count("leased")], [0, 1, 1]);
});

Deno.test("a dead letter whose completion is not recorded is copied again by the next leader, without workers", async () => {
  const world = filled(1, { deadLetters: "dead" });
  const [job] = await ask(world, "a", TAKE);
  await ask(world, "a", { results: [resultOf(job, "reject")] });
  world.fault = () => world.deadLetterOffsets.length > 0 ? "lost" : "none";
  await world.run(1_000);
  assertEquals([world.deadLetterOffsets, world.table().count("dead")], [[0], 1]);
  world.fault = () => "none";
  world.newLeader();
  await world.run(1_000);
  assertEquals([world.deadLetterOffsets, world.table().count("dead")], [[0, 0], 0]);
});

Deno.test("a dead letter goes to the same partition again, although its topic has grown", async () => {
  const world = filled(6, { deadLetters: "dead" }, 2);
  const jobs = await ask(world, "a", TAKE);
  await ask(world, "a", { results: [resultOf(jobs[3], "reject")] });
  world.fault = () => world.deadLetterOffsets.length > 0 ? "lost" : "none";
  await world.run(1_000);
  world.topic.push([]);
  world.machine.restore(world.machine.snapshot());
  world.fault = () => "none";
  world.newLeader();
  await world.run(1_000);
  assertEquals([world.deadLetterOffsets, world.deadLetterPartitions], [[3, 3], [1, 1]]);
  await ask(world, "a", { results: [resultOf(jobs[5], "reject")] });
  await world.run(1_000);
  assertEquals(world.deadLetterPartitions, [1, 1, 2], "later ones use the new partition");
});

Deno.test("no dead letter is sent before the log has recorded its partition", async () => {
  const world = filled(1, { deadLetters: "dead" });
  const [job] = await ask(world, "a", TAKE);
  await ask(world, "a", { results: [resultOf(job, "reject")] });
  world.fault = () => "lost";
  await world.run(1_000);
  assertEquals([world.deadLetterOffsets, world.table().count("dead")], [[], 1]);
});

Deno.test("a dead job that cannot be copied stays, and blocks no other job of any group", async () => {
  const world = filled(6, { deadLetters: "dead" });
  world.refuses = (group, offset) => group === "a" || offset === 1;
  for (const group of ["a", "g"]) {
    const jobs = await ask(world, group, { ...TAKE, group });
    await ask(world, group, { group, results: jobs.map((job) => resultOf(job, "reject")) });
  }
  await world.run(20_000);
  assertEquals(world.deadLetterOffsets, [0, 2, 3, 4, 5]);
  assertEquals(["a", "g"].map((group) => world.table(group).count("dead")), [6, 1]);
  assert(world.warnings.length <= 10, "each says so every five seconds");
});

Deno.test("a group is not created with an invalid dead-letter topic, or under a consumer group's name", async () => {
  const world = filled(1);
  const making = (wanted: Partial<SettingsUpdate>) =>
    refusal(ask(world, "a", { ...TAKE, settings: { ...UNCHANGED_SETTINGS, ...wanted } }));
  assertEquals(await making({ deadLetters: "missing" }), "no_such_topic");
  assertEquals(await making({ deadLetters: "jobs" }), "invalid_argument");
  world.machine.members.groups.set("g", null!);
  assertEquals(await making({}), "invalid_argument");
  assertEquals(world.machine.list(), []);
});

Deno.test("the last worker's settings apply, and two workers that start together lose no setting", async () => {
  const world = new WorkWorld();
  const call = (worker: string, sequence: number, wanted: Partial<SettingsUpdate>) => {
    const settings = { ...UNCHANGED_SETTINGS, ...wanted };
    return world.call(worker, { sequence, maxJobs: 1, settings });
  };
  await world.settle(Promise.all([call("a", 1, { retries: 5, ordered: true }), call("b", 1, {})]));
  await world.settle(call("c", 1, { retries: 7 }));
  const { index } = world;
  await world.settle(call("a", 2, { retries: 5, ordered: true }));
  const { retries, ordered } = world.machine.group("g")!.settings;
  assertEquals([retries, ordered, world.index], [7, true, index]);
});

Deno.test("a group is not deleted while a worker has jobs, or waits for some", async () => {
  const world = filled(1);
  const [job] = await ask(world, "a", TAKE);
  assertEquals(await refusal(world.leader.delete("g")), "group_not_empty");
  const waits = world.call("a", { ...TAKE, sequence: 2, results: [resultOf(job, "done")] });
  await world.run(100);
  assertEquals(await refusal(world.leader.delete("g")), "group_not_empty");
  await world.settle(waits);
  assert(await world.settle(world.leader.delete("g")));
  assertEquals((await ask(world, "b", TAKE)).length, 1, "one of its name begins at once");
});

Deno.test("a full table takes no new job and says why, until some are finished", async () => {
  const world = new WorkWorld();
  await ask(world, "a", { sequence: 1 });
  const [{ number: sharePartition }] = world.machine.group("g")!.sharePartitions.values();
  const table = world.table();
  for (let from = 0; from < 1_000_000; from += 1) {
    const change = { kind: "defer", from, to: from + 1, delivery: 0 } as const;
    table.apply({ ...change, untilMs: 1e9 + from % 2 }, { index: 1, timeMs: 0 });
  }
  world.topic[0].length = table.next;
  world.produce(0);
  assertEquals(await ask(world, "a", { ...TAKE, sequence: 2 }), []);
  assertEquals(world.warnings.map((text) => text.slice(0, 58)), [
    "Cannot deliver new jobs: the group tracks a million ranges",
  ]);
  const changes = encodeChanges([{ kind: "finish", from: 0, to: 9, delivery: 0, untilMs: 0 }]);
  world.apply({
    kind: "work",
    sharePartitions: [{ sharePartition, changes }],
    failures: null,
    receives: null,
  });
  assertEquals((await ask(world, "a", { ...TAKE, sequence: 3 })).length, 1);
});

Deno.test("delayed jobs share ranges, and are at most a second late", async () => {
  const world = new WorkWorld();
  for (let at = 0; at < 500; at += 1) {
    world.produce(0, null, { "trilog-not-before": String(3_600_000 + at) });
  }
  await ask(world, "a", { ...TAKE, maxWaitMs: 5_000 });
  assertEquals([world.table().count("waiting"), [...world.table().list()].length], [500, 2]);
  for (const delayMs of [0, 7, 1_000, 86_400_000]) {
    const lateMs = roundedDueTime(123, delayMs) - 123 - delayMs;
    assert(lateMs >= 0 && lateMs <= Math.min(1_024, delayMs / 8), `${delayMs}: ${lateMs}`);
  }
});

Deno.test("adjacent jobs of a key are read once, not once per job", async () => {
  const world = new WorkWorld({ ordered: true });
  for (let at = 0; at < 7; at += 1) world.produce(0, "k");
  let jobs = await ask(world, "a", TAKE);
  const { reads } = world;
  for (let sequence = 2; sequence <= 7; sequence += 1) {
    jobs = await ask(world, "a", { ...TAKE, sequence, results: [resultOf(jobs[0], "done")] });
    assertEquals(jobs.map(({ offset }) => offset), [sequence - 1]);
  }
  assertEquals(world.reads - reads, 0);
});

Deno.test("a message that its producer has delayed blocks no job of its key, under any leader", async () => {
  const world = new WorkWorld({ ordered: true });
  world.produce(0, "k", { "trilog-not-before": "3600000" });
  for (const _ of [1, 2]) world.produce(0, "k");
  const [job] = await ask(world, "a", TAKE);
  world.newLeader();
  const [next] = await ask(world, "a", { ...TAKE, sequence: 2, results: [resultOf(job, "done")] });
  assertEquals([job.offset, next?.offset], [1, 2]);
});
