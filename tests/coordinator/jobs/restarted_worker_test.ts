/**
 * These tests run the client library's worker under a supervisor, which restarts it whenever a
 * poison job has killed it.
 */

import { assert, assertEquals } from "@std/assert";
import { sleep } from "../../../lib/base/time/clock.ts";
import { JobProcessor } from "../../../lib/client/workers/job_processor.ts";
import type { WorkAccess } from "../../../lib/client/workers/work_options.ts";
import type { WorkRequest } from "../../../lib/protocol/jobs/work.ts";
import { filled, type WorkWorld } from "./work_world.ts";

const LEASE_MS = 2_000;
const JOBS = 101;
const POISON = 60;

interface Conditions {
  readonly prefetch: number;
  readonly retries: number;
  readonly restartMs: number;
  /** The time that a job, an entry and a read each take. */
  readonly stepMs: number;
}

/** Resolves when the poison job has killed the worker, whose requests then go nowhere. */
function runUntilCrash(
  world: WorkWorld,
  id: string,
  { prefetch, retries, stepMs }: Conditions,
  finished: Set<number>,
): Promise<void> {
  const never = new Promise<never>(() => {});
  const crash = Promise.withResolvers<void>();
  let isDead = false;
  const access = {
    clock: world.clock,
    newRequestId: () => id,
    partitionRequest: (_: string, __: number, ___: unknown, request: WorkRequest) =>
      isDead ? never : world.leader.work(request, "host", () => isDead),
  } as unknown as WorkAccess;
  const options = { group: "g", prefetch, retries, leaseMs: LEASE_MS };
  new JobProcessor(access, ["jobs"], options, async (job) => {
    await sleep(world.clock, stepMs);
    isDead ||= job.offset === POISON;
    if (!isDead) return void finished.add(job.offset);
    crash.resolve();
    await never;
  });
  return crash.promise;
}

/** Restarts the worker until all good jobs have run, and returns the number of its crashes. */
async function crashesUntilDone(conditions: Conditions): Promise<number> {
  const world = filled(JOBS);
  world.entryMs = world.readMs = conditions.stepMs;
  const finished = new Set<number>();
  let crashes = 0;
  void (async () => {
    for (;;) {
      await runUntilCrash(world, `worker-${crashes}`, conditions, finished);
      crashes += 1;
      await sleep(world.clock, conditions.restartMs);
    }
  })();
  const startMs = world.nowMs;
  await world.runTo(startMs + 120_000, () => finished.size === JOBS - 1);
  assertEquals(finished.size, JOBS - 1, JSON.stringify(conditions));
  const perCrashMs = Math.max(LEASE_MS, conditions.restartMs) + 200;
  const workMs = (JOBS + crashes) * 4 * conditions.stepMs;
  assert(world.nowMs - startMs <= crashes * perCrashMs + workMs, JSON.stringify(conditions));
  return crashes;
}

Deno.test("a crash delays the other jobs by one lease or one restart at most", async () => {
  for (const prefetch of [0, 1_000]) {
    for (const restartMs of [0, 7_000]) {
      for (const retries of [0, 5]) {
        await crashesUntilDone({ prefetch, retries, restartMs, stepMs: 5 });
      }
    }
  }
});

Deno.test("a job that keeps crashing a slowly restarting worker leaves it time for other jobs", async () => {
  const conditions = { prefetch: 0, retries: 12, restartMs: LEASE_MS + 500, stepMs: 5 };
  assertEquals(await crashesUntilDone(conditions), 2);
});
