/** This module asks for the status and the results of jobs, and records the answers. */

import type { Driver, Target } from "./drivers/driver.ts";
import type { DriverName } from "./drivers/drivers.ts";
import { answerOf } from "./drivers/library.ts";
import type { JobCluster } from "./job_cluster.ts";
import { type Answer, type History, isPurged, type Job } from "./model/history.ts";

/** The drivers that can wait for a result. The first two can also read a status. */
export const LOOKUP_DRIVERS = ["library", "http", "cli"] as const;
/** An audit reads the status of the jobs that have ids, and of about this many others. */
const AUDITED_JOBS = 25;

export interface LookupContext {
  readonly cluster: JobCluster;
  readonly drivers: Readonly<Record<DriverName, Driver>>;
  readonly history: History;
}

export interface LookupOptions {
  readonly isById?: boolean;
  /** The time to wait for the result. Without it, the lookup returns the status. */
  readonly timeoutMs?: number;
}

/** Looks up a job that was stored. For null, it asks for an address or an id that no job has. */
export async function lookUp(
  { cluster, drivers, history }: LookupContext,
  driver: DriverName,
  job: Job | null,
  { isById = false, timeoutMs = 0 }: LookupOptions = {},
): Promise<void> {
  const target: Target = isById
    ? { id: job?.id ?? "unknown" }
    : { address: job?.address ?? `${cluster.names.topic}/0/${1e15 - 1}` };
  const fromMs = cluster.nowMs;
  const answer = await drivers[driver].lookUp!(target, timeoutMs)
    .catch((thrown): Answer => ({ state: "error", value: String(thrown) }));
  history.lookups.push({ job, driver, isById, timeoutMs, fromMs, toMs: cluster.nowMs, answer });
}

/** Returns the jobs that a caller can name. SQS keeps its deduplication ids for itself. */
export function knownJobs({ history }: LookupContext): { job: Job; hasId: boolean }[] {
  return [...history.jobs.values()]
    .filter(({ result, address }) => result === "stored" && address !== null)
    .map((job) => ({ job, hasId: job.id !== null && job.driver !== "sqs" }))
    // A new topic uses the addresses of the deleted one again.
    .filter(({ job, hasId }) => hasId || !isPurged(job));
}

/** Reads the list of results, and the status of unknown jobs and of some known ones. */
export async function auditResults(run: LookupContext): Promise<void> {
  const { cluster, history } = run;
  const known = knownJobs(run);
  const fromMs = cluster.nowMs;
  const { results } = await cluster.client.jobs(cluster.names.group).results({ limit: 1_000 });
  for (const result of results) {
    const job = known.find(({ job }) => job.address === result.address && !isPurged(job))?.job;
    if (job === undefined) continue;
    const request = { job, driver: "results()", isById: false, timeoutMs: 0 };
    history.lookups.push({ ...request, fromMs, toMs: cluster.nowMs, answer: answerOf(result) });
  }
  const stride = Math.ceil(known.length / AUDITED_JOBS);
  const sample = known.filter(({ hasId }, at) => hasId || at % stride === 0);
  await Promise.all([
    ...sample.map(({ job, hasId }, at) =>
      lookUp(run, LOOKUP_DRIVERS[at % 2], job, { isById: hasId })
    ),
    ...LOOKUP_DRIVERS.map((driver, at) =>
      lookUp(run, driver, null, { isById: at === history.audits.length % 3, timeoutMs: 1_000 })
    ),
  ]);
}
