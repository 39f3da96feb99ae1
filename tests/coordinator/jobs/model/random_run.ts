/** This module derives a run of the model test from a seed. */

import { HIGHEST_LEVEL, SERVED_LEVEL } from "../../../../lib/base/levels.ts";
import { Prng } from "../../../../lib/base/prng.ts";
import type { SettingsChange } from "./drivers/driver.ts";
import { DRIVER_NAMES, type DriverName } from "./drivers/drivers.ts";
import { SERVER_FAULTS } from "./job_cluster.ts";
import { knownJobs, lookUp, LOOKUP_DRIVERS } from "./lookups.ts";
import { isPurged, type Job, type JobRequest } from "./model/history.ts";
import { MAX_JOB_BYTES } from "./model/safety.ts";
import { type ModelRun, runModel, type Verdict } from "./model_run.ts";
import { withSchedule } from "./schedules.ts";
import { type Script, type Step, SUCCEED } from "./workers.ts";

const DAY_MS = 86_400_000;
/** The delays around the limits of timers (25 days), of stored times, and of safe integers. */
export const LONG_DELAYS_MS = [25, 90, 36_500, 13_100_000, 104_249_991].map((days) =>
  days * DAY_MS
);
const SHORT_DELAYS_MS = [1, 999, 1_000, 2_500];
const LARGE_BYTES = [70_000, 300_000, MAX_JOB_BYTES, MAX_JOB_BYTES + 1];
/** The longest time for which a client chooses partitions by metadata that it has cached. */
const OUTDATED_METADATA_MS = 4_000;
const OPERATIONS_PER_ROUND = 45;

/** Each run uses only some of these features, so that each is also tested without the others. */
const FEATURES = [
  "server faults",
  "crashes",
  "settings",
  "limits",
  "commands",
  "ids",
  "priorities",
  "extremes",
  "transactions",
  "partitions",
  "new topic",
  "backup",
  "schedule",
] as const;
export type Feature = typeof FEATURES[number];

/** The feature levels at which a run starts and ends. */
type Levels = readonly [start: number, end: number];

/** Most seeds run at the highest level. The others stay at the served level, or rise from it. */
function levelsOf(seed: number): Levels {
  if (seed % 4 === 3) return [SERVED_LEVEL, HIGHEST_LEVEL];
  return seed % 8 === 4 ? [SERVED_LEVEL, SERVED_LEVEL] : [HIGHEST_LEVEL, HIGHEST_LEVEL];
}

/** Runs a work group. */
export function runSeed(seed: number, [start, end] = levelsOf(seed)): Promise<Verdict> {
  const random = new Prng(seed);
  const features = new Set(FEATURES.filter(() => random.chance(0.5)));
  const options = {
    seed,
    level: start,
    partitions: random.pick([1, 1, 3]),
    isUntilDone: random.chance(0.6),
    settings: {
      retries: random.pick([0, 1, 3]),
      ordered: random.chance(0.3),
      hasDeadLetters: random.chance(0.5),
    },
  };
  return runModel(
    options,
    (run) => new RandomDirector(run, random, features).direct(options.level, end),
  );
}

/** The features that are left out for a queue, whose attributes are its only settings. */
const NOT_FOR_QUEUES: readonly Feature[] = [
  "settings",
  "limits",
  "extremes",
  "new topic",
  "schedule",
];

/** Runs an SQS queue, to which all drivers send. Odd seeds use a FIFO queue. */
export function runQueueSeed(seed: number, [start, end] = levelsOf(seed)): Promise<Verdict> {
  const random = new Prng(seed);
  const chosen = FEATURES.filter((one) => !NOT_FOR_QUEUES.includes(one) && random.chance(0.5));
  const features = new Set<Feature>([...chosen, "server faults"]);
  const options = {
    seed,
    level: start,
    partitions: random.pick([1, 1, 3]),
    isUntilDone: true,
    settings: {
      isQueue: true,
      retries: random.pick([0, 1, 3]),
      ordered: seed % 2 === 1,
      hasDeadLetters: random.chance(0.6),
    },
  };
  return runModel(
    options,
    (run) => new RandomDirector(run, random, features).direct(options.level, end),
  );
}

/** The features of every run with results. */
const FOR_RESULTS: readonly Feature[] = ["server faults", "crashes", "commands", "ids"];

/**
 * Runs a group that keeps results, and restores it from a backup at the end. Of four seeds, one
 * rises from the served level, one keeps results only briefly, and one is an SQS queue.
 */
export function runResultSeed(seed: number, endLevel = HIGHEST_LEVEL): Promise<Verdict> {
  const random = new Prng(seed);
  const isQueue = seed % 4 === 0;
  const excluded = ["extremes", "schedule", ...isQueue ? NOT_FOR_QUEUES : []];
  const chosen = FEATURES.filter((one) => !excluded.includes(one) && random.chance(0.5));
  const options = {
    seed,
    level: seed % 4 === 2 ? SERVED_LEVEL : endLevel,
    keepResultsMs: seed % 4 === 3 ? 8_000 : DAY_MS,
    partitions: random.pick([1, 3]),
    isUntilDone: true,
    settings: {
      isQueue,
      retries: random.pick([0, 1, 3]),
      ordered: random.chance(0.3),
      hasDeadLetters: random.chance(0.5),
    },
  };
  return runModel(options, async (run) => {
    const director = new RandomDirector(run, random, new Set([...chosen, ...FOR_RESULTS]));
    await director.direct(options.level, endLevel);
    await run.audit();
    await run.moveByBackup(endLevel);
  });
}

export class RandomDirector {
  /** The operations that run in the background. */
  private readonly pending: Promise<unknown>[] = [];
  /** Whether some jobs never stop failing. They make up most of the work of a long run. */
  hasEndlessJobs = true;
  private isFailing = false;
  private concurrencyBeforePause: number | null = null;

  constructor(
    private readonly run: ModelRun,
    private readonly random: Prng,
    private readonly features: ReadonlySet<Feature>,
  ) {}

  async direct(startLevel: number, endLevel: number): Promise<void> {
    const { run, random, features } = this;
    await this.round();
    const isUpgraded = startLevel < endLevel;
    if (!isUpgraded && features.has("new topic") && random.chance(0.4)) await run.recreateTopic();
    else if (!isUpgraded && features.has("backup") && random.chance(0.6)) {
      await run.moveByBackup(endLevel);
    }
    // The upgrade lies within the round, because setting and deleting a schedule expect no fault.
    const secondRound = () => {
      if (isUpgraded) this.fail(() => run.upgrade(endLevel));
      return this.round();
    };
    if (features.has("schedule")) {
      await withSchedule(run, this.operatorName, random.pick(["latest", "all"]), secondRound);
    } else await secondRound();
    await this.drain();
  }

  /** Runs a few random operations, then starts a fault, and continues until that is over. */
  async operateDuring(fault: () => Promise<void>): Promise<void> {
    const { run, random } = this;
    for (let count = 0; count < 8 || this.isFailing; count += 1) {
      await this.operate();
      await run.sleep(count < 8 ? random.pick([0, 5, 50]) : 400);
    }
    this.fail(fault);
    while (this.isFailing) {
      await this.operate();
      await run.sleep(random.pick([5, 400, 1_000]));
    }
    await Promise.all(this.pending.splice(0));
  }

  /** Lets the remaining jobs succeed. */
  async drain(): Promise<void> {
    const { run } = this;
    if (run.history.settings.concurrency === 0) await this.togglePause();
    run.isDraining = true;
    this.startWorker();
    await run.sleep(6_000);
  }

  /** Runs random operations, and audits the state with a few jobs that no worker has seen. */
  private async round(): Promise<void> {
    const { run, random } = this;
    for (let count = random.between(1, 3); count > 0; count -= 1) this.startWorker();
    for (let count = 0; count < OPERATIONS_PER_ROUND; count += 1) {
      await this.operate();
      await run.sleep(random.pick([0, 5, 50, 400]));
    }
    await Promise.all(this.pending.splice(0));
    await run.stopWorkers();
    for (let count = 0; count < 5; count += 1) await this.send();
    await run.audit();
  }

  private async operate(): Promise<void> {
    const { run, random, features } = this;
    const inBackground = (work: () => Promise<unknown>) => () => this.start(work());
    const operations: [weight: number, isEnabled: boolean, operate: () => unknown][] = [
      [40, true, inBackground(() => this.send())],
      [4, true, inBackground(() => this.sendBatch())],
      [2, run.workers.length < 5, () => this.startWorker()],
      [1, run.workers.length > 1, () => void random.pick(run.workers).stop()],
      [3, features.has("crashes"), () => random.pick(run.workers)?.kill()],
      [
        3,
        features.has("server faults"),
        () => this.fail(() => run.fail(random.pick(SERVER_FAULTS))),
      ],
      [3, features.has("settings"), () => this.changeSettings()],
      [4, features.has("limits"), () => this.changeLimits()],
      [12, features.has("commands"), () => this.command()],
      [20, run.keepsResults, inBackground(() => this.lookUp())],
      [1, features.has("partitions") && run.partitions < 4, () => this.addPartition()],
    ];
    const choices = operations.filter(([, isEnabled]) => isEnabled)
      .flatMap(([weight, , operate]) => Array.from({ length: weight }, () => operate));
    await random.pick(choices)();
  }

  /** A server with outdated metadata would store a retried job in a second partition. */
  private async addPartition(): Promise<void> {
    await this.run.addPartition();
    await this.run.sleep(OUTDATED_METADATA_MS);
  }

  private start(work: Promise<unknown>): void {
    this.pending.push(work.catch(this.run.failure.reject));
  }

  private fail(fault: () => Promise<void>): void {
    if (this.isFailing) return;
    this.isFailing = true;
    this.start(fault().finally(() => this.isFailing = false));
  }

  private startWorker(): void {
    const { random } = this;
    const driver = this.run.history.settings.isQueue ? "sqs" : random.pick(DRIVER_NAMES);
    this.run.startWorker(driver, { concurrency: random.between(1, 4) });
  }

  private get operatorName(): DriverName {
    return this.random.pick(
      DRIVER_NAMES.filter((name) => this.run.drivers[name].operator !== null),
    );
  }

  private send(): Promise<Job> {
    const { run, random, features } = this;
    const request = this.request();
    const isSqs = run.history.settings.isQueue && random.chance(0.5);
    if (isSqs) return run.send("sqs", request, this.script());
    const driver = random.pick(DRIVER_NAMES);
    if (features.has("extremes") && random.chance(0.15)) {
      const extreme = random.chance(0.2)
        ? { bytes: random.pick(LARGE_BYTES) }
        : { delayMs: random.pick(LONG_DELAYS_MS), ttlMs: null };
      return run.send(driver, { ...request, ...extreme }, this.script());
    }
    if (!features.has("ids") || random.chance(0.6)) {
      return run.send(driver, request, this.script());
    }
    const earlier = [...run.history.jobs.values()]
      .filter(({ id, result }) => id !== null && result === "stored")
      .filter(({ driver }) => driver !== "sqs");
    const { id, key } = earlier.length > 0 && random.chance(0.4)
      ? random.pick(earlier)
      : { id: `id-${run.history.jobs.size}`, key: request.key ?? null };
    return run.send(driver, { ...request, id, key }, this.script());
  }

  /** Reads the status of a job or waits for its result. Most often it is one of the latest jobs. */
  private async lookUp(): Promise<void> {
    const { run, random } = this;
    const known = knownJobs(run).slice(random.chance(0.7) ? -3 : 0);
    if (known.length === 0) return;
    const { job, hasId } = random.pick(known);
    const driver = random.pick(LOOKUP_DRIVERS);
    const timeoutMs = random.pick([1_000, 6_000, ...driver === "cli" ? [] : [0, 0]]);
    await lookUp(run, driver, job, { isById: hasId, timeoutMs });
  }

  private sendBatch(): Promise<void> {
    const { random } = this;
    const jobs = Array.from({ length: random.pick([3, 12]) }, () => (
      [this.request(), this.script()] as const
    ));
    const isTransaction = this.features.has("transactions");
    return this.run.sendAll(jobs, isTransaction ? random.pick(["commit", "abort"]) : undefined);
  }

  private request(): Partial<JobRequest> {
    const { random } = this;
    const hasPriority = this.features.has("priorities");
    return {
      key: random.chance(0.5) ? `key${random.below(4)}` : null,
      delayMs: random.chance(0.2) ? random.pick(SHORT_DELAYS_MS) : 0,
      ttlMs: random.chance(0.1) ? random.pick([1_000, 600_000]) : null,
      priority: hasPriority ? random.pick(["high", "normal", "low"]) : "normal",
    };
  }

  /** Returns the script of a job that succeeds, fails a few times, or never stops failing. */
  private script(): Script {
    const { random } = this;
    const steps = Array.from({ length: random.pick([0, 0, 1, 1, 2, 5]) }, () => this.failure());
    const isEndless = steps.length > 0 && random.chance(0.15) && this.hasEndlessJobs;
    if (isEndless) return (runs) => steps[runs % steps.length];
    const last = { ...SUCCEED, forMs: this.duration() };
    return (runs) => steps[runs] ?? last;
  }

  private failure(): Step {
    const { random, features } = this;
    const forMs = Math.max(20, this.duration());
    if (features.has("crashes") && random.chance(0.05)) return { forMs, outcome: "crash" };
    const kind = random.pick(["retry", "retry", "retry", "release", "reject"] as const);
    const error = kind === "release" ? {} : { error: `error ${random.below(1_000)}.` };
    if (kind === "reject" || random.chance(0.7)) return { forMs, outcome: { kind, ...error } };
    const isLong = features.has("extremes") && random.chance(0.4);
    const delayMs = random.pick(isLong ? LONG_DELAYS_MS : [0, ...SHORT_DELAYS_MS]);
    return { forMs, outcome: { kind, delayMs, ...error } };
  }

  /** Returns the duration of a run. A few runs last longer than their lease. */
  private duration(): number {
    return this.random.chance(0.03) ? 5_000 : this.random.pick([1, 1, 1, 20, 20, 300]);
  }

  private async changeSettings(): Promise<void> {
    const { run, random } = this;
    const settings = random.pick<SettingsChange>([
      { retries: random.pick([0, 2, 5]) },
      { leaseMs: random.pick([2_000, 5_000]) },
      { backoffMs: random.pick([1_000, 2_000]), longestBackoffMs: 2_000 },
    ]);
    if (random.chance(0.6)) return await this.configure(settings);
    // A worker does not report when its settings apply, so no fault may delay them.
    if (this.isFailing) return;
    run.startWorker(random.pick(["library", "cli"]), { concurrency: 1, settings });
    await run.sleep(700);
  }

  private changeLimits(): Promise<void> {
    const { random } = this;
    if (this.run.history.settings.concurrency === 0 || random.chance(0.25)) {
      return this.togglePause();
    }
    return this.configure(random.pick<SettingsChange>([
      { concurrency: random.pick([null, 1, 2]) },
      { rate: random.pick([null, { limit: 4, periodMs: 1_000 }]) },
      { timeoutMs: random.pick([0, 1_000]) },
    ]));
  }

  private configure(change: SettingsChange): Promise<void> {
    const { operator } = this.run.drivers[this.operatorName];
    return this.run.change(change, () => operator!.configure(change));
  }

  private togglePause(): Promise<void> {
    const { run } = this;
    const { concurrency } = run.history.settings;
    const { operator } = run.drivers[this.operatorName];
    if (concurrency !== 0) this.concurrencyBeforePause = concurrency;
    const change = { concurrency: concurrency === 0 ? this.concurrencyBeforePause : 0 };
    return run.change(change, () => operator!.setPaused(concurrency !== 0));
  }

  /** Retries all dead jobs, or retries or cancels one job, preferably a recent one. */
  private async command(): Promise<void> {
    const { run, random } = this;
    const all = [...run.history.jobs.values()];
    if (random.chance(0.15)) {
      return await run.act(this.operatorName, "revive", all, (operator) => operator.revive());
    }
    const known = all.filter((job) =>
      job.result === "stored" && job.address !== null && !isPurged(job)
    );
    const unfinished = known.filter(({ runs }) => runs.at(-1)?.outcome?.kind !== "done");
    const job: Job | undefined = random.pick(random.chance(0.8) ? unfinished : known);
    if (job === undefined) return;
    const kind = random.pick(["retry", "cancel"] as const);
    const isOnlyOwner = all.filter(({ id }) => id === job.id).length === 1 &&
      run.history.idResetsMs.every((atMs) => atMs < job.sent.fromMs);
    const target = job.id !== null && isOnlyOwner ? { id: job.id } : { address: job.address! };
    await run.act(this.operatorName, kind, [job], (operator) => operator.act(kind, target));
  }
}
