/**
 * This module directs runs that random seeds rarely produce. Most of them follow public bug reports
 * about job queues. They assert nothing themselves, because the model judges them like any run.
 */

import { HIGHEST_LEVEL, SERVED_LEVEL } from "../../../../lib/base/levels.ts";
import { DRIVER_NAMES, type DriverName } from "./drivers/drivers.ts";
import { lookUp, LOOKUP_DRIVERS } from "./lookups.ts";
import type { JobRequest, Outcome } from "./model/history.ts";
import { MAX_JOB_BYTES } from "./model/safety.ts";
import { RETENTION_MS } from "./model/views.ts";
import { type ModelRun, runModel, type RunOptions, type Verdict } from "./model_run.ts";
import { LONG_DELAYS_MS } from "./random_run.ts";
import { withSchedule } from "./schedules.ts";
import { type Script, type Step, SUCCEED } from "./workers.ts";

export interface Scenario extends Omit<RunOptions, "seed"> {
  /** The drivers with which the scenario runs. The fast tests use the first one. */
  readonly drivers: readonly DriverName[];
  /** Whether the scenario is left to the slow tests. */
  readonly isSlow?: true;
  readonly direct: (run: ModelRun, driver: DriverName) => Promise<void>;
}

export function runScenario(scenario: Scenario, driver: DriverName): Promise<Verdict> {
  return runModel({ ...scenario, seed: 1 }, (run) => scenario.direct(run, driver));
}

function always(outcome: Step["outcome"], forMs = 20): Script {
  return () => ({ forMs, outcome });
}

function once(outcome: Outcome, forMs = 20): Script {
  return (runs) => runs === 0 ? { forMs, outcome } : SUCCEED;
}

function times(count: number, request: Partial<JobRequest> = {}, script = () => SUCCEED) {
  return Array.from({ length: count }, () => [request, script] as const);
}

async function putBackFirstOfKey(run: ModelRun, driver: DriverName): Promise<void> {
  await run.send(driver, { key: "key" }, once({ kind: "release", delayMs: 600_000 }));
  await run.send(driver, { key: "key" });
  run.startWorker(driver, { concurrency: 1 });
  await run.sleep(500);
  await run.audit();
}

export const SCENARIOS: Readonly<Record<string, Scenario>> = {
  "retries do not starve fresh jobs": {
    drivers: ["cli", "library", "http", "kafka"],
    settings: { retries: 1_000 },
    async direct(run, driver) {
      const later = () => ({ forMs: 60, outcome: { kind: "release", delayMs: 0 } as const });
      await run.sendAll([...times(30, {}, later), ...times(5)]);
      run.startWorker(driver, { concurrency: 1 });
      await run.sleep(11_000);
    },
  },
  "a failing key does not stop other keys": {
    drivers: ["library"],
    isSlow: true,
    settings: { ordered: true, backoffMs: 60_000, longestBackoffMs: 60_000 },
    async direct(run, driver) {
      const stuck = times(13_000, { key: "stuck", bytes: 100 }, () => always({ kind: "retry" })(0));
      await run.sendAll([...stuck, ...[1, 2, 3].flatMap((at) => times(1, { key: `key${at}` }))]);
      run.startWorker(driver, { concurrency: 4 });
      await run.sleep(5_000);
    },
  },
  "a poison job takes no other job with it": {
    drivers: ["kafka", "cli", "library", "http"],
    settings: { retries: 2, leaseMs: 1_000 },
    async direct(run, driver) {
      const isBatch = !run.drivers[driver].mayPrefetch;
      const good = () => ({ ...SUCCEED, forMs: isBatch ? 30 : 1 });
      await run.sendAll([
        ...times(25, {}, good),
        [{}, always("crash", 10)],
        ...times(15, {}, good),
      ]);
      run.startWorker(driver, { concurrency: isBatch ? 10 : 1 });
      await run.sleep(8_000);
    },
  },
  "an abandoned long poll takes no job": {
    drivers: ["http", "kafka", "library", "cli"],
    async direct(run, driver) {
      const worker = run.startWorker(driver, { concurrency: 1 });
      await run.sleep(300);
      const stopped = run.stopWorkers();
      worker.kill();
      await stopped;
      await run.sleep(200);
      await run.send(driver);
      await run.sleep(200);
      run.startWorker(driver, { concurrency: 1 });
      await run.sleep(4_000);
    },
  },
  "a worker that stops while a job is on its way costs the job no attempt": {
    drivers: ["cli", "library"],
    async direct(run, driver) {
      for (const hasHadResponse of [false, true]) {
        for (const afterMs of [0, 1, 2]) {
          run.startWorker(driver, { concurrency: 1 });
          if (hasHadResponse) await run.send("library");
          await run.sleep(100);
          await run.send("library", { bytes: 70_000 });
          await run.sleep(afterMs);
          await run.stopWorkers();
          // Another worker finishes the job, so that the next one finds none.
          run.startWorker(driver, { concurrency: 1 });
          await run.sleep(50);
          await run.stopWorkers();
        }
      }
    },
  },
  "dead letters keep the largest bodies and do not expire": {
    drivers: ["cli", "http"],
    settings: { hasDeadLetters: true },
    async direct(run, driver) {
      run.startWorker(driver, { concurrency: 2 });
      for (const bytes of [20, MAX_JOB_BYTES, MAX_JOB_BYTES + 1]) {
        await run.send(driver, { bytes, ttlMs: 5_000 }, always({ kind: "reject", error: "bad" }));
      }
      await run.sleep(1_000);
    },
  },
  "a worker with --idle does not exit while jobs keep coming": {
    drivers: ["cli"],
    async direct(run, driver) {
      run.startWorker(driver, { concurrency: 1, idleMs: 2_000 });
      for (let count = 0; count < 12; count += 1) {
        await run.send("library");
        await run.sleep(410);
      }
      await run.sleep(3_000);
    },
  },
  "a shorter lease does not take a job from a live worker": {
    drivers: ["cli", "library", "http", "kafka"],
    isSlow: true,
    settings: { leaseMs: 15_000 },
    async direct(run, driver) {
      await run.send(driver, {}, always({ kind: "done" }, 7_000));
      run.startWorker(driver, { concurrency: 1 });
      await run.sleep(1_000);
      run.startWorker("cli", { concurrency: 1, settings: { leaseMs: 1_000 } });
      await run.sleep(6_500);
    },
  },
  "an ordered job cannot be cancelled while its dead worker's lease lasts": {
    drivers: ["library"],
    isSlow: true,
    settings: { ordered: true, retries: 0 },
    async direct(run, driver) {
      const job = await run.send(driver, { id: "crashing" }, always("crash"));
      run.startWorker("http", { concurrency: 1 });
      await run.sleep(1_000);
      await run.act(driver, "cancel", [job], (one) => one.act("cancel", { id: "crashing" }));
    },
  },
  "a dead worker's lease starts again at every failover": {
    drivers: ["http"],
    isSlow: true,
    settings: { retries: 0, leaseMs: 5_000 },
    async direct(run, driver) {
      await run.send(driver, {}, always("crash"));
      run.startWorker(driver, { concurrency: 1 });
      await run.sleep(100);
      await run.stopWorkers();
      await run.sleep(1_000);
      await run.fail("all");
      await run.fail("all");
      // The job is dead unless its lease outlasts this change.
      const change = { retries: 1 };
      await run.change(change, () => run.drivers[driver].operator!.configure(change));
    },
  },
  "the first jobs of an added partition are delivered": {
    drivers: ["kafka", "library", "http"],
    isSlow: true,
    async direct(run, driver) {
      run.startWorker(driver, { concurrency: 2 });
      await run.addPartition();
      for (let count = 0; count < 8; count += 1) await run.send("kafka");
      await run.recover();
      await run.sleep(3_000);
    },
  },
  "the jobs of an added partition are displayed although no worker runs": {
    drivers: ["kafka"],
    isSlow: true,
    async direct(run, driver) {
      await run.addPartition();
      for (let count = 0; count < 8; count += 1) await run.send(driver);
    },
  },
  "a long delay is honoured or refused, and the same at every entry point": {
    drivers: ["library", "cli", "http", "kafka"],
    async direct(run, driver) {
      run.startWorker(driver, { concurrency: 4 });
      for (const delayMs of LONG_DELAYS_MS) {
        for (const sender of DRIVER_NAMES) await run.send(sender, { delayMs });
        await run.send(driver, {}, once({ kind: "retry", delayMs }));
        await run.send(driver, {}, once({ kind: "release", delayMs }));
      }
      await run.sleep(1_500);
    },
  },
  "aborted transactions are not counted as jobs": {
    drivers: ["library"],
    isSlow: true,
    async direct(run, driver) {
      for (const ending of ["abort", "commit", "abort"] as const) {
        await run.sendAll(times(3), ending);
      }
      await run.audit();
      run.startWorker(driver, { concurrency: 2 });
      await run.sleep(1_000);
    },
  },
  "a delayed or dead job does not keep the finished jobs around it": {
    drivers: ["library"],
    isSlow: true,
    isUntilDone: true,
    async direct(run, driver) {
      await run.send(driver, { delayMs: LONG_DELAYS_MS[1] });
      await run.send(driver, {}, always({ kind: "reject" }));
      run.startWorker(driver, { concurrency: 2 });
      for (let count = 0; count < 40; count += 1) await run.send(driver, { bytes: 200_000 });
      await run.sleep(RETENTION_MS);
      await run.audit();
      await run.act(
        driver,
        "revive",
        [...run.history.jobs.values()],
        (operator) => operator.revive(),
      );
      run.startWorker(driver, { concurrency: 2 });
      await run.sleep(3_000);
    },
  },
  "a busy high priority does not starve a low one": {
    drivers: ["library", "kafka"],
    isSlow: true,
    settings: { retries: 1_000 },
    async direct(run, driver) {
      const again = () => ({ forMs: 5, outcome: { kind: "retry", delayMs: 0 } as const });
      await run.sendAll([
        ...times(20, { priority: "high" }, again),
        ...times(2, { priority: "low" }),
      ]);
      run.startWorker(driver, { concurrency: 2 });
      await run.sleep(1_500);
    },
  },
  "a schedule sends each tick once although its servers fail": {
    drivers: ["cli", "http", "library"],
    isSlow: true,
    direct: (run, driver) =>
      withSchedule(run, driver, "all", async () => {
        for (const fault of ["all", "power", "all"] as const) await run.fail(fault);
      }),
  },
  "a job that was put back keeps its key after a restore": {
    drivers: ["library"],
    isSlow: true,
    settings: { ordered: true },
    async direct(run, driver) {
      await putBackFirstOfKey(run, driver);
      await run.moveByBackup();
      run.startWorker(driver, { concurrency: 1 });
      await run.sleep(1_000);
    },
  },
  "a job that was put back keeps its key when the level rises": {
    drivers: ["library"],
    isSlow: true,
    level: SERVED_LEVEL,
    settings: { ordered: true },
    async direct(run, driver) {
      await putBackFirstOfKey(run, driver);
      await run.upgrade();
      await run.audit();
      await run.fail("coordinator");
      run.startWorker(driver, { concurrency: 1 });
      await run.sleep(1_000);
    },
  },
  "a kill just after the level rises repeats no dead letter": {
    drivers: ["library"],
    isSlow: true,
    level: SERVED_LEVEL,
    settings: { hasDeadLetters: true },
    async direct(run, driver) {
      let failing;
      await run.upgrade(HIGHEST_LEVEL, async () => {
        const reject = always({ kind: "reject", error: "bad" });
        await run.sendAll(times(250, {}, () => reject(0)));
        run.startWorker(driver, { concurrency: 250 });
        await run.sleep(300);
        failing = run.sleep(700).then(() => run.fail("coordinator"));
      });
      await failing;
      await run.sleep(5_000);
    },
  },
  "results, progress and waits outlast a failover and a restore": {
    drivers: ["library"],
    keepResultsMs: 600_000,
    settings: { retries: 1 },
    async direct(run) {
      const jobs = [
        await run.send("library", { id: "quick" }),
        await run.send("http", { id: "slow" }, always({ kind: "done" }, 9_000)),
        await run.send("cli", { id: "dead" }, always({ kind: "retry", error: "broken" }, 300)),
        await run.send("library", { id: "cancelled", delayMs: 60_000 }),
        await run.send("library", { id: "delayed", delayMs: 60_000 }),
      ];
      const waits = jobs.flatMap((job) =>
        LOOKUP_DRIVERS.map((driver, at) =>
          lookUp(run, driver, job, { isById: at !== 1, timeoutMs: 12_000 })
        )
      );
      run.startWorker("library", { concurrency: 3 });
      await run.act("http", "cancel", [jobs[3]], (one) => one.act("cancel", { id: "cancelled" }));
      await run.sleep(2_500);
      await lookUp(run, "http", jobs[1]);
      await run.fail("coordinator");
      await run.sleep(2_100);
      await lookUp(run, "library", jobs[1]);
      await Promise.all(waits);
      await run.audit();
      await run.moveByBackup();
    },
  },
  "a wait outlasts a coordinator that loses power": {
    drivers: ["http", "library", "cli"],
    isSlow: true,
    keepResultsMs: 600_000,
    async direct(run, driver) {
      const job = await run.send("library", {}, always({ kind: "done" }, 5_000));
      run.startWorker("library", { concurrency: 1 });
      const wait = lookUp(run, driver, job, { timeoutMs: 20_000 });
      await run.sleep(500);
      await run.fail("power");
      await wait;
    },
  },
  "running jobs are displayed as running": {
    drivers: ["library", "cli", "http", "kafka"],
    async direct(run, driver) {
      await run.sendAll(times(5, {}, () => always({ kind: "done" }, 5_000)(0)));
      run.startWorker(driver, { concurrency: 3 });
      await run.sleep(1_000);
      await run.audit(true);
      run.isDraining = true;
    },
  },
};
