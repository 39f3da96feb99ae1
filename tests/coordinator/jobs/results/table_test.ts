/** These tests check the replicated table of results: its limits, its expiry and its snapshots. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { concatBytes } from "../../../../lib/base/encoding/bytes.ts";
import { requireKnownState } from "../../../../lib/broker/replicas/replica_start.ts";
import { GroupMachine } from "../../../../lib/coordinator/machine.ts";
import { JobChanges } from "../../../../lib/coordinator/jobs/table/changes.ts";
import { DEFAULT_WORK_SETTINGS } from "../../../../lib/coordinator/jobs/work_rules.ts";
import { resultOf, TAKE, WorkWorld } from "../work_world.ts";
import { DEFAULT_LIMITS } from "../../../../lib/base/server_limits.ts";

const JOBS = { number: 1, topic: "jobs" };

function worldWithResults(keepResultsMs = 3_600_000) {
  const world = new WorkWorld({ keepResultsMs });
  world.createGroup();
  return world;
}

function write(world, record) {
  const changes = new JobChanges();
  record(changes);
  const details = { failures: null, receives: null, results: changes.results.encode() };
  assert(world.apply({ kind: "work", sharePartitions: changes.encode(), ...details }));
}

function complete(world, sharePartition, offset, value) {
  write(world, (changes) => {
    changes.add(sharePartition, "finish", offset, offset + 1);
    changes.results.addCompletion({ sharePartition, offset, value, runMs: 1, enqueuedAtMs: 1 });
  });
}

const done = (job, value) => ({
  ...resultOf(job, "done"),
  isAbandoned: false,
  completion: { value, runMs: 1 },
});

Deno.test("a full table evicts the oldest results of the largest group", () => {
  const world = worldWithResults();
  world.apply({
    kind: "set_group",
    group: "small",
    settings: { ...DEFAULT_WORK_SETTINGS, keepResultsMs: 9 },
  });
  const partitions = [{ topic: "jobs", partition: 0, raftGroupId: "p/1/0", offset: 0 }];
  world.apply({ kind: "begin", group: "small", partitions });
  complete(world, 2, 0, "1");
  for (let at = 0; at < 600; at += 1) complete(world, 1, at, `"${"x".repeat(60_000)}"`);
  const { results } = world.machine;
  const { evictedCount, jobCount, oldest } = results.of("g");
  assert(
    results.bytes <= DEFAULT_LIMITS.resultsBytes &&
      results.bytes > DEFAULT_LIMITS.resultsBytes - 61_000,
  );
  assertEquals([evictedCount + jobCount, oldest.offset], [600, evictedCount]);
  assertEquals(results.of("small").resultOf(2, 0).value, "1");
});

Deno.test("a snapshot shows the results at the time of the call, and is loaded in steps", () => {
  const world = worldWithResults();
  const id = { key: "trilog-id", value: new TextEncoder().encode("\uFEFFa") };
  for (let at = 0; at < 20; at += 1) complete(world, 1, at, `"${"é".repeat(30_000)}"`);
  write(world, (changes) => {
    changes.add(1, "admit", 20, 5_000);
    changes.results.addId(JOBS, { offset: 30, timestampMs: 7, headers: [id] }, world.level);
  });
  const [parts, bytes, checksum] = [
    world.machine.freeze(),
    world.machine.snapshot(),
    world.machine.checksum(),
  ];
  write(world, (changes) => changes.add(1, "lose", 20, 9_000));
  assertEquals(concatBytes([...parts]), bytes);
  const copy = new GroupMachine();
  const steps = copy.preload([bytes]);
  let [step, count] = [steps.next(), 0];
  for (; !step.done; step = steps.next()) count += 1;
  assert(count >= 10 && !copy.hasWork);
  step.value();
  assertEquals([copy.snapshot(), copy.checksum()], [bytes, checksum]);
  assertEquals(copy.results.of("g").find("\uFEFFa").offset, 30);
  requireKnownState([bytes], { requireKnownState: () => assert(false) });
  assertThrows(() => requireKnownState([bytes.with(1, 129)]), Error, "newer trilog");
  const results = world.machine.results.of("g");
  const lost = results.list().slice(20).map(({ offset, count, id }) => [offset, count, id]);
  assertEquals(lost, [[20, 10, null], [30, 1, "\uFEFFa"], [31, 4_969, null], [5_000, 4_000, null]]);
  assertEquals([results.resultOf(1, 8_999).outcome, results.idBytes], ["lost", 0]);
  world.apply({ kind: "set_group", group: "g", settings: DEFAULT_WORK_SETTINGS });
  assertEquals(world.machine.snapshot().subarray(0, 2), Uint8Array.of(0x92, 1));
});

Deno.test("one entry stores few results for many jobs, but keeps their ids and errors", () => {
  const world = worldWithResults();
  const id = { key: "trilog-id", value: new TextEncoder().encode("a") };
  write(world, (changes) => {
    for (let at = 0; at < 100; at += 1) {
      changes.add(1, "admit", 500 * at, 500 * (at + 1), { untilMs: at });
    }
    changes.results.addId(JOBS, { offset: 30_000, timestampMs: 7, headers: [id] }, world.level);
  });
  const { failures } = world.machine;
  const error = { attempt: 1, atMs: 1, worker: "w", message: "broken", stack: null };
  for (const offset of [4_000, 40_000]) failures.add({ group: "g", number: 1 }, offset, error);
  write(world, (changes) => {
    changes.add(1, "expire", 0, 5_000);
    changes.add(1, "cancel", 5_000, 50_000);
  });
  const results = world.machine.results.of("g");
  assert(results.list().length < 1_200 && results.jobCount === 50_000);
  const shown = [3_999, 4_000, 30_000, 40_000, 49_999].map((offset) => {
    const { outcome, id, error } = results.resultOf(1, offset);
    return id ?? error?.message ?? outcome;
  });
  assertEquals(shown, ["expired", "broken", "a", "broken", "cancelled"]);
  assertEquals(results.resultOf(1, 50_000), null);
});

Deno.test("the results of removed partitions leave the list, the snapshot and the size", () => {
  const world = new WorkWorld({ keepResultsMs: 3_600_000 }, 5);
  world.createGroup();
  for (let at = 0; at < 20; at += 1) complete(world, 1 + at % 5, Math.floor(at / 5), `${at}`);
  const results = world.machine.results.of("g");
  let expected = results.list();
  for (const partition of [4, 0, 2, 1, 3]) {
    world.apply({ kind: "forget", raftGroupIds: [`p/1/${partition}`] });
    expected = expected.filter(({ sharePartition }) => sharePartition !== partition + 1);
    const copy = new GroupMachine();
    copy.restore(world.machine.snapshot());
    const lists = [[...results.oldestFirst(0)], [...results.newestFirst(Infinity)].reverse()];
    for (const list of [...lists, copy.results.of("g").list()]) assertEquals(list, expected);
    assertEquals([results.oldest, results.newest], [expected[0] ?? null, expected.at(-1) ?? null]);
    assertEquals(copy.checksum(), world.machine.checksum());
  }
});

Deno.test("a second entry for a finished job leaves its result as it is", () => {
  const world = worldWithResults();
  // The open job before it keeps the finished job in the table of job states.
  write(world, (changes) => changes.add(1, "admit", 0, 2));
  for (const value of ["1", "2"]) complete(world, 1, 1, value);
  write(world, (changes) => changes.add(1, "cancel", 1, 2));
  assertEquals(world.machine.results.of("g").list().map(({ value }) => value), ["1"]);
});

Deno.test("the first result wins, and a value that is not JSON makes its job dead", async () => {
  const world = worldWithResults();
  for (let at = 0; at < 2; at += 1) world.produce(0);
  const { jobs: [one, other] } = await world.settle(world.call("w", TAKE));
  const results = [done(one, "1"), done(one, "2"), done(other, "{")];
  const { dead } = await world.settle(world.call("w", { results }));
  await world.settle(world.call("w", { results: [done(one, "3")] }));
  assertEquals(world.machine.results.of("g").list().map(({ value }) => value), ["1"]);
  assertEquals(dead, [{ sharePartition: 1, offset: 1, attempt: 1 }]);
});

Deno.test("an idle leader deletes expired results, and retention ends 1,000 jobs in an entry", async () => {
  const world = worldWithResults(5_000);
  world.pageRecords = 5_000;
  for (let at = 0; at < 2_500; at += 1) world.produce(0, null, { "trilog-id": `${at}` });
  await world.until("the jobs are scanned", () => world.table().next === 2_500);
  const before = world.index;
  world.startOffset = 2_500;
  const results = world.machine.results.of("g");
  await world.until("the jobs are lost", () => results.jobCount === 2_500);
  assertEquals([world.index - before, results.find("2499").outcome, results.idBytes], [
    3,
    "lost",
    0,
  ]);
  await world.until("the results are deleted", () => results.bytes === 0, 70_000);
});
