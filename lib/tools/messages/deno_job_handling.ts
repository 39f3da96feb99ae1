/** Runs the user's command for jobs, and says what its exit status means for them. */

import { concatBytes, displayText, utf8 } from "../../base/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Job } from "../../queue/client/job.ts";

export interface Handling {
  readonly command: readonly string[];
  /** Exit status by which a command gives its job up; null: none does. */
  readonly rejectStatus: number | null;
  /** A command gets lines, each a job, however many there are. */
  readonly lines: boolean;
  /** Tells the person of a command that has failed. */
  readonly remark: (text: string) => void;
}

/** What became of jobs, for the summary. */
export type Fate = "done" | "failed" | "put back" | "given up";

/** The status by which programs say that the failure will pass (`EX_TEMPFAIL` of sysexits.h). */
const PASSING_FAILURE = 75;
/** Pause after which a job that was put back is tried again. */
const PUT_BACK_MS = 1_000;

/** Systems start no command whose variables are much larger: such a job would end every worker. */
const VARIABLES_BYTES = 100_000;

/** Exit status of a command that a signal has ended, as shells say it. */
const SIGNALLED = 128;

const NEWLINE = utf8("\n");

/** One command for all of these jobs; they share its end. */
export async function handle(jobs: readonly Job[], handling: Handling): Promise<Fate> {
  const { command, rejectStatus, lines, remark } = handling;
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
  const more = jobs.length > 1 ? ` and ${jobs.length - 1} more` : "";
  remark(
    `${topic}/${partition} offset ${offset}${more}: attempt ${attempt} ended with status ${status}`,
  );
  if (status === rejectStatus) {
    await Promise.all(jobs.map((job) => job.reject()));
    return "given up";
  }
  if (status === PASSING_FAILURE) {
    await Promise.all(jobs.map((job) => job.release({ in: PUT_BACK_MS })));
    return "put back";
  }
  await Promise.all(jobs.map((job) => job.retry()));
  return "failed";
}

/** Its output is this process's own, and Ctrl-C does not reach it. Throws `invalid_argument`. */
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

/** Resolves with the exit status. */
async function runToEnd({ stdin, status }: Deno.ChildProcess, input: Uint8Array): Promise<number> {
  const writer = stdin.getWriter();
  // A command need not read its input.
  await writer.write(input).catch(() => {});
  await writer.close().catch(() => {});
  const { code, signal } = await status;
  return signal === null ? code : Math.max(code, SIGNALLED);
}

/** What a command can know of its job. */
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
  let left = VARIABLES_BYTES;
  return Object.fromEntries(variables.filter(([name, value]) => {
    const bytes = utf8(name + value).length;
    // No variable can hold a zero byte.
    if (bytes > left || value.includes("\0")) return false;
    left -= bytes;
    return true;
  }));
}
