/**
 * This module runs the user's command for jobs. The command's exit status decides whether the jobs
 * are finished, retried, released or rejected.
 */

import { awaitedLater } from "../../base/async/awaited_later.ts";
import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { labelOf } from "../../client/workers/job_label.ts";
import { concatBytes, displayText, utf8 } from "../../base/encoding/bytes.ts";
import { toTrilogError, type TrilogError } from "../../base/errors.ts";
import { errorReason } from "../../base/async/failures.ts";
import type { Job } from "../../client/workers/job.ts";
import type { ReportedError } from "../../client/workers/job_errors.ts";
import { MAX_RESULT_BYTES } from "../../protocol/jobs/job_results.ts";
import {
  COMMAND_OUTPUT,
  optionalResultOf,
  progressOf,
  type ResultFormat,
  resultOf,
  withoutProgress,
} from "./command_result.ts";
import type { JobOutcome, Verdict } from "./job_runner.ts";
import type { CommandLauncher, LaunchedCommand } from "./launcher.ts";
import type { StopSignal } from "./stop_signal.ts";

export interface JobHandlerOptions {
  readonly launcher: CommandLauncher;
  readonly command: readonly string[];
  /** The exit status with which the command rejects a job, or null if there is none. */
  readonly rejectStatus: number | null;
  /** Whether the command receives a batch of jobs, one per line. */
  readonly lines: boolean;
  /** If it is null, the output is stored as text where that is possible. */
  readonly resultFormat: ResultFormat | null;
  readonly stop: StopSignal;
  /** Reports a failed command to the user. */
  readonly reportFailure: (text: string) => void;
}

/** The exit status for a temporary failure (`EX_TEMPFAIL` in sysexits.h). */
const TEMPORARY_FAILURE = 75;
/** The delay before a job is retried after a temporary failure. */
const RELEASE_DELAY_MS = 1_000;

/**
 * The limit on the total size of a job's environment variables. Operating systems refuse to start a
 * command with a much larger environment, so without this limit one job could make every worker
 * fail.
 */
const MAX_VARIABLES_BYTES = 100_000;

/**
 * The number of bytes at the end of standard error that are stored with a failed attempt.
 * `ERROR_LINE_CHARACTERS` limits the last line, which is also added to the error message.
 */
const ERROR_OUTPUT_BYTES = 1_200;
const ERROR_LINE_CHARACTERS = 240;

const NEWLINE = utf8("\n");

const SPLIT_JOB_ERROR = "Cannot run the job in a batch: it contains a newline, so the command " +
  "would read it as two inputs. Add such inputs as JSON, or run the worker without --batch";

/** Runs the command once for `jobs`, after rejecting those that do not fit on a line of a batch. */
export async function runJobs(
  jobs: readonly Job[],
  handlerOptions: JobHandlerOptions,
): Promise<Verdict> {
  const { split = [], whole = [] } = Object.groupBy(
    jobs,
    ({ value }) => handlerOptions.lines && value?.includes(NEWLINE[0]) ? "split" : "whole",
  );
  const rejections = split.map((job) => {
    handlerOptions.reportFailure(`job ${labelOf(job)} is dead. ${SPLIT_JOB_ERROR}`);
    return awaitedLater(job.reject({ error: SPLIT_JOB_ERROR }));
  });
  if (whole.length === 0) return { outcome: "given up", confirmations: rejections };
  const { outcome, confirmations } = await runCommand(whole, handlerOptions);
  return { outcome, confirmations: [...rejections, ...confirmations], rejectedCount: split.length };
}

/** The exit status of the command applies to each of `jobs`. */
async function runCommand(
  jobs: readonly Job[],
  handlerOptions: JobHandlerOptions,
): Promise<Verdict> {
  const { rejectStatus, resultFormat, stop, reportFailure } = handlerOptions;
  const verdict = (outcome: JobOutcome, report: (job: Job) => Promise<void>) => ({
    outcome,
    confirmations: jobs.map(report),
  });
  const command = await start(jobs, handlerOptions);
  const abortReason = killOnAbort(jobs, command);
  const { status, signal, output } = await command.exited;
  const reason = abortReason();
  const [{ attempt }] = jobs;
  const otherJobsText = jobs.length > 1 ? ` and ${jobs.length - 1} more` : "";
  const subject = `job ${labelOf(jobs[0])}${otherJobsText}: attempt ${attempt}`;
  // A command may have succeeded just before it was killed. The success counts unless the command
  // had timed out, because `killOnAbort` has then already reported its jobs as failed.
  if (status === 0 && !isTimeout(reason)) {
    try {
      const warn = (text: string) => reportFailure(`${subject} ${text}`);
      const result = output &&
        (resultFormat === null
          ? optionalResultOf(output, "text", COMMAND_OUTPUT, warn)
          : resultOf(output, resultFormat, COMMAND_OUTPUT));
      return verdict("done", (job) => job.done({ result }));
    } catch (thrown) {
      const error = toTrilogError(thrown).message;
      reportFailure(`${subject} succeeded, but the job is dead. ${error}`);
      return verdict("given up", (job) => job.reject({ error }));
    }
  }
  if (reason !== null) {
    reportFailure(`${subject} was killed: ${errorReason(reason)}`);
    // Only the first outcome that is reported for a job takes effect. After a timeout, the failure
    // has already been reported, so `release` only waits until that failure is durable.
    return verdict("failed", (job) => job.release());
  }
  reportFailure(`${subject} ended with status ${status}`);
  const ending = signal === null ? `ended with status ${status}` : `was killed by ${signal}`;
  const error = errorOf(`The command ${ending}`, command);
  if (status === rejectStatus) return verdict("given up", (job) => job.reject({ error }));
  if (status === TEMPORARY_FAILURE) {
    return verdict("put back", (job) => job.release({ in: RELEASE_DELAY_MS }));
  }
  if (await stop.excusesFailure(status)) return verdict("put back", (job) => job.release());
  return verdict("failed", (job) => job.retry({ error }));
}

/** Starts the command. If that fails, the jobs are released, because they are not at fault. */
async function start(
  jobs: readonly Job[],
  { launcher, command, lines, resultFormat, reportFailure }: JobHandlerOptions,
): Promise<LaunchedCommand> {
  const values = jobs.map(({ value }) => value ?? new Uint8Array(0));
  const input = lines ? concatBytes(values.flatMap((value) => [value, NEWLINE])) : values[0];
  const isCaptured = !lines && resultFormat !== "none" && jobs[0].needsResult;
  let hasWarned = false;
  const awaitsErrorLines = jobs[0].isLogStored;
  const log = awaitsErrorLines ? loggerOf(jobs) : null;
  const onErrorLine = (line: string) => {
    const progress = progressOf(line);
    if (progress === undefined) log?.(line);
    try {
      if (progress !== undefined) jobs.forEach((job) => job.progress(progress));
    } catch (thrown) {
      if (!hasWarned) reportFailure(`warning: ${toTrilogError(thrown).message}`);
      hasWarned = true;
    }
  };
  try {
    const variables = lines ? {} : variablesOf(jobs[0]);
    const captureBytes = isCaptured ? MAX_RESULT_BYTES : undefined;
    return launcher.start({
      command,
      variables,
      input,
      captureBytes,
      onErrorLine,
      awaitsErrorLines,
    });
  } catch (thrown) {
    await Promise.all(jobs.map((job) => job.release()));
    throw thrown;
  }
}

/** The lines of a batch are stored once, because a batch may have thousands of jobs. */
function loggerOf([first, ...others]: readonly Job[]): (line: string) => void {
  return (line) => {
    first.log(line);
    for (const job of others.splice(0)) {
      job.log(`[This attempt ran in a batch, whose lines are in the log of ${first.address}.]`);
    }
  };
}

function isTimeout(reason: TrilogError | null): boolean {
  return reason?.code === "deadline_exceeded";
}

/**
 * Kills the command at the timeout, or when all its jobs were cancelled or have lost their leases.
 * One cancelled job must not interrupt the rest of its batch. The returned function tells why the
 * command was killed, if it was.
 */
function killOnAbort(jobs: readonly Job[], command: LaunchedCommand): () => TrilogError | null {
  let killReason: TrilogError | null = null;
  let abortedCount = 0;
  const onAbort = (reason: TrilogError) => {
    abortedCount += 1;
    if (killReason !== null || (!isTimeout(reason) && abortedCount < jobs.length)) return;
    killReason = reason;
    command.kill();
    if (!isTimeout(reason)) return;
    const error = errorOf(reason.message, command);
    for (const job of jobs) {
      job.retry({ error }).catch(ignoreBecause("the worker handles a failed report"));
    }
  };
  for (const { signal } of jobs) {
    if (signal.aborted) onAbort(signal.reason);
    else signal.addEventListener("abort", () => onAbort(signal.reason));
  }
  return () => killReason;
}

/**
 * Describes a failed attempt. The message ends with the last line of standard error, so that a
 * search for errors finds it. The field `stack` holds the end of standard error instead of a stack
 * trace.
 */
function errorOf(summary: string, command: LaunchedCommand): ReportedError {
  const output = displayText(
    utf8(withoutProgress(command.errorOutput()).trimEnd()).subarray(-ERROR_OUTPUT_BYTES),
  );
  if (output === "") return { message: summary, stack: null };
  const lastLine = output.split(/[\r\n]/).at(-1)!.trim().slice(0, ERROR_LINE_CHARACTERS);
  return { message: `${summary}: ${lastLine}`, stack: output };
}

/** Returns the environment variables that describe a job to the command. */
function variablesOf(job: Job): Record<string, string> {
  const headers = job.headers.map(({ key, value }): [string, string] => [
    `TRILOG_HEADER_${key.toUpperCase().replace(/[^A-Z0-9]/g, "_")}`,
    value === null ? "" : displayText(value),
  ]);
  const variables: [string, string][] = [
    ["TRILOG_TOPIC", job.topic],
    ["TRILOG_PARTITION", String(job.partition)],
    ["TRILOG_OFFSET", String(job.offset)],
    ["TRILOG_JOB", job.address],
    ["TRILOG_JOB_ID", job.id ?? ""],
    ["TRILOG_ATTEMPT", String(job.attempt)],
    ["TRILOG_LAST_ATTEMPT", job.isLastAttempt ? "1" : "0"],
    ["TRILOG_IDEMPOTENCY_KEY", job.idempotencyKey],
    ["TRILOG_TIMESTAMP", new Date(job.timestampMs).toJSON() ?? ""],
    ["TRILOG_KEY", job.key === null ? "" : displayText(job.key)],
    ...headers,
  ];
  let remainingBytes = MAX_VARIABLES_BYTES;
  return Object.fromEntries(variables.filter(([name, value]) => {
    const bytes = utf8(name + value).length;
    // An environment variable cannot contain a zero byte.
    if (bytes > remainingBytes || value.includes("\0")) return false;
    remainingBytes -= bytes;
    return true;
  }));
}
