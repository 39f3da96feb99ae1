/**
 * These tests bound what a worker constructs for a job and for a step. In a backlog, its time follows
 * the number of promises, collections and timers, which can be counted without a clock.
 */

import { assert, assertEquals, assertThrows } from "@std/assert";
import v8 from "node:v8";
import { AttemptLog } from "../../lib/client/logs/attempt_log.ts";
import { runnerOf } from "../../lib/client/queues/queue_worker.ts";
import { Job } from "../../lib/client/workers/job.ts";
import { RunningJobs } from "../../lib/client/workers/running_jobs.ts";
import { JobSteps } from "../../lib/client/workflows/job_steps.ts";
import { TurnClock } from "../coordinator/workflows/generated/turn_clock.ts";

const MESSAGE = { topic: "q", partition: 0, offset: 0, value: null, headers: [], attempt: 1 };
const VERSIONED = { version: 1, restarts: 0, needsVersion: false, openWaits: [] };

function newJob(clock: TurnClock, onReport = (_report) => {}): Job {
  const logs = { logOf: () => new AttemptLog(clock, () => ({ add() {}, end() {} })) };
  const report = (outcome) => Promise.resolve(onReport(outcome));
  return new Job(MESSAGE, { group: "q", retries: 3 }, report, () => {}, logs);
}

/** Returns a function that runs one job whose steps are stored at once. */
function queueOf(handler, warn = (_line) => {}): () => Promise<void> {
  const clock = new TurnClock();
  const run = runnerOf({}, handler);
  const store = ({ value }) => Promise.resolve({ status: "stored", value });
  return async () => {
    const job = newJob(clock);
    const host = { clock, job, versioned: VERSIONED, workerVersion: 1, store, warn };
    job.steps = new JobSteps(host, "[]");
    const ended = run(job);
    await clock.run();
    await ended;
  };
}

async function costOf(work: () => Promise<void>) {
  const cost = { promises: 0, collections: 0 };
  const originals = { Map, Set, WeakMap, WeakSet };
  for (const [name, original] of Object.entries(originals)) {
    globalThis[name] = new Proxy(original, {
      construct: (...call) => (cost.collections += 1, Reflect.construct(...call)),
    });
  }
  const stopCounting = v8.promiseHooks.onInit(() => cost.promises += 1);
  try {
    await work();
  } finally {
    stopCounting();
    Object.assign(globalThis, originals);
  }
  return cost;
}

function costOfSteps(count: number) {
  return costOf(queueOf(async (job) => {
    for (let at = 0; at < count; at += 1) await job.step(`step ${at}`, () => at);
  }));
}

Deno.test("a job that calls no step builds no state", async () => {
  const { promises, collections } = await costOfSteps(0);
  assertEquals(collections, 0);
  assert(promises > 0 && promises <= 20, `${promises} promises`);
});

Deno.test("a further step constructs no collection, and few promises", async () => {
  const [one, eleven] = [await costOfSteps(1), await costOfSteps(11)];
  assert(one.collections > 0 && one.collections <= 12, `${one.collections} collections`);
  assertEquals(eleven.collections, one.collections);
  const promises = (eleven.promises - one.promises) / 10;
  assert(promises <= 15, `${promises} promises`);
});

Deno.test("a job that has ended without a state treats late calls like any job that is done", async () => {
  for (const hasStep of [false, true]) {
    const warnings: string[] = [];
    let late;
    await queueOf(async (job) => {
      if (hasStep) await job.step("first", () => 1);
      late = job;
    }, (line) => warnings.push(line))();
    assertThrows(() => late.send("mail", 1), Error, "the job has already completed");
    let hasRun = false;
    // Nothing handles this rejection, which must not end the process.
    void Promise.resolve().then(() => late.send("mail", 1));
    void late.step("late", () => hasRun = true);
    await new Promise((resolve) => setImmediate(resolve));
    assertEquals(hasRun, false);
    const refused = warnings.map((line) =>
      /Cannot (.*): the job has already completed/.exec(line)[1]
    );
    assertEquals(refused, ["send a message to mail", 'run step "late"', "send a message to mail"]);
  }
});

Deno.test("the jobs of a worker share a timer, and each times out at its own time", async () => {
  const clock = new TurnClock();
  let timers = 0;
  const after = (delayMs, run) => (timers += 1, clock.after(delayMs, run));
  const running = new RunningJobs({ after, monotonicMs: clock.monotonicMs });
  const endedMs: Record<string, number> = {};
  const start = (name: string, timeoutMs: number) => {
    const job = newJob(clock, () => {
      endedMs[name] = clock.monotonicMs();
      running.remove(job);
    });
    running.add(job, job, timeoutMs);
    return job;
  };
  const [, restarted, paused, done] = ["plain", "restarted", "paused", "done"]
    .map((name) => start(name, 1_000));
  paused.timeout.cancel();
  for (const atMs of [100, 200, 300]) clock.after(atMs, () => restarted.timeout.restart());
  clock.after(400, () => done.done());
  clock.after(450, () => assertEquals(timers, 1));
  clock.after(500, () => start("shorter", 200));
  clock.after(600, () => start("later", 1_000));
  clock.after(5_000, () => paused.timeout.restart());
  await clock.run();
  assertEquals(endedMs, {
    done: 400,
    shorter: 700,
    plain: 1_000,
    restarted: 1_300,
    later: 1_600,
    paused: 6_000,
  });
});

Deno.test("a worker without running jobs keeps no timer for their timeouts", () => {
  const clock = new TurnClock();
  let timers = 0;
  const after = () => (timers += 1, { cancel: () => timers -= 1 });
  const running = new RunningJobs({ after, monotonicMs: clock.monotonicMs });
  const job = newJob(clock);
  running.add(job, job, 1_000);
  assertEquals(timers, 1);
  running.remove(job);
  job.timeout.restart();
  assertEquals(timers, 0);
});

Deno.test("the jobs of a backlog that run one after the other share that timer too", () => {
  const clock = new TurnClock();
  const timers = { started: 0, cancelled: 0 };
  const after = () => (timers.started += 1, { cancel: () => timers.cancelled += 1 });
  const running = new RunningJobs({ after, monotonicMs: clock.monotonicMs });
  for (const job of Array.from({ length: 100 }, () => newJob(clock))) {
    running.add(job, job, 1_000);
    running.remove(job, true);
  }
  assertEquals(timers, { started: 1, cancelled: 0 });
  running.rest();
  assertEquals(timers, { started: 1, cancelled: 1 });
});
