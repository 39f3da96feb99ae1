/**
 * This module replays one record with the classes of a worker. A worker stores its version before it
 * starts a step, so no step runs if that write never returns.
 */

import { TrilogError } from "../../base/errors.ts";
import { formatDuration } from "../../base/text/units.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { AttemptLog } from "../logs/attempt_log.ts";
import { JobSteps } from "../workflows/job_steps.ts";
import { StepError } from "../workflows/step_error.ts";
import type { StepCall, StepHost } from "../workflows/step_host.ts";
import { never } from "../workflows/step_requests.ts";
import { Job } from "../workers/job.ts";
import { asError, MismatchError } from "../workers/job_errors.ts";
import type { StepResponse } from "../../protocol/jobs/job_steps.ts";
import type { VersionedJob } from "../../protocol/jobs/job_versions.ts";
import { type LocalQueue, startHandler } from "./local_queue.ts";
import { OWN_CURSORS } from "./local_record.ts";
import type { ReplayedJob } from "./replay_types.ts";

export interface RecordToReplay extends Pick<StepHost, "clock" | "givenSteps"> {
  readonly message: Omit<ConstructorParameters<typeof Job>[0], "attempt" | "versioned">;
  /** The JSON text of the steps that have ended. */
  readonly steps: string;
  readonly versioned: Omit<VersionedJob, "needsVersion">;
  /** Is called if the replay begins to wait for the handler's remaining calls. */
  readonly onWaiting?: () => void;
}

type Verdict = Pick<ReplayedJob, "outcome" | "error">;
export type Replay = Verdict & JobSteps["usage"];

const CONTINUES: Verdict = { outcome: "continues", error: null };
const STALL_MS = 30_000;
const NO_LOGS = {
  logOf: () => new AttemptLog(systemClock, () => ({ add() {}, end() {} })),
  isStored: () => true,
};

export async function replayRecord(queue: LocalQueue, record: RecordToReplay): Promise<Replay> {
  const { name: group, declared: values } = queue;
  const { clock } = record;
  const versioned = { ...record.versioned, needsVersion: true };
  const context = { group, retries: Infinity, keepsResults: true, values };
  const delivered = { ...record.message, attempt: 1, versioned };
  const job = new Job(delivered, context, () => Promise.resolve(), () => {}, NO_LOGS);
  let decide!: (verdict: Verdict) => void;
  const decided = new Promise<Verdict>((resolve) => decide = resolve);
  job.onEnded = (outcome, cause) => decide(verdictOf(outcome, cause));
  job.vacateSlot = () => {
    record.onWaiting?.();
    return null;
  };
  const store = (call: StepCall): Promise<StepResponse> => {
    if (call.kind === "cursor" && OWN_CURSORS.includes(call.name)) {
      return Promise.resolve(echoOf(call));
    }
    // Other branches may have stored results yet to receive.
    void steps.endOfReplay().then(() => decide(CONTINUES));
    return never();
  };
  const host = { ...record, values, job, versioned, workerVersion: values.version, store };
  const steps: JobSteps = job.steps = new JobSteps(
    { ...host, warn() {}, prepareChild() {} },
    record.steps,
  );
  const timer = clock.after(STALL_MS, () => decide({ outcome: "throws", error: stallError() }));
  // A copy of the options has warnings of its own, so the replay suppresses none of a worker's.
  startHandler({ ...queue, declared: { ...values } }, job);
  const verdict = await decided;
  timer.cancel();
  job.markSuspended();
  return { ...verdict, ...steps.usage };
}

function echoOf({ value }: StepCall): StepResponse {
  return {
    status: "stored",
    value,
    attempt: 1,
    error: null,
    failure: null,
    isCancelling: false,
    largeValue: null,
  };
}

/** A handler that has compensated for a stored failure usually throws it again, which is no fault. */
function verdictOf(outcome: string, cause: unknown): Verdict {
  if (cause instanceof MismatchError) return { outcome: "held", error: cause };
  const hasFailed = (outcome === "retry" || outcome === "reject") && cause !== undefined;
  if (!hasFailed || cause instanceof StepError) return CONTINUES;
  return { outcome: "throws", error: asError(cause) };
}

function stallError(): TrilogError {
  const reason = `its handler has reached no new step within ${formatDuration(STALL_MS)}. Check ` +
    "what it awaits outside steps, such as a limiter that jobs share";
  return new TrilogError("deadline_exceeded", `Cannot check the job with replayJobs: ${reason}`);
}
