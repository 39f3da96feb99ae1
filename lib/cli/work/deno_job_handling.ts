/**
 * This module runs the user's command for jobs. The command's exit status decides whether the jobs
 * are finished, retried, released or rejected.
 */

import { concatBytes, displayText, utf8 } from "../../base/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Job } from "../../queue/client/job.ts";

export interface JobHandlerOptions {
  readonly command: readonly string[];
  /** The exit status with which the command rejects a job, or null if there is none. */
  readonly rejectStatus: number | null;
  /** Whether the command receives a batch of jobs, one per line. */
  readonly lines: boolean;
  /** Reports a failed command to the user. */
  readonly reportFailure: (text: string) => void;
}

/**
 * The outcome of a job, for the summary. "put back" means that the job was released after a
 * temporary failure, and "given up" means that it was rejected. These strings are also keys of the
 * JSON output.
 */
export type JobOutcome = "done" | "failed" | "put back" | "given up";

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

/** The minimum exit status of a command that was killed by a signal, as in shells. */
const MIN_SIGNAL_STATUS = 128;

const NEWLINE = utf8("\n");

/** Runs the command once for all of `jobs`. Its exit status applies to each of them. */
export async function runJobs(
  jobs: readonly Job[],
  handlerOptions: JobHandlerOptions,
): Promise<JobOutcome> {
  const { command, rejectStatus, lines, reportFailure } = handlerOptions;
  const values = jobs.map(({ value }) => value ?? new Uint8Array(0));
  const input = lines ? concatBytes(values.flatMap((value) => [value, NEWLINE])) : values[0];
  let status: number;
  try {
    status = await runToEnd(start(command, lines ? {} : variablesOf(jobs[0])), input);
  } catch (thrown) {
    await Promise.all(jobs.map((job) => job.release()));
    throw thrown;
  }
  if (status === 0) {
    await Promise.all(jobs.map((job) => job.done()));
    return "done";
  }
  const [{ topic, partition, offset, attempt }] = jobs;
  const otherJobsText = jobs.length > 1 ? ` and ${jobs.length - 1} more` : "";
  reportFailure(
    `${topic}/${partition} offset ${offset}${otherJobsText}: attempt ${attempt} ended with status ${status}`,
  );
  if (status === rejectStatus) {
    await Promise.all(jobs.map((job) => job.reject()));
    return "given up";
  }
  if (status === TEMPORARY_FAILURE) {
    await Promise.all(jobs.map((job) => job.release({ in: RELEASE_DELAY_MS })));
    return "put back";
  }
  await Promise.all(jobs.map((job) => job.retry()));
  return "failed";
}

/**
 * Starts the command. It inherits stdout and stderr, and is detached so that Ctrl-C does not reach
 * it. Throws `invalid_argument`.
 */
function start([program, ...args]: readonly string[], env: Record<string, string>) {
  const streams = { stdin: "piped", stdout: "inherit", stderr: "inherit" } as const;
  try {
    return new Deno.Command(program, { args, env, ...streams, detached: true }).spawn();
  } catch (thrown) {
    const message = thrown instanceof Error ? thrown.message : String(thrown);
    const reason = thrown instanceof Deno.errors.NotFound ? "there is no such program" : message;
    throw new TrilogError("invalid_argument", `Cannot start ${program}: ${reason}`);
  }
}

/** Writes `input` to the command and returns its exit status. */
async function runToEnd({ stdin, status }: Deno.ChildProcess, input: Uint8Array): Promise<number> {
  const writer = stdin.getWriter();
  // A command need not read its input.
  await writer.write(input).catch(() => {});
  await writer.close().catch(() => {});
  const { code, signal } = await status;
  return signal === null ? code : Math.max(code, MIN_SIGNAL_STATUS);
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
    ["TRILOG_ATTEMPT", String(job.attempt)],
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
