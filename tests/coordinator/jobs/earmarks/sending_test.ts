/** A coordinator sends an earmarked job when its message is committed, and only if the job may start. */

import { assert, assertEquals } from "@std/assert";
import {
  EXPIRES_HEADER,
  ID_HEADER,
  NOT_BEFORE_HEADER,
  UNCHANGED_SETTINGS,
} from "../../../../lib/protocol/mod.ts";
import { ONLY_GROUP_HEADER } from "../../../../lib/protocol/jobs/only_group.ts";
import { successionHeader } from "../../../../lib/protocol/jobs/singletons.ts";
import { Prng } from "../../../../lib/base/prng.ts";
import { sleep } from "../../../../lib/base/time/clock.ts";
import { resultOf } from "../work_world.ts";
import { EarmarkWorld, QUEUE } from "./earmark_world.ts";

const STEPS = { steps: true, keepResultsMs: 60_000 };

Deno.test("earmarks: a job starts before any entry, and a quick one needs only one", async () => {
  const world = await EarmarkWorld.start(STEPS);
  const poll = await world.poll("a", 1);
  const { index } = world;
  await world.add();
  const [job] = poll.response.jobs;
  assertEquals([job.offset, job.attempt, job.steps !== null, world.jobs.next], [0, 1, true, 0]);
  const { lost } = await world.settle(world.send("a", { results: [resultOf(job, "done")] }));
  await world.run(500);
  assertEquals([lost, world.jobs.oldestOpen, world.index - index], [[], 1, 1]);
});

Deno.test("earmarks: a failure waits for the admission of its job, and keeps its error", async () => {
  const world = await EarmarkWorld.start(STEPS);
  const poll = await world.poll("a", 1);
  await world.add();
  const error = { message: "broken", stack: null };
  const results = [{ ...resultOf(poll.response.jobs[0], "reject"), error }];
  await world.settle(world.send("a", { results }));
  assertEquals([world.jobs.at(0).state, world.machine.failures.bytes > 0], ["dead", true]);
});

for (const entryMs of [3, 100]) {
  Deno.test(`earmarks: the jobs of a busy queue wait for no round of ${entryMs} ms`, async () => {
    const world = await EarmarkWorld.start();
    world.entryMs = entryMs;
    let poll = await world.poll("a", 1);
    for (let offset = 0; offset < 60; offset += 2) {
      const commits = [world.append(), world.append()];
      commits[0]();
      await world.run(1);
      assertEquals(poll.offsets, [offset]);
      // The second job is committed while its worker has no request.
      commits[1]();
      await world.run(15);
      assertEquals((await world.poll("a", offset + 2)).offsets, [offset + 1]);
      poll = await world.poll("a", offset + 3);
    }
  });
}

Deno.test("earmarks: a busy queue returns to one commit after each stall of its worker", async () => {
  const world = await EarmarkWorld.start();
  const { clock } = world;
  const commitMs = world.entryMs = 7;
  const [random, addedMs, waitsMs] = [new Prng(1), [], []];
  const work = async () => {
    for (let sequence = 1; waitsMs.length < 1_000; sequence += 1) {
      const request = { sequence, maxJobs: 10, maxWaitMs: 100, settings: UNCHANGED_SETTINGS };
      const { jobs } = await world.send("a", request);
      waitsMs.push(...jobs.map(({ offset }) => world.nowMs - addedMs[offset]));
      const results = jobs.map((job) => resultOf(job, "done"));
      clock.after(1, () => void world.send("a", { results }));
      await sleep(clock, sequence % 50 === 0 ? 30 : 2);
    }
  };
  const working = work();
  while (addedMs.length < 1_000) {
    await world.run(-3.3 * Math.log(random.next()));
    addedMs.push(world.nowMs);
    clock.after(commitMs, world.append());
  }
  await world.settle(working);
  const quick = waitsMs.filter((ms) => ms < commitMs + 3).length;
  assert(quick > 600, `only ${quick} jobs needed one commit`);
});

Deno.test("earmarks: a job goes to another worker if its own does not ask again", async () => {
  const world = await EarmarkWorld.start();
  await world.poll("a", 1);
  await world.add();
  await world.add();
  await world.run(500);
  assertEquals(world.jobs.at(1).state, "waiting");
  const other = await world.poll("b", 1);
  await world.run(200);
  assertEquals([other.offsets, other.response.jobs[0].attempt], [[1], 1]);
});

const FAR = `${2 ** 45}`;
const HEADERS = {
  "a delay": { [NOT_BEFORE_HEADER]: FAR },
  "an expiry": { [EXPIRES_HEADER]: FAR },
  "a predecessor": {
    [ID_HEADER]: "x",
    [successionHeader({ kind: "wait", offset: 0 }).key]: "wait 0",
  },
  "another group": { [ONLY_GROUP_HEADER]: `${QUEUE}/other` },
};
for (const [name, headers] of Object.entries(HEADERS)) {
  Deno.test(`earmarks: a job with ${name} gets none`, async () => {
    const world = await EarmarkWorld.start();
    await world.poll("a", 1);
    await world.add(headers);
    assertEquals(world.earmarks.list(), []);
  });
}

const WITHOUT = {
  "an order": [{ ordered: true }],
  "a concurrency limit": [{ concurrency: 5 }],
  "a rate": [{ rateLimit: 100, ratePeriodMs: 1_000 }],
  "a worker without a free slot": [{}, { immediate: 0 }],
  "a worker that cannot list its jobs": [{}, { knowsEarmarks: false }],
};
for (const [name, [settings, request]] of Object.entries(WITHOUT)) {
  Deno.test(`earmarks: a queue with ${name} gets none`, async () => {
    const world = await EarmarkWorld.start(settings);
    await world.poll("a", 1, request);
    await world.add();
    assertEquals(world.earmarks.list(), []);
  });
}

Deno.test("earmarks: a request never gets more jobs than it starts at once", async () => {
  const world = await EarmarkWorld.start();
  await world.poll("a", 1);
  for (const commit of [world.append(), world.append(), world.append()]) commit();
  assertEquals((await world.poll("a", 2, { immediate: 1 })).offsets, [1]);
});

Deno.test("earmarks: a job overtakes neither an unscanned nor a due one", async () => {
  for (const waitMs of [0, 500]) {
    const world = await EarmarkWorld.start();
    await world.poll("a", 1);
    const [first, second] = [world.append(), world.append({ [EXPIRES_HEADER]: FAR })];
    const third = world.append();
    first();
    second();
    await world.run(waitMs);
    third();
    const poll = await world.poll("a", 2);
    await world.run(500);
    assertEquals(poll.offsets[0], 1);
  }
});

Deno.test("earmarks: a duplicate starts nothing, and a hanging append delays no request", async () => {
  const world = await EarmarkWorld.start();
  const poll = await world.poll("a", 1, { maxWaitMs: 500 });
  world.append()({ isDuplicate: true });
  world.append();
  await world.run(600);
  assertEquals([poll.offsets, world.earmarks.list()], [[], []]);
});

Deno.test("earmarks: a job that a round has taken is not sent again", async () => {
  const world = await EarmarkWorld.start();
  const polls = [await world.poll("b", 1, { maxWaitMs: 1 }), await world.poll("a", 1)];
  await world.run(100);
  const hear = world.append()({ isHeard: false });
  await world.poll("a", 2, { maxJobs: 0 });
  polls.push(await world.poll("b", 2));
  await world.run(30);
  polls.push(await world.poll("a", 3));
  hear();
  await world.run(500);
  assertEquals(polls.flatMap(({ offsets }) => offsets ?? []), [0]);
});

Deno.test("earmarks: none is used while a pause is being committed", async () => {
  const world = await EarmarkWorld.start();
  const poll = await world.poll("a", 1);
  const commit = world.append();
  const pausing = world.leader.registration.setPaused(QUEUE, true);
  await world.run(10);
  commit();
  await world.settle(pausing);
  assertEquals(poll.offsets, null);
});

Deno.test("earmarks: a lost response costs no attempt, even before the job is admitted", async () => {
  const world = await EarmarkWorld.start();
  const first = await world.poll("a", 1);
  await world.add();
  await world.run(20);
  await world.poll("a", 2);
  await world.add();
  const outcome = { results: first.response.jobs.map((job) => resultOf(job, "done")) };
  const poll = await world.poll("a", 3, { ...outcome, leased: [] });
  await world.run(2_000);
  assertEquals(poll.response.jobs.map(({ offset, attempt }) => [offset, attempt]), [[1, 1]]);
});

Deno.test("earmarks: a job returns if its lease expires before it is admitted", async () => {
  const world = await EarmarkWorld.start({ leaseMs: 1_000 });
  await world.run(3_000);
  await world.poll("a", 1);
  world.fault = () => "lost";
  await world.add();
  await world.run(3_000);
  world.fault = () => "none";
  await world.run(500);
  assertEquals(world.jobs.at(0).state, "waiting");
});

Deno.test("earmarks: a follower does not cancel a job that has just started", async () => {
  const world = await EarmarkWorld.start(STEPS);
  await world.poll("a", 1);
  await world.add({ [ID_HEADER]: "x" });
  const owner = world.machine.sharePartitionsOf(QUEUE)[0];
  await world.settle(world.leader.settleStart(owner, 0));
  assertEquals(world.jobs.at(0).state, "leased");

  const commit = world.append({ [ID_HEADER]: "y" });
  await world.poll("a", 2);
  const late = world.append({ [ID_HEADER]: "z" });
  commit();
  await world.run(500);
  const poll = await world.poll("a", 3);
  await world.settle(world.leader.settleStart(owner, 2));
  late();
  await world.run(1);
  assert(poll.response === null, "only a round may start a job whose follower has been announced");
});
