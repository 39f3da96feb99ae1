/**
 * This module checks that ready jobs are delivered, even while other jobs keep failing. No worker
 * stays idle beside a ready job, and only a bounded number of deliveries may go first.
 */

import {
  type History,
  type Interval,
  intervalText,
  type Job,
  PREFETCH_MS,
  type Run,
  type Violation,
  type Worker,
} from "./history.ts";
import { type Check, jobsByKey, type Lives } from "./safety.ts";

/** How long a worker may be idle beside a ready job, which another worker may have prefetched. */
const MAX_IDLE_MS = 2 * PREFETCH_MS;
/** The time in which workers start to use an added partition. */
export const DISCOVERY_MS = 12_000;
const WEIGHTS = { high: 16, normal: 4, low: 1 } as const;
/** The number of deliveries that may go first because workers had prefetched them. */
const PREFETCHED_JOBS = 50;

/** Yields the intervals in which jobs were ready and certainly did not wait for their keys. */
function* waits(history: History, lives: Lives): Generator<[Job, Interval]> {
  const isKeyed = ({ key }: Job) => history.settings.ordered && key !== null;
  for (const [job, { waits }] of lives) {
    if (!isKeyed(job)) yield* waits.map((wait): [Job, Interval] => [job, wait]);
  }
  if (!history.settings.ordered) return;
  for (const jobs of jobsByKey(history)) {
    const ends = jobs.map((job) => lastOpenMs(history, lives, job));
    // A later job may hold the key if an earlier one was delayed or revived.
    const holders = jobs.map((job, at) => ({ job, endMs: ends[at] })).filter(({ job }) =>
      job.runs.length > 0
    );
    let earlierEndMs = -Infinity;
    for (const [at, job] of jobs.entries()) {
      const isInOrder = job.delayMs === 0 && job.actions.length === 0;
      for (const { fromMs, toMs } of earlierEndMs === Infinity ? [] : lives.get(job)!.waits) {
        const others = isInOrder
          ? holders.filter((other) => other.job !== job && other.job.runs[0].fromMs < toMs)
            .map(({ endMs }) => endMs)
          : ends.filter((_, other) => other !== at);
        yield [job, { fromMs: Math.max(fromMs, earlierEndMs, ...others), toMs }];
      }
      if (job.delayMs < history.endMs) earlierEndMs = Math.max(earlierEndMs, ends[at]);
    }
  }
}

/** Returns the time by which a job was certainly finished or dead for good. */
function lastOpenMs(history: History, lives: Lives, job: Job): number {
  const states = lives.get(job)!.audited.get(history.audits.at(-1)!);
  if (states === undefined || states.some(({ phase }) => phase === "waiting")) return Infinity;
  const endMs = Math.max(...states.map(({ since }) => since.toMs));
  const hazards = history.hazardsDuring(job.sent.fromMs, endMs);
  return Math.max(endMs, ...hazards.map(({ recoveredMs }) => recoveredMs));
}

/** Returns the long intervals in which a worker ran no job. */
function idleTimes({ runs, fromMs: startMs, toMs: endMs }: Worker): Interval[] {
  const intervals: Interval[] = [];
  let fromMs = startMs;
  for (const run of [...runs, { fromMs: endMs, toMs: endMs }]) {
    const toMs = Math.min(run.fromMs, endMs);
    if (toMs - fromMs > MAX_IDLE_MS) intervals.push({ fromMs, toMs });
    fromMs = Math.max(fromMs, run.toMs);
  }
  return intervals;
}

/** Returns whether the group's limits explain that a worker got no job during an interval. */
function isLimited(history: History, runs: readonly Run[], { fromMs, toMs }: Interval): boolean {
  const settings = history.settingsDuring(fromMs, toMs);
  if (settings.some(({ concurrency }) => concurrency === 0)) return true;
  if (settings.every(({ rate, concurrency }) => rate === null && concurrency === null)) {
    return false;
  }
  // The limit may be used up by other workers, or by the leases of dead ones.
  return runs.some((run) => run.fromMs <= toMs && run.toMs >= fromMs) ||
    history.hazards.some((hazard) => hazard.fromMs <= toMs && hazard.recoveredMs >= fromMs);
}

function* noIdleWorker(history: History, lives: Lives): Generator<Violation> {
  const { runs, workers } = history;
  const idle = workers.flatMap((worker) => idleTimes(worker).map((time) => ({ worker, time })));
  for (const [job, wait] of waits(history, lives)) {
    for (const { worker, time } of idle) {
      const fromMs = Math.max(wait.fromMs, time.fromMs);
      const both = { fromMs, toMs: Math.min(wait.toMs, time.toMs) };
      if (both.toMs - fromMs <= MAX_IDLE_MS || isLimited(history, runs, both)) continue;
      const text = `${job.name} is ready during ${intervalText(both)}, and ${worker.name} is idle`;
      yield { rule: "progress", job, text };
    }
  }
}

/**
 * Checks the bound that follows from a job's position. Before each job of its class, the other
 * classes get their shares, each partition gets a turn, and retries alternate with fresh jobs.
 */
function* boundedWait(history: History, lives: Lives): Generator<Violation> {
  const { runs, settings: { ordered } } = history;
  const jobs = [...history.jobs.values()];
  const classOf = ({ priority }: Job) => ordered ? "normal" : priority;
  const totalWeight = [...new Set(jobs.map(classOf))].reduce((sum, one) => sum + WEIGHTS[one], 0);
  const partitions = new Set(jobs.flatMap(({ address }) => address?.split("/")[1] ?? [])).size;
  for (const [job, { fromMs, toMs }] of waits(history, lives)) {
    const earlier = countBefore(runs, toMs) - countBefore(runs, fromMs);
    if (earlier <= PREFETCHED_JOBS) continue;
    const position = jobs.filter((other) =>
      classOf(other) === classOf(job) && other.sent.fromMs <= fromMs &&
      (other.runs.at(-1)?.toMs ?? Infinity) >= fromMs
    ).length;
    const bound = PREFETCHED_JOBS + position * 2 * partitions * totalWeight / WEIGHTS[classOf(job)];
    if (earlier <= bound) {
      continue;
    }
    const text = `${earlier} deliveries go before ${job.name}, which is at position ${position}`;
    yield { rule: "fairness", job, text };
  }
}

/** Returns the number of runs that start before a time. */
function countBefore(runs: readonly Run[], timeMs: number): number {
  let [low, high] = [0, runs.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (runs[middle].fromMs < timeMs) low = middle + 1;
    else high = middle;
  }
  return low;
}

export const progressChecks: readonly Check[] = [noIdleWorker, boundedWait];
