/** This module tests a release of a queue's code against the unfinished jobs of a cluster. */

import { utf8 } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { counted } from "../../base/text/units.ts";
import { printable, visible } from "../../base/text/visible.ts";
import { parseJobAddress } from "../../protocol/jobs/job_address.ts";
import type { BaseQueue, JobDetails, QueueHandler } from "../mod.ts";
import type { StepClock } from "../workflows/step_order.ts";
import type { StoredRecord, UnfinishedJob } from "../workflows/unfinished_jobs.ts";
import { idempotencyKeyOf, restartKeyOf } from "../../protocol/jobs/idempotency_key.ts";
import { asError } from "../workers/job_errors.ts";
import { asDelivered } from "../../protocol/jobs/sent_origin.ts";
import type { LocalQueue } from "./local_queue.ts";
import { type Replay, replayRecord } from "./replay.ts";
import { type ReplayedJob, ReplayError, type ReplayReport } from "./replay_types.ts";

/** Code outside steps may query a database, so only this many handlers run at a time. */
const CONCURRENCY = 8;
const LISTED_JOBS = 5;

/**
 * Replays every unfinished job of a queue with a handler, as a worker of the queue's `version`
 * would. It writes nothing and runs no step, but the code outside steps does run. It needs the
 * permission to consume. It cannot notice that the meaning of a stored value has changed.
 *
 * Rejects with a {@link ReplayError} unless every job would continue. A dead job may throw. It warns
 * once about each stored step or wait that the handler waives and does not call.
 */
export async function replayJobs<Input, Output, Data, Result>(
  queue: BaseQueue<Input, Output, Data, Result>,
  handler: QueueHandler<NoInfer<Data>, NoInfer<Output>>,
): Promise<ReplayReport> {
  if (queue?.declared === undefined || typeof handler !== "function") {
    const reason = "the queue or the handler is missing. Call replayJobs(queue, handler)";
    throw new TrilogError("invalid_argument", `Cannot replay jobs: ${reason}`);
  }
  const { name, declared, surroundings: { clock, warn } } = queue;
  const replayer = new Replayer({ name, declared, handler } as LocalQueue, clock);
  const replays: Promise<ReplayedJob>[] = [];
  const dead = new Set<string>();
  for await (const page of queue.unfinished((line) => replayer.warnings.set(line, line))) {
    for (const { details } of page) if (details.state === "dead") dead.add(details.address);
    replays.push(...await replayer.startAll(page));
  }
  const jobs = await Promise.all(replays);
  const report = { jobs, warnings: [...replayer.warnings.values()] };
  for (const line of report.warnings) warn(line);
  const failed = jobs.filter(({ outcome, address }) =>
    outcome !== "continues" && !(outcome === "throws" && dead.has(address))
  );
  if (failed.length === 0) return report;
  const lines = failed.slice(0, LISTED_JOBS)
    .map(({ address, outcome, error }) =>
      `\n${address} (${outcome}): ${printable(error!.message)}`
    );
  const summary = `${failed.length} of ${
    counted(jobs.length, "unfinished job")
  } would not continue`;
  throw new ReplayError(`Cannot replay workflow ${name}: ${summary}${lines.join("")}`, report);
}

class Replayer {
  /** The warnings by their subjects, each for the first job that has shown it. */
  readonly warnings = new Map<string, string>();

  constructor(private readonly queue: LocalQueue, private readonly clock: StepClock) {}

  /** Resolves when each replay has ended, or only waits for the verdict that its job is held. */
  async startAll(jobs: readonly UnfinishedJob[]): Promise<Promise<ReplayedJob>[]> {
    const replays: Promise<ReplayedJob>[] = [];
    await Promise.all(Array.from({ length: CONCURRENCY }, async () => {
      while (replays.length < jobs.length) {
        const job = jobs[replays.length];
        await new Promise<void>((next) => replays.push(this.replay(job, next).finally(next)));
      }
    }));
    return replays;
  }

  private async replay(job: UnfinishedJob, onWaiting: () => void): Promise<ReplayedJob> {
    const { details, details: { address, id } } = job;
    const own = this.queue.declared.version;
    const known = { address, id, version: 0, nextCalls: [], uncalled: [] };
    try {
      const stored = await job.readRecord();
      const { entries, highestVersion } = stored;
      const version = known.version = stored.version ?? own;
      if (highestVersion > own) {
        return { ...known, outcome: "postponed", error: lowVersionError(highestVersion) };
      }
      const record = { ...this.recordOf(details, stored, version), clock: this.clock, onWaiting };
      const replay = await replayRecord(this.queue, record);
      const { outcome, error, called, waived } = replay;
      const used = new Set([...called, ...waived]);
      const uncalled = entries.filter(({ name }) => !used.has(name));
      const ended = new Set(
        entries.filter(({ hasEnded }) => hasEnded).map(({ name }) => name),
      );
      if (version === 0 && outcome === "continues") {
        this.adviseOnAdoption(address, replay, uncalled);
      }
      const skipped = entries.filter(({ name }) => waived.includes(name) && !called.includes(name));
      this.warnAboutWaivers(address, skipped);
      const nextCalls = called.filter((name) => !ended.has(name));
      return { ...known, outcome, error, nextCalls, uncalled: uncalled.map(({ name }) => name) };
    } catch (thrown) {
      return { ...known, outcome: "unreadable", error: asError(thrown) };
    }
  }

  private recordOf(details: JobDetails, record: StoredRecord, version: number) {
    const { address, timestampMs, key, value, headers, isMessageHidden } = details;
    if (timestampMs === null) throw missingInputError(isMessageHidden ?? false);
    const { name: group } = this.queue;
    const stored = { ...parseJobAddress(address), timestampMs, key, value, headers };
    const message = asDelivered(group, stored);
    const { restarts, state, steps, openWaits } = record;
    const idempotencyKey = restartKeyOf(idempotencyKeyOf(group, message), restarts);
    return {
      message: state === null ? message : { ...message, value: utf8(state) },
      steps,
      versioned: { version, restarts, idempotencyKey, openWaits },
    };
  }

  /** No replay can tell whether a waived step has decided the rest of its job, as a refund does. */
  private warnAboutWaivers(address: string, skipped: StoredRecord["entries"]): void {
    for (const { name, kind } of skipped) {
      const subject = `waived ${name}`;
      if (this.warnings.has(subject)) continue;
      this.warnings.set(
        subject,
        `Job ${address} has stored ${kind === "step" ? "step" : "wait"} ${visible(name)}, ` +
          "which this handler skips with job.waive. If the outcome of that call decided what the " +
          "job does next, keep the old code behind a check of job.version instead",
      );
    }
  }

  /** A job of version 0 is allowed what the same code is refused in every new job. */
  private adviseOnAdoption(
    address: string,
    { cursorsOutsideSteps: [cursor] }: Replay,
    uncalled: StoredRecord["entries"],
  ): void {
    const add = (subject: string, predicate: string) =>
      this.warnings.has(subject) || this.warnings.set(subject, `Job ${address} ${predicate}`);
    const refusal = "which is not allowed in new jobs";
    if (cursor !== undefined) {
      add(
        "cursor",
        `uses cursor ${visible(cursor)} outside steps, ${refusal}. Move its loop into one step`,
      );
    } else if (uncalled.length > 0) {
      const [{ name, kind }] = uncalled;
      const nesting = `. If the step is nested, ${refusal}, make the outer one a plain function`;
      const renaming = "If you have renamed it, keep the old name for this job, or the step will " +
        "run again";
      const isStep = kind === "step";
      add(
        "uncalled",
        "began without a version, and would continue without calling " +
          `${visible(name)}. ${renaming}${(isStep ? nesting : "")}`,
      );
    }
  }
}

function lowVersionError(needed: number): TrilogError {
  const reason = `version ${needed} of the workflow has already run it, and a job never returns ` +
    `to a lower version. Give this code a version higher than ${needed}`;
  return new TrilogError("invalid_argument", `Cannot replay the job: ${reason}`);
}

function missingInputError(isHidden: boolean): TrilogError {
  const action = "Cannot read the input of the job";
  const hidden = "that needs the permission to consume. Run the check as the user of your workers";
  const deleted = "its message has been deleted, so the job is lost and cannot be replayed. " +
    "Check the retention limits of the queue's topic, and add the job again if you need it";
  return isHidden
    ? new TrilogError("not_authorized", `${action}: ${hidden}`)
    : new TrilogError("offset_out_of_range", `${action}: ${deleted}`);
}
