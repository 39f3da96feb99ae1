/**
 * This module checks the rules that concern several jobs or workers at once: the order of keys,
 * limits, signals, ids, and the validation of delays.
 */

import {
  EFFECT_MS,
  type History,
  type Job,
  type Run,
  type Settings,
  type Violation,
} from "./history.ts";
import type { JobLife } from "./job_life.ts";
import { isSuspect } from "./job_states.ts";

export type Lives = ReadonlyMap<Job, JobLife>;
export type Check = (history: History, lives: Lives) => Iterable<Violation>;

/** The size limit of a message. */
export const MAX_JOB_BYTES = 1024 * 1024;

const TIMEOUT_GRACE_MS = 2_000;
/** How much the times from deliveries to their starts differ while no server is failing. */
const JITTER_MS = 50;

/** Returns the time until which a run certainly holds its job. */
function heldUntilMs(run: Run, lives: Lives): number {
  const cancels = run.job.actions.filter(({ kind, result }) =>
    kind === "cancel" && result !== "ignored"
  );
  // The report of an earlier run whose lease has expired may finish the job.
  const lateReports = run.job.runs.filter((earlier) =>
    earlier.fromMs < run.fromMs && earlier.outcome?.kind === "done"
  );
  return Math.min(
    run.toMs,
    lives.get(run.job)!.transitions.leaseEndMs(run),
    ...cancels.map(({ fromMs }) => fromMs),
    ...lateReports.map(({ toMs }) => toMs),
  );
}

/** Yields each run with the earlier runs that certainly hold their jobs when it starts. */
function* withRunning(runs: readonly Run[], lives: Lives): Generator<[Run, Run[]]> {
  let running: [Run, number][] = [];
  for (const run of runs) {
    running = running.filter(([, untilMs]) => untilMs > run.fromMs);
    const untilMs = heldUntilMs(run, lives);
    if (untilMs >= run.fromMs) yield [run, running.map(([other]) => other)];
    running.push([run, untilMs]);
  }
}

/** Groups the stored jobs that have a key by partition and key, in the order of their offsets. */
export function jobsByKey({ jobs }: History): Job[][] {
  const keyed = [...jobs.values()].filter(({ key, address, result }) =>
    key !== null && address !== null && result !== "duplicate"
  );
  const offsetOf = ({ address }: Job) => Number(address!.split("/")[2]);
  const groups = Map.groupBy(keyed, ({ key, address, actions }) => {
    const topicEndMs = actions.find(({ kind }) => kind === "purge")?.fromMs;
    return `${topicEndMs} ${address!.split("/")[1]} ${key}`;
  });
  return [...groups.values()].map((same) => same.sort((a, b) => offsetOf(a) - offsetOf(b)));
}

function* keyOrder(history: History, lives: Lives): Generator<Violation> {
  if (!history.settings.ordered) return;
  for (const jobs of jobsByKey(history)) {
    const runs = jobs.flatMap(({ runs }) => runs).sort((one, other) => one.fromMs - other.fromMs);
    for (const [{ job }, [other]] of withRunning(runs, lives)) {
      if (other === undefined || other.job === job) continue;
      yield { rule: "key order", job, text: `${job.name} starts while ${other.job.name} runs` };
    }
    let blocker = { name: "", endMs: -Infinity };
    for (const job of jobs) {
      if (job.runs.length > 0 && job.runs[0].fromMs < blocker.endMs) {
        yield { rule: "key order", job, text: `${job.name} overtakes ${blocker.name}` };
      }
      // A delayed job takes its place when it is due. `keyClaims` covers it from its first run on.
      const life = lives.get(job)!;
      if (job.delayMs > 0 || life.violation !== null) continue;
      if (life.firstEndMs > blocker.endMs) blocker = { name: job.name, endMs: life.firstEndMs };
    }
  }
}

/** Checks that no job starts while another with its key has started and is not finished or dead. */
function* keyClaims(history: History, lives: Lives): Generator<Violation> {
  if (!history.settings.ordered) return;
  for (const jobs of jobsByKey(history)) {
    const runs = jobs.flatMap(({ runs }) => runs);
    for (const holder of jobs) {
      const { claims, violation } = lives.get(holder)!;
      const intruder = violation === null &&
        runs.find(({ job, fromMs }) =>
          job !== holder && claims.some((claim) => claim.fromMs < fromMs && fromMs < claim.toMs)
        );
      if (!intruder) continue;
      const { job } = intruder;
      yield { rule: "key claim", job, text: `${job.name} takes the key of ${holder.name}` };
    }
  }
}

function* limits(history: History, lives: Lives): Generator<Violation> {
  const { runs } = history;
  for (const [run, running] of withRunning(runs, lives)) {
    const { job, worker } = run;
    const settings = history.settingsDuring(history.deliveredMs(run), run.fromMs);
    const limit = Math.max(...settings.map(({ concurrency }) => concurrency ?? Infinity));
    if (running.length >= limit) {
      const text = `${job.name} starts beside ${running.length} jobs, but the limit is ${limit}`;
      yield { rule: "concurrency", job, text };
    }
    const suspect = isSuspect(history, run) &&
      running.find((other) => other.worker === worker && isSuspect(history, other));
    if (suspect) {
      const text = `${worker.name} runs the suspects ${job.name} and ${suspect.job.name} at once`;
      yield { rule: "suspects", job, text };
    }
  }
}

/** Checks that no period holds more starts than the rate allows. */
function* rates(history: History): Generator<Violation> {
  const { runs } = history;
  for (const [at, first] of runs.entries()) {
    const { rate } = history.settingsDuring(first.fromMs, first.fromMs)[0];
    const last = rate === null ? undefined : runs[at + rate.limit];
    if (rate === null || last === undefined) continue;
    if (last.fromMs - first.fromMs > rate.periodMs - JITTER_MS) continue;
    const deliveredMs = history.deliveredMs(first);
    // A fault may hold a delivery back, and a new coordinator does not know the earlier starts.
    if (history.faultsDuring(deliveredMs, last.fromMs).length > 0) continue;
    const isSame = (other: Settings) => other.rate === rate;
    if (!history.settingsDuring(deliveredMs, last.fromMs).every(isSame)) continue;
    yield { rule: "rate", job: last.job, text: `${last.job.name} exceeds ${JSON.stringify(rate)}` };
  }
}

/** Checks that a handler is told to stop if, and only if, its job timed out or was cancelled. */
function* signals(history: History, lives: Lives): Generator<Violation> {
  for (const run of history.runs) {
    const { job, fromMs, toMs, abortedMs } = run;
    if (abortedMs !== null && abortedMs < heldUntilMs(run, lives)) {
      yield { rule: "signal", job, text: `${job.name} is aborted without a reason` };
    }
    if (run.isDoubtful || history.faultsDuring(fromMs, toMs).length > 0) continue;
    const settings = history.settingsDuring(history.deliveredMs(run), toMs);
    const cancel = job.actions.find(({ kind, result }) =>
      kind === "cancel" && result === "applied"
    );
    // Our own workers, which are the ones that prefetch, have a timer. The coordinator waits longer.
    const graceMs = run.worker.mayPrefetch ? 0 : TIMEOUT_GRACE_MS;
    const endMs = Math.min(
      fromMs + graceMs + Math.max(...settings.map(({ timeoutMs }) => timeoutMs || Infinity)),
      Math.max(fromMs, cancel?.toMs ?? Infinity),
    );
    const renewalMs = Math.max(...settings.map(({ leaseMs }) => leaseMs)) / 3;
    if ((abortedMs ?? toMs) > endMs + renewalMs + 2 * EFFECT_MS) {
      yield { rule: "signal", job, text: `${job.name} is not aborted at ${Math.round(endMs)}` };
    }
  }
}

function* ids(history: History): Generator<Violation> {
  const withId = [...history.jobs.values()].filter(({ id, result }) =>
    id !== null && result !== "refused"
  );
  for (const jobs of Map.groupBy(withId, ({ id }) => id).values()) {
    const [first, ...repeats] = jobs;
    if (first.result === "duplicate") {
      yield { rule: "id", job: first, text: `${first.name} is the first job with its id` };
    }
    const cancels = jobs.flatMap(({ actions }) => actions).filter(({ kind }) => kind === "cancel");
    const resetsMs = [...history.idResetsMs, ...cancels.map(({ toMs }) => toMs)];
    if (first.result !== "stored" || resetsMs.some((atMs) => atMs > first.sent.fromMs)) continue;
    for (const job of repeats) {
      const isDuplicate = job.result === "duplicate" && job.address === first.address;
      if (isDuplicate || (job.result === "unknown" && job.runs.length === 0)) continue;
      yield { rule: "id", job, text: `${job.name} is not a duplicate of ${first.address}` };
    }
  }
}

/** Checks that every entry point refuses the same delays and sizes. */
function* refusals({ jobs, pauses }: History): Generator<Violation> {
  const delays = [...pauses];
  for (const job of jobs.values()) {
    const { bytes, delayMs, driver, result } = job;
    const isRefused = result === "refused";
    if (result === "unknown" || result === "aborted") continue;
    if (bytes <= MAX_JOB_BYTES && delayMs > 0) {
      // Kafka's producers write the due time as an ordinary header, which nothing validates.
      if (driver !== "kafka") delays.push({ delayMs, driver, isRefused });
    } else if (isRefused !== bytes > MAX_JOB_BYTES) {
      yield { rule: "size", job, text: `${job.name} of ${bytes} bytes is ${result}` };
    }
  }
  for (const [delayMs, requests] of Map.groupBy(delays, ({ delayMs }) => delayMs)) {
    const { refused, accepted } = Object.groupBy(
      requests,
      ({ isRefused }) => isRefused ? "refused" : "accepted",
    );
    if (refused === undefined || (accepted === undefined && delayMs > 365 * 86_400_000)) continue;
    const text = `${refused[0].driver} refuses a delay of ${delayMs} ms, and ` +
      `${accepted?.[0].driver ?? "no driver"} accepts it`;
    yield { rule: "delay limit", text };
  }
}

function* idleExits({ workers }: History): Generator<Violation> {
  for (const { name, ending, idleMs, fromMs, toMs, runs } of workers) {
    const idleForMs = toMs - Math.max(fromMs, ...runs.map((run) => run.toMs));
    if (ending !== "exited" || idleForMs >= (idleMs ?? Infinity) - EFFECT_MS) continue;
    yield { rule: "idle", text: `${name} exits ${Math.round(idleForMs)} ms after its last job` };
  }
}

export const safetyChecks: readonly Check[] = [
  keyOrder,
  keyClaims,
  limits,
  rates,
  signals,
  ids,
  refusals,
  idleExits,
];
