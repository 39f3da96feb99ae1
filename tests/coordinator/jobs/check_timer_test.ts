/** These tests check that a sleeping coordinator acts on time. */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { CheckTimer } from "../../../lib/coordinator/jobs/check_timer.ts";
import { ask, filled, resultOf, TAKE } from "./work_world.ts";

/** Returns a world whose only job is running, and whose reads wait as long as real ones. */
async function withRunningJob(settings = {}) {
  const world = filled(1, settings);
  const { messages } = world.leader.options;
  const { read } = messages;
  messages.read = (partition, offset) =>
    offset > 0 ? new Promise(() => {}) : read(partition, offset);
  world.afterRound = (coordinator) => coordinator.checkInvariants();
  const [job] = await ask(world, "a", TAKE);
  return { world, job };
}

const retry = (job, delayMs: number) => ({ results: [{ ...resultOf(job, "retry"), delayMs }] });

Deno.test("a delayed job is delivered at its due time", async () => {
  for (const delayMs of [170, 730, 2_345, 7_777]) {
    const { world, job } = await withRunningJob();
    await ask(world, "a", retry(job, delayMs));
    const dueMs = world.table().earliestMs();
    assertEquals((await ask(world, "b", { ...TAKE, maxWaitMs: 20_000 })).length, 1);
    const lateMs = world.nowMs - dueMs;
    assert(lateMs >= 0 && lateMs < 55, `the job came ${lateMs} ms late`);
  }
});

Deno.test("a lease ends on time, but not because the coordinator has stalled", async () => {
  for (const stalledFromMs of [null, 100, 1_500, 2_200, 2_700]) {
    const { world } = await withRunningJob({ leaseMs: 3_000 });
    await world.run(stalledFromMs ?? 2_950);
    if (stalledFromMs !== null) {
      world.clock.skip(3_010 - stalledFromMs);
      world.leader.checkTimer.fire();
    }
    await world.run(120);
    assertEquals(world.table().count("leased"), stalledFromMs === null ? 0 : 1);
  }
});

Deno.test("a job that returns during a long read is found to be lost to retention", async () => {
  const { world, job } = await withRunningJob();
  await ask(world, "a", retry(job, 60_000));
  world.startOffset = 1;
  await world.run(2_100);
  assertEquals(world.table().count("waiting"), 0);
});

Deno.test("the invariant finds a due time that the timer omits, and a sweep makes up for it", async () => {
  const { world, job } = await withRunningJob();
  await world.runTo(5_100);
  world.afterRound = () => {};
  world.leader.supply.dueInMs = () => Infinity;
  await ask(world, "a", retry(job, 200));
  assertThrows(() => world.leader.checkInvariants(), Error, "wakes when a job is due");
  assertEquals((await ask(world, "b", { ...TAKE, maxWaitMs: 20_000 })).length, 1);
  assert(world.nowMs < 6_100);
});

Deno.test("a round that ends after its coordinator and timer have stopped is not checked", async () => {
  const { world, job } = await withRunningJob();
  await world.runTo(5_100);
  let checks = 0;
  world.afterRound = () => checks += 1;
  world.entryMs = 20;
  world.clock.after(10, () => world.leader.stop());
  await ask(world, "a", retry(job, 200));
  assertEquals([world.table().count("waiting"), checks], [1, 0]);
});

Deno.test("a timer that cannot be earlier asks for no due times, although checks take time", () => {
  let [nowMs, questions, fire] = [0, 0, () => {}];
  const clock = { monotonicMs: () => nowMs, after: (_, run) => (fire = run, { cancel() {} }) };
  const timer = new CheckTimer(clock, () => (questions += 1, 50), () => nowMs += 0.3);
  timer.checkSoon();
  nowMs = 50;
  fire();
  for (; nowMs < 100; nowMs += 1) timer.update();
  assertEquals(questions, 1);
});
