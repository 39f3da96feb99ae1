/** These tests cover the stored errors of jobs, and dead letters, at one coordinator partition. */

import { assert, assertEquals, assertNotEquals } from "@std/assert";
import { textOf, utf8 } from "../../../lib/base/encoding/bytes.ts";
import { limits } from "../../../lib/base/limits.ts";
import { BatchBuilder } from "../../../lib/protocol/batch/batch_writer.ts";
import { GroupMachine } from "../../../lib/coordinator/machine.ts";
import { JobChanges } from "../../../lib/coordinator/jobs/table/changes.ts";
import { deadLetterOf } from "../../../lib/coordinator/jobs/failures/dead_letter_message.ts";
import {
  clippedError,
  ENTRY_ERROR_BYTES,
  LEASE_EXPIRED,
  MAX_ERROR_BYTES,
  NO_REASON,
} from "../../../lib/coordinator/jobs/failures/failure_batch.ts";
import { FailureLog } from "../../../lib/coordinator/jobs/failures/failure_log.ts";
import { applyAction } from "../../../lib/coordinator/jobs/job_actions.ts";
import { selectJobs } from "../../../lib/coordinator/jobs/search/job_search.ts";
import type { ExpectedJobs, Outcome, WorkJob } from "../../../lib/protocol/mod.ts";
import { ask, filled, resultOf, TAKE, type WorkWorld } from "./work_world.ts";
import { DEFAULT_LIMITS } from "../../../lib/base/server_limits.ts";

const failed = (job: WorkJob, message: string, outcome: Outcome = "retry") => {
  return { ...resultOf(job, outcome), delayMs: 0, error: { message, stack: null } };
};

function errorsOf({ machine }: WorkWorld, offset: number) {
  return machine.failures.of(machine.sharePartitionsOf("g")[0], offset);
}

/** Takes all jobs, with as many requests as the reads of the simulated topic need. */
async function takeAll(world: WorkWorld, count: number, worker = "a"): Promise<WorkJob[]> {
  const jobs: WorkJob[] = [];
  for (let sequence = 1; jobs.length < count; sequence += 1) {
    jobs.push(...await ask(world, worker, { ...TAKE, sequence }));
  }
  return jobs;
}

async function act(world: WorkWorld, action: "retry" | "cancel", jobs: readonly ExpectedJobs[]) {
  let changed = 0;
  await world.settle(world.leader.changeInRound((changes) => {
    ({ changed } = applyAction(
      world.machine.group("g")!,
      world.machine.records,
      { action, jobs },
      world.nowMs,
      changes,
    ));
  }));
  return changed;
}

function deadJobs({ machine, nowMs }: WorkWorld) {
  const context = { group: machine.group("g")!, failures: machine.failures, nowMs };
  return selectJobs(context, { state: "dead", topic: null, error: null, after: null }).jobs;
}

Deno.test("failures: a job keeps its first error and its last nine, until it is finished", async () => {
  const world = filled(1, { retries: 20 });
  for (let sequence = 1; sequence <= 13; sequence += 1) {
    const [job] = await ask(world, "a", { ...TAKE, sequence });
    const results = [failed(job, `error ${sequence}`)];
    const before = world.index;
    // The report arrives twice in one round, and once more afterwards.
    await world.settle(Promise.all([world.call("a", { results }), world.call("a", { results })]));
    await ask(world, "a", { results });
    assertEquals(world.index, before + 1, "the error shares the entry of its outcome");
    if (sequence === 6) world.newLeader();
  }
  assertEquals(
    errorsOf(world, 0).map(({ attempt, message, worker }) => `${attempt} ${message} ${worker}`),
    [1, 5, 6, 7, 8, 9, 10, 11, 12, 13].map((attempt) => `${attempt} error ${attempt} test@host`),
  );
  const copy = new GroupMachine();
  copy.restore(world.machine.snapshot());
  assertEquals(copy.snapshot(), world.machine.snapshot());
  assertEquals([copy.checksum(), copy.failures.bytes], [
    world.machine.checksum(),
    world.machine.failures.bytes,
  ]);
  const [job] = await ask(world, "b", TAKE);
  await ask(world, "b", { results: [resultOf(job, "done")] });
  assertEquals([world.machine.failures.bytes, world.machine.failures.store()], [0, null]);
});

Deno.test("failures: expired leases and reports without a reason are recorded, releases are not", async () => {
  const world = filled(4, { leaseMs: 1_000 });
  const jobs = await ask(world, "a", { ...TAKE, immediate: 3 });
  await ask(world, "a", { results: [resultOf(jobs[0], "reject"), resultOf(jobs[1], "release")] });
  await world.run(2_000);
  await ask(world, "a", { results: [failed(jobs[2], "too late")] });
  assertEquals(
    jobs.map(({ offset }) => errorsOf(world, offset).map(({ message }) => message)),
    [[NO_REASON.message], [], [LEASE_EXPIRED.message], []],
  );
});

Deno.test("failures: deleting or resetting a group, or its topic, deletes its errors", async () => {
  const partitionRefs = [{ topic: "jobs", partition: 0, raftGroupId: "p/1/0", offset: 0 }];
  for (
    const command of [
      { kind: "delete_group", group: "g" },
      { kind: "reset", group: "g", partitionRefs },
      { kind: "forget", raftGroupIds: ["p/1/0"] },
    ] as const
  ) {
    const world = filled(1);
    await ask(world, "a", { results: [failed((await ask(world, "a", TAKE))[0], "broken")] });
    assertEquals(errorsOf(world, 0).length, 1);
    world.apply(command);
    assertEquals(world.machine.failures.bytes, 0, command.kind);
  }
});

Deno.test("failures: errors fill at most half an entry, and none is lost", async () => {
  const world = filled(1_200);
  const jobs = await takeAll(world, 1_200);
  let largest = 0;
  const apply = world.machine.apply.bind(world.machine);
  world.machine.apply = (bytes, context) => {
    largest = Math.max(largest, bytes.length);
    return apply(bytes, context);
  };
  const results = jobs.map((job) => failed(job, `${job.offset} ${"x".repeat(3_000)}`, "reject"));
  // One request is too large by itself, and the others are too large together.
  const parts = [[0, 600], [600, 750], [750, 900], [900, 1_050], [1_050, 1_200]];
  await world.settle(
    Promise.all(parts.map((range) => world.call("a", { results: results.slice(...range) }))),
  );
  assert(largest <= ENTRY_ERROR_BYTES, `an entry has ${largest} bytes`);
  assertEquals(jobs.filter(({ offset }) => errorsOf(world, offset).length !== 1), []);
});

Deno.test("failures: a long error is cut to its limit between characters", () => {
  for (const stack of [null, "at main", "😀".repeat(9_000)]) {
    const clipped = clippedError({ message: "ü😀".repeat(9_000), stack });
    const text = clipped.message + (clipped.stack ?? "");
    assert(text.isWellFormed() && clipped.message.endsWith("…"));
    assert(utf8(text).length <= MAX_ERROR_BYTES && utf8(text).length > MAX_ERROR_BYTES - 8);
    assertEquals(clipped.stack?.slice(0, 6), stack?.slice(0, 6));
  }
  const fitting = { message: "m".repeat(48), stack: "s".repeat(2_000) };
  assertEquals(clippedError(fitting), fitting);
});

Deno.test("failures: equal texts count once, and the largest group loses its oldest records", () => {
  const [small, large] = [{ group: "small", number: 1 }, { group: "large", number: 2 }];
  const error = (message: string) => ({ attempt: 1, atMs: 1, worker: "w", message, stack: null });
  const log = new FailureLog();
  for (let offset = 0; offset < 10_000; offset += 1) {
    log.add(small, offset, error("y".repeat(2_000)));
  }
  assert(log.bytes < 1_100_000);
  const grow = (target: FailureLog, from: number, to: number) => {
    for (let at = from; at < to; at += 1) target.add(large, at, error(`${at}`.padEnd(2_000)));
    target.trim();
  };
  grow(log, 0, 8_000);
  const restored = FailureLog.restore(log.store());
  for (const target of [log, restored]) grow(target, 8_000, 8_100);
  assertEquals(restored.checksum(), log.checksum());
  assert(
    log.bytes <= DEFAULT_LIMITS.failuresBytes && log.bytes > DEFAULT_LIMITS.failuresBytes - 3_000,
  );
  assertEquals(log.offsetsOf(small).length, 10_000);
  const kept = log.offsetsOf(large);
  assertEquals([kept[0], kept.at(-1)], [8_100 - kept.length, 8_099]);
  assertEquals(restored.offsetsOf(large), kept);
});

Deno.test("failures: a repeated retry does not revive a job that has died again", async () => {
  const world = filled(1);
  const kill = async (worker: string) =>
    await ask(world, worker, {
      results: [resultOf((await ask(world, worker, TAKE))[0], "reject")],
    });
  await kill("a");
  const selected = deadJobs(world);
  assertEquals(await act(world, "retry", selected), 1);
  await kill("b");
  assertEquals([await act(world, "retry", selected), await act(world, "cancel", selected)], [0, 0]);
  assertEquals(errorsOf(world, 0).map(({ attempt }) => attempt), [1, 1]);
});

Deno.test("failures: a request cannot change the jobs of another group", async () => {
  const world = filled(1);
  await ask(world, "a", TAKE);
  const [{ sharePartition }] = await ask(world, "b", { ...TAKE, group: "other" });
  assertEquals(
    await act(world, "cancel", [{ sharePartition, from: 0, to: 1, state: null, stamp: 0 }]),
    0,
  );
  assertEquals(world.table("other").count("leased"), 1);
});

/** Returns a world whose only job has been rejected, in a group with a dead-letter topic. */
async function withDeadJob(keepDeadMs: number, beforeDeath = (_: WorkWorld) => {}) {
  const world = filled(1, { deadLetters: "dead" });
  const [job] = await ask(world, "a", TAKE);
  const settings = { ...world.machine.group("g")!.settings, keepDeadMs };
  world.apply({ kind: "set_group", group: "g", settings });
  beforeDeath(world);
  await ask(world, "a", { results: [failed(job, "broken", "reject")] });
  await world.until("the letter is sent", () => world.deadLetterOffsets.length > 0);
  await world.run(100);
  return world;
}

Deno.test("failures: a dead-lettered job stays listed for its time, also after a failover", async () => {
  const world = await withDeadJob(10_000);
  world.newLeader();
  await world.run(9_000);
  assertEquals([deadJobs(world).length, errorsOf(world, 0).length], [1, 1]);
  assertEquals(await world.settle(world.leader.resolveDead("g", "revive")), 0);
  await world.run(2_100);
  assertEquals([deadJobs(world), world.table().first, world.machine.failures.bytes], [[], 1, 0]);
  assertEquals(world.deadLetterOffsets, [0]);
  assertEquals((await withDeadJob(0)).table().first, 1);
});

Deno.test("failures: a job that is retried while its letter is sent runs again", async () => {
  const world = filled(1, { deadLetters: "dead" });
  world.refuses = () => {
    void world.leader.resolveDead("g", "revive");
    return false;
  };
  // The letter is acknowledged only after the retry has been committed.
  world.deadLetterMs = 20;
  await ask(world, "a", { results: [resultOf((await ask(world, "a", TAKE))[0], "reject")] });
  await world.run(500);
  assertEquals([world.deadLetterOffsets, (await ask(world, "b", TAKE)).length], [[0], 1]);
});

Deno.test("failures: a job that dies again while its letter is sent gets a second letter", async () => {
  const world = filled(1, { deadLetters: "dead" });
  world.deadLetterMs = 2_000;
  const reject = async (worker: string) =>
    await ask(world, worker, {
      results: [resultOf((await ask(world, worker, TAKE))[0], "reject")],
    });
  await reject("a");
  await world.run(500);
  void world.leader.resolveDead("g", "revive");
  await reject("b");
  assertEquals(world.deadLetterOffsets, [0]);
  await world.run(5_000);
  assertEquals(world.deadLetterOffsets, [0, 0]);
});

Deno.test("failures: only the latest 100,000 dead-lettered jobs stay listed", async () => {
  const world = await withDeadJob(3_600_000);
  const changes = new JobChanges();
  const end = DEFAULT_LIMITS.copiedJobs + 11;
  const details = { delivery: world.index + 1 };
  for (const kind of ["lease", "reject", "copy"] as const) changes.add(1, kind, 1, end, details);
  world.apply({ kind: "work", sharePartitions: changes.encode(), failures: null, receives: null });
  await world.run(1_100);
  assertEquals(world.table().count("copied"), DEFAULT_LIMITS.copiedJobs);
  // `apply` gives its entry the time 0, so these jobs died before the first one.
  assertEquals([0, 11, 12].map((at) => world.table().at(at)?.state), [
    "copied",
    "finished",
    "copied",
  ]);
});

Deno.test("failures: a letter loses its expiry, and has the errors that fit and an identity per death", () => {
  const source = { group: "g", topic: "jobs", partition: 0, raftGroupId: "p/1/0" };
  const errors = [1, 2, 3].map((attempt) => {
    return { attempt, atMs: 5, worker: "w", message: "e".repeat(2_000), stack: null };
  });
  const letter = (keyBytes: number, diedAtMs = 7) => {
    const headers = ["trilog-expires", "trilog-not-before", "own"].map((key) => ({
      key,
      value: utf8("1"),
    }));
    const [key, value] = [new Uint8Array(keyBytes), new Uint8Array(limits.messageBytes)];
    const record = { offset: 3, timestampMs: 0, key, value, headers, compression: "none" } as const;
    const { message, identity } = deadLetterOf(source, record, { attempts: 3, diedAtMs, errors });
    new BatchBuilder().add(message.key, message.value, 0, message.headers);
    const texts = new Map(message.headers.map(({ key, value }) => [key, textOf(value!)]));
    return { texts, identity, errors: JSON.parse(texts.get("trilog-dead-errors") ?? "[]") };
  };
  assertEquals([...letter(0).texts.keys()].filter((key) => !key.startsWith("trilog-dead-")), [
    "own",
  ]);
  assertEquals([0, 28_000, 32_000].map((bytes) => letter(bytes).errors), [
    errors,
    errors.slice(1),
    [],
  ]);
  assertEquals(letter(0).identity, letter(0).identity);
  assertNotEquals(letter(0).identity, letter(0, 8).identity);
});
