import { assert, assertEquals } from "@std/assert";
import { equalBytes } from "../../../lib/base/bytes.ts";
import { sleep } from "../../../lib/base/clock.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { toTrilogError } from "../../../lib/base/errors.ts";
import { USUAL_SETTINGS } from "../../../lib/queue/groups/work_rules.ts";
import type { WorkJob, WorkResult } from "../../../lib/queue/protocol/work.ts";
import { ask, filled, resultOf, WorkWorld } from "./work_world.ts";

Deno.test("jobs go to one worker each; one that fails comes again after its pause, then it is dead", async () => {
  const world = filled(5, { retries: 1, backoffMs: 1_000 });
  const first = await ask(world, "a", { turn: 1, room: 3, maxWaitMs: 1_000 });
  const others = await ask(world, "b", { turn: 1, room: 3, maxWaitMs: 1_000 });
  const offsets = [first, others].map((jobs) => jobs.map(({ offset }) => offset));
  assertEquals(offsets, [[0, 1, 2], [3, 4]]);
  // The repeat of a call gets the same jobs.
  assertEquals(await ask(world, "a", { turn: 1, room: 3 }), first);
  const results = first.map((job, at) => resultOf(job, at === 0 ? "retry" : "done"));
  const startMs = world.nowMs;
  const [again] = await ask(world, "a", { turn: 2, room: 1, results, maxWaitMs: 5_000 });
  assertEquals([again.offset, again.attempt], [0, 2]);
  assert(world.nowMs - startMs >= 1_000);
  assertEquals([again, first[1]].map((job) => world.leader.handOuts.of(job).length), [2, 1]);
  await ask(world, "a", { results: [resultOf(again, "retry")] });
  const table = world.table();
  assertEquals([table.count("dead"), table.count("finished"), table.count("taken")], [1, 2, 2]);
});

Deno.test("jobs of a silent worker go to others; those of a living one survive a change of leader", async () => {
  const world = filled(2, { leaseMs: 10_000 });
  const [kept] = await ask(world, "alive", { turn: 1, room: 1, maxWaitMs: 1_000 });
  await ask(world, "dead", { turn: 1, room: 1, maxWaitMs: 1_000 });
  world.newLeader();
  for (let at = 0; at < 4; at += 1) {
    await world.run(3_000);
    await ask(world, "alive", { held: [kept] });
  }
  const jobs = await ask(world, "other", { turn: 1, room: 5, maxWaitMs: 5_000 });
  assertEquals(jobs.map(({ offset, attempt }) => [offset, attempt]), [[1, 2]]);
  const late = await ask(world, "alive", { results: [resultOf(kept, "done")] });
  assertEquals([late.length, world.table().first], [0, 1]);
});

Deno.test("a job whose message cannot be read for its retry is read again", async () => {
  const world = filled(1, { backoffMs: 100 });
  const [job] = await ask(world, "a", { turn: 1, room: 1, maxWaitMs: 1_000 });
  world.unread = 3;
  const results = [resultOf(job, "retry")];
  const [again] = await ask(world, "a", { turn: 2, room: 1, results, maxWaitMs: 10_000 });
  assertEquals([again?.offset, again?.attempt], [0, 2]);
});

Deno.test("a worker that says it has nothing and wants nothing is gone, and gets nothing more", async () => {
  const world = new WorkWorld();
  let late: readonly WorkJob[] | null = null;
  void world.call("a", { turn: 1, room: 1, maxWaitMs: 5_000 }).then(({ jobs }) => late = jobs);
  await world.run(100);
  assertEquals(world.leader.workersOf("g").length, 1);
  await ask(world, "a", { held: [] });
  assertEquals(world.leader.workersOf("g").length, 0);
  world.produce(0);
  await world.run(10_000);
  assertEquals([late, world.leader.workersOf("g").length], [[], 0]);
});

Deno.test("a group begins anew in a partition, or forgets it", () => {
  const world = new WorkWorld();
  const place = { topic: "jobs", partition: 0, groupId: "p/1/0" };
  const first = () => world.machine.group("g")?.lanes.get("p/1/0")?.table.first;
  world.apply({ kind: "set_group", group: "g", settings: USUAL_SETTINGS });
  world.apply({ kind: "begin", group: "g", partitions: [{ ...place, offset: 5 }] });
  world.apply({ kind: "reset", group: "g", places: [{ ...place, offset: 2 }] });
  assertEquals(first(), 2);
  world.apply({ kind: "reset", group: "g", places: [{ ...place, offset: null }] });
  assertEquals(first(), undefined);
});

Deno.test("a message that is read while an entry is under way is handed out after it", async () => {
  const world = filled(1);
  const [job] = await ask(world, "a", { turn: 1, room: 1, maxWaitMs: 1_000 });
  const waits = ask(world, "b", { turn: 1, room: 1, maxWaitMs: 10_000 });
  await world.run(100);
  world.entryMs = 50;
  void world.call("a", { results: [resultOf(job, "done")] });
  world.clock.after(10, () => world.produce(0));
  const startMs = world.nowMs;
  assertEquals((await waits).length, 1);
  assert(world.nowMs - startMs < 200);
});

Deno.test("a worker that dies after a long wait for its first job gives it to another", async () => {
  const world = new WorkWorld({ leaseMs: 2_000 });
  const waits = ask(world, "dies", { turn: 1, room: 1, maxWaitMs: 10_000 });
  world.clock.after(5_000, () => world.produce(0));
  assertEquals((await waits).length, 1);
  const [job] = await ask(world, "lives", { turn: 1, room: 1, maxWaitMs: 30_000 });
  assertEquals([job?.offset, job?.attempt], [0, 2]);
});

Deno.test("a message that is put off or has expired is not handed out, and holds up no other", async () => {
  const world = new WorkWorld();
  world.produce(0, null, { "trilog-not-before": "5000" });
  world.produce(0, null, { "trilog-expires": "1" });
  world.produce(0);
  const [job] = await ask(world, "a", { turn: 1, room: 9, maxWaitMs: 1_000 });
  assertEquals(job.offset, 2);
  const [delayed] = await ask(world, "a", { turn: 2, room: 9, maxWaitMs: 10_000 });
  assertEquals([delayed.offset, delayed.attempt, world.nowMs >= 5_000], [0, 1, true]);
});

interface Delivered {
  readonly worker: string;
  /** The worker's own view: until then no other may have the job. */
  heardMs: number;
  readonly job: WorkJob;
}

/** Runs workers that fail, stall and die under leaders that change, and judges every delivery. */
async function turmoil(seed: number, ordered: boolean): Promise<void> {
  const random = new Prng(seed);
  const leaseMs = 1_000;
  const settings = { leaseMs, ordered, retries: 50, backoffMs: 10, longestBackoffMs: 100 };
  const world = new WorkWorld(settings, 2);
  const keys = ["x", "y", "z", null];
  let calm = false;
  world.fault = () =>
    calm || !random.chance(0.02) ? "none" : random.chance(0.5) ? "lost" : "unanswered";
  const out = new Map<string, Delivered>();
  const done = new Set<string>();
  const deliver = (worker: string, job: WorkJob) => {
    const place = `${job.partition}/${job.offset}`;
    const other = out.get(place);
    const isTaken = other !== undefined && world.nowMs - other.heardMs < leaseMs;
    assert(!isTaken, `${place} is with ${other?.worker} and ${worker} (seed ${seed})`);
    const overtakes = ordered && world.topic[job.partition].slice(0, job.offset)
      .filter(({ key }) => key !== null && job.key !== null && equalBytes(key, job.key))
      .some(({ offset }) => !done.has(`${job.partition}/${offset}`));
    assert(!overtakes, `${place} overtakes an earlier job of its key (seed ${seed})`);
    out.set(place, { worker, heardMs: world.nowMs, job });
  };
  const work = async (name: string) => {
    // What it has said and no leader has confirmed.
    const results: WorkResult[] = [];
    for (let turn = 1; turn < 1_000 && !stopped; turn += 1) {
      const held = [...out.entries()].filter(([, one]) => one.worker === name);
      for (const [place, { job }] of held) {
        const isDone = random.chance(calm ? 1 : 0.7);
        results.push(resultOf(job, isDone ? "done" : random.chance(0.5) ? "retry" : "release"));
        if (isDone) done.add(place);
        out.delete(place);
      }
      // A worker repeats its call until it is answered, or until it gives its jobs up for lost.
      for (let tries = 0; tries < 20; tries += 1) {
        try {
          const room = 1 + random.below(4);
          const { jobs } = await world.call(name, {
            held: [],
            turn,
            room,
            results,
            maxWaitMs: 200,
          });
          results.length = 0;
          for (const job of jobs) deliver(name, job);
          break;
        } catch (thrown) {
          const { code, message } = toTrilogError(thrown);
          assert(code === "not_leader" || code === "outcome_unknown", message);
          await sleep(world.clock, 20);
        }
      }
      if (!calm && random.chance(0.03)) return; // killed, with what it has
      await sleep(world.clock, random.below(50));
    }
  };
  let stopped = false;
  let born = 0;
  const workers = new Set<string>();
  const hire = () => {
    const name = `w${born += 1}`;
    workers.add(name);
    void work(name).finally(() => workers.delete(name));
  };
  const total = 150;
  for (let at = 0; at < total; at += 1) {
    world.clock.after(random.below(5_000), () => world.produce(at % 2, keys[random.below(4)]));
  }
  for (let step = 0; step < 400; step += 1) {
    calm = step >= 100;
    while (workers.size < 4) hire();
    await world.run(100);
    if (!calm && random.chance(0.05)) world.newLeader();
  }
  stopped = true;
  await world.run(5_000);
  const [first, second] = world.machine.lanesOf("g").map(({ table }) => table.count("finished"));
  assertEquals(first + second, total, `seed ${seed}`);
  const snapshot = world.machine.snapshot();
  world.machine.restore(snapshot);
  assertEquals(world.machine.snapshot(), snapshot);
  world.leader.stop();
}

Deno.test("every job is finished, none has two workers, whoever dies", async () => {
  for (let seed = 1; seed <= 6; seed += 1) await turmoil(seed, false);
});

Deno.test("jobs of a key are done in order, whoever dies", async () => {
  for (let seed = 1; seed <= 6; seed += 1) await turmoil(seed, true);
});
