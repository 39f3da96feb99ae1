/** This module runs one job again. The library, the HTTP API and the command line share it. */

import { sentenceOf, toTrilogError, TrilogError } from "../../base/errors.ts";
import { sentence } from "../../base/text/sentence.ts";
import { hasEnded } from "../../protocol/mod.ts";
import { formatJobAddress, type JobAddress } from "../../protocol/jobs/job_address.ts";
import { findJobIdHolders } from "../jobs/job_ids.ts";
import { type JobTarget, targetOf } from "../jobs/job_status_reader.ts";
import type { JobReference } from "../jobs/job_types.ts";
import { sendInChunks } from "../queues/queue_batches.ts";
import { findJob } from "../search/find_job.ts";
import { allFoundJobs } from "../search/job_search.ts";
import { FILTER_NAMES } from "../search/search_options.ts";
import type { JobSearchFilter } from "../search/search_types.ts";
import type { SearchedJob } from "../search/source_reads.ts";
import { EarlierReruns } from "./earlier_reruns.ts";
import { isRerunWith, type NamedJob, rerunIdOf } from "./rerun_ids.ts";
import { rerunOf, tagOf } from "./rerun_message.ts";
import { describeForRerun, type GroupTopics, obstacleOf, type RerunAccess } from "./rerun_rules.ts";
import type { RerunOptions } from "./rerun_types.ts";
import { type RetirementReport, Retirements } from "./retirements.ts";

export interface Rerun extends JobAddress, RetirementReport {
  readonly id: string;
  readonly tag: string;
  /** Whether an earlier call with the same tag had added the job. */
  readonly duplicate: boolean;
}

export function isJobReference(jobs: JobReference | JobSearchFilter): jobs is JobReference {
  return typeof jobs !== "object" || jobs === null || "id" in jobs;
}

/** Separates a reference from the conditions that an application has passed in the same object. */
export function withoutConditions(given: JobReference): [JobReference, JobSearchFilter] {
  if (typeof given !== "object" || given === null) return [given, {}];
  const { address, state } = given as JobSearchFilter;
  // A job from a search has an address too, and a newer job may have its id.
  if (address) return [address, state === "dead" ? { state } : {}];
  const fields = (areConditions: boolean) =>
    Object.fromEntries(
      Object.entries(given).filter(([name]) => FILTER_NAMES.includes(name) === areConditions),
    );
  return [{ ...fields(false), id: given.id }, fields(true)];
}

/**
 * Rejects with `no_such_job` if the job is missing or does not meet the conditions, and with
 * `invalid_argument` if it cannot be run again.
 */
export async function rerunJob(
  client: RerunAccess,
  group: string,
  reference: JobReference,
  options: RerunOptions = {},
  conditions: JobSearchFilter = {},
): Promise<Rerun> {
  const tag = tagOf(options, () => client.newRequestId());
  const target = targetOf(reference);
  const { topics, hasSteps } = await describeForRerun(client, group);
  let job: SearchedJob | undefined;
  try {
    job = await findJob(client, group, target);
    await requireConditions(client, job, conditions);
    const isRepair = conditions.state === "dead" ||
      (hasSteps && (job.state === "dead" || job.state === "cancelled"));
    job = await jobToRepeat(client, job, tag, target.address === null, isRepair);
    requireNoObstacle(job, topics);
  } catch (thrown) {
    // An earlier call with this tag may have retired the job.
    const isRefusal = ["no_such_job", "invalid_argument"].includes(toTrilogError(thrown).code);
    if (!isRefusal || options.tag === undefined) throw thrown;
    const names = (job ? [job] : namesOf(group, target, topics)).filter(({ topic }) =>
      topics.has(topic)
    );
    return await storedRerunOf(client, names, tag) ?? Promise.reject(thrown);
  }
  return await addRerun(client, job, tag, options);
}

async function requireConditions(
  client: RerunAccess,
  job: SearchedJob,
  conditions: JobSearchFilter,
): Promise<void> {
  if (Object.values(conditions).every((condition) => condition === undefined)) return;
  const address = formatJobAddress(job);
  for await (const found of allFoundJobs(client, job.queue, { ...conditions, address })) {
    if (found.raftGroupId === job.raftGroupId) return;
  }
  const { state = job.state } = conditions;
  const reason = state === job.state
    ? "it does not meet the conditions of the filter that was given with it. Correct or omit them"
    : `it is ${job.state}, and not ${state}`;
  throw new TrilogError("no_such_job", `Cannot run job ${address} again: ${reason}`);
}

/**
 * An id stands for its newest rerun if that has died, so that the call retires it. A repair is
 * refused if a rerun has already taken the place of its job.
 */
async function jobToRepeat(
  client: RerunAccess,
  job: SearchedJob,
  tag: string,
  isNamedById: boolean,
  isRepair: boolean,
): Promise<SearchedJob> {
  if (!hasEnded(job.state) || (!isNamedById && !isRepair)) return job;
  const earlier = await EarlierReruns.ofJob(client, job);
  const later = earlier.after(job);
  const [newest] = later;
  const isResumed = later.some((rerun) => isRerunWith(tag, rerun)) &&
    await storedRerunOf(client, [job], tag) !== null;
  if (isResumed) return job;
  if (isNamedById && newest?.isDead) {
    const address = { ...newest, raftGroupId: null };
    const rerun = await findJob(client, job.queue, { address, id: null });
    if (rerun.state === "dead" && rerun.input === "kept") return rerun;
  }
  const [covering] = isRepair ? earlier.covering(job) : [];
  if (covering === undefined) return job;
  const reason = `it has been replaced by its rerun ${formatJobAddress(newest ?? covering)}. ` +
    "Retry or rerun that job instead";
  throw new TrilogError("no_such_job", `Cannot run job ${formatJobAddress(job)} again: ${reason}`);
}

function requireNoObstacle(job: SearchedJob, topics: GroupTopics): void {
  const obstacle = obstacleOf(job, topics);
  if (obstacle === null) return;
  const message = sentence`Cannot run job ${formatJobAddress(job)} again: ${obstacle.text}`;
  throw new TrilogError("invalid_argument", message);
}

/** Returns what a reference says about a job that is forgotten. With an id, its position is not used. */
function namesOf(queue: string, { address, id }: JobTarget, topics: GroupTopics): NamedJob[] {
  const name = { queue, id, isImitation: false };
  if (address !== null) return [{ ...address, ...name }];
  return [...topics].map((topic) => ({ topic, partition: 0, offset: 0, ...name }));
}

async function storedRerunOf(
  client: RerunAccess,
  jobs: readonly NamedJob[],
  tag: string,
): Promise<Rerun | null> {
  for (const job of jobs) {
    const id = rerunIdOf(job, tag);
    const [stored] = await findJobIdHolders(client, job.topic, id);
    if (stored) return { ...stored, id, tag, duplicate: true, retired: 0, stillDead: [] };
  }
  return null;
}

async function addRerun(
  client: RerunAccess,
  job: SearchedJob,
  tag: string,
  options: RerunOptions,
): Promise<Rerun> {
  const address = formatJobAddress(job);
  const rerun = rerunOf(job, tag, client.clock.wallMs());
  const { deliveries: [delivery], error } = await sendInChunks(client, job.topic, [rerun]);
  if (error !== null) throw withTagAdvice(error, tag, `run job ${address} again`);
  const retirements = new Retirements(client, job.queue, options);
  try {
    await retirements.addDelivered(job, delivery!);
    await retirements.flush();
  } catch (thrown) {
    throw withTagAdvice(toTrilogError(thrown), tag, `cancel job ${address} after adding its rerun`);
  }
  return { topic: job.topic, ...delivery!, id: rerun.id!, tag, ...retirements.report };
}

/** Names the tag, because the caller may not have chosen it. */
export function withTagAdvice(error: TrilogError, tag: string, action: string): TrilogError {
  const advice = `Repeat the call with the tag ${tag}, which prevents a job from being added ` +
    "twice";
  const message = sentence`Cannot ${action}: ${sentenceOf(error)}. ${advice}`;
  return new TrilogError(error.code, message, { cause: error, retryable: false });
}
