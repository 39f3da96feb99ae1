/** This module formats jobs for `trilog job`. Control characters never reach the terminal. */

import { displayText, textOf } from "../../base/encoding/bytes.ts";
import { indentedJson, optionalJsonText, serializeJson } from "../../base/encoding/json_text.ts";
import { counted, formatDuration, roundedDuration } from "../../base/text/units.ts";
import { printable } from "../../base/text/visible.ts";
import { formatJobAddress } from "../../protocol/jobs/job_address.ts";
import type { JobAttempt, JobDetails } from "../../client/jobs/job_types.ts";
import { successorOf, supersededFields } from "../../client/jobs/superseded.ts";
import type { Obstacle, WireJobStatus, WireTimeline } from "../../protocol/mod.ts";
import { PARENT_HEADER } from "../../protocol/jobs/parent_link.ts";
import { right, tableLines } from "../../terminal/table.ts";
import { timestampText } from "../consume/message_printer.ts";
import { lifetimeFields } from "./job_lifetime.ts";
import { groupLabel } from "../../protocol/jobs/queue_terms.ts";

/** The maximum length of a job's value or error in the job table, in characters. */
const CELL_CHARACTERS = 60;

/**
 * Returns a job for `--json`. If its key, its value or any header value is not UTF-8, all of them
 * are encoded in base64 and `encoding` is set, as in `trilog consume`.
 */
export function jobObject(job: Pick<JobDetails, "key" | "value" | "headers">): object {
  const toObject = (text: (bytes: Uint8Array) => string) => ({
    ...job,
    key: job.key && text(job.key),
    value: job.value && text(job.value),
    headers: job.headers.map(({ key, value }) => ({ key, value: value && text(value) })),
  });
  try {
    return toObject(textOf);
  } catch (thrown) {
    if (!(thrown instanceof TypeError)) throw thrown;
    return { ...toObject((bytes) => bytes.toBase64()), encoding: "base64" };
  }
}

export function jobRow(job: JobDetails, nowMs: number): (string | number)[] {
  const { address, id, state, attempts, readyAtMs, diedAtMs, value, errors } = job;
  const atMs = diedAtMs ?? readyAtMs;
  const when = atMs === null
    ? "-"
    : isDueLater(state)
    ? `in ${roundedDuration(Math.max(0, atMs - nowMs))}`
    : `${roundedDuration(Math.max(0, nowMs - atMs))} ago`;
  const valueText = job.isMessageHidden ? "(hidden)" : valueCell(value);
  const problem = cell(job.obstacle?.reason ?? errors.at(-1)?.message);
  return [address, stateText(job), attempts, when, id ?? "-", valueText, problem];
}

export function stateText(
  { state, obstacle }: { readonly state: string; readonly obstacle?: Obstacle | null },
): string {
  return obstacle ? `${state} (${obstacle.kind})` : state;
}

export function jobTable(rows: readonly (string | number)[][], maxWidth: number): string[] {
  const columns = ["JOB", "STATE", right("ATTEMPTS"), right("WHEN"), "ID", "VALUE", "LAST ERROR"];
  return tableLines(columns, rows, maxWidth);
}

const isDueLater = (state: JobDetails["state"]) => state === "delayed" || state === "suspended";

/** Each stored step starts the count again, so a job with steps may list more errors than that. */
function attemptsText(
  { state, attempts }: { readonly state: string; readonly attempts: number },
  listedErrors: number,
  noun = "failed attempt",
): string {
  const text = counted(attempts, "attempt");
  const isLastUnfailed = state === "running" || state === "done";
  if (listedErrors <= Math.max(0, attempts - Number(isLastUnfailed))) return text;
  return `${text} since its last step, with ${counted(listedErrors, noun)} listed below`;
}

/** Returns the description of one job, with its value, its timeline and its failed attempts. */
export function jobLines(
  job: JobDetails,
  stored: Omit<WireTimeline, "next"> | null = null,
  timeline: readonly string[] = [],
): string[] {
  const { address, state, key, value, timestampMs, errors, obstacle } = job;
  const { parent = null, steps = [], lifetime = null } = stored ?? {};
  const fields: [string, string | null][] = [
    ["id", job.id],
    [
      "parent",
      parent && `${formatJobAddress(parent)} of ${groupLabel(parent.group, [parent.topic])}`,
    ],
    ...lifetime ? lifetimeFields(lifetime) : [],
    ["priority", job.priority],
    ["enqueued", timeText(timestampMs)],
    [isDueLater(state) ? "due" : "ready", timeText(job.readyAtMs)],
    ["died", timeText(job.diedAtMs)],
    ["progress", job.progress === null ? null : serializeJson(job.progress)],
    ["key", key && displayText(key)],
    ...job.headers.filter(({ key }) => parent === null || key !== PARENT_HEADER).map(
      ({ key, value }): [string, string] => {
        return ["header", `${key}: ${value === null ? "" : displayText(value)}`];
      },
    ),
  ];
  const copyText = job.isDeadLettered ? ", copied to the dead-letter topic" : "";
  const attempts = attemptsText(job, steps.length > 0 ? errors.length : 0, errorNounOf(lifetime));
  const noValue = job.isMessageHidden
    ? "the message is hidden, because reading it needs the consume permission"
    : timestampMs === null
    ? "the message has been deleted"
    : "the value is null";
  return [
    `job ${address} is ${stateText(job)}: ${attempts}${copyText}`,
    ...fields.flatMap(([name, text]) => text === null ? [] : printable(name.padEnd(10) + text)),
    ...obstacle ? ["", `${obstacle.kind}:`, ...indented(obstacle.reason)] : [],
    "",
    ...value === null ? [noValue] : ["value:", ...indented(displayText(value))],
    ...lifetime?.state ? ["", "state, since its last restart:", ...indented(lifetime.state)] : [],
    ...timeline,
    ...errorLines(errors, lifetime),
  ];
}

/** Returns the status of a job for `--json`, with the fields of the library's `JobStatus`. */
export function statusObject(job: WireJobStatus): object {
  const { id, state, attempts, error, enqueuedAtMs, readyAtMs, endedAtMs, runMs } = job;
  const [progress, result] = [job.progress, job.value].map(optionalJsonText);
  return {
    address: formatJobAddress(job),
    id,
    state,
    attempts,
    progress,
    ...job.children && { children: job.children },
    result,
    error,
    enqueuedAtMs,
    readyAtMs,
    endedAtMs,
    runMs,
    ...supersededFields(job),
  };
}

/** Returns the description of a finished job. */
export function resultLines(
  job: WireJobStatus,
  more: Readonly<Record<string, string | null>> = {},
  listedErrors = 0,
  lifetime: Lifetime = null,
): string[] {
  const { state, runMs, error } = job;
  const fields = Object.entries({
    id: job.id,
    ...more,
    successor: successorOf(job),
    enqueued: timeText(job.enqueuedAtMs),
    ended: timeText(job.endedAtMs),
    ran: runMs === null ? null : formatDuration(runMs),
  });
  const detail = job.successor === null
    ? attemptsText({ state, attempts: job.attempts }, listedErrors, errorNounOf(lifetime))
    : "a newer job has superseded it";
  const value = job.value === null ? undefined : JSON.parse(job.value);
  const text = typeof value === "string" ? value : indentedJson(job.value ?? "");
  return [
    `job ${formatJobAddress(job)} is ${state}: ${detail}`,
    ...fields.flatMap(([name, text]) => text === null ? [] : printable(name.padEnd(10) + text)),
    ...value === undefined ? [] : ["", "result:", ...indented(text)],
    ...error === null ? [] : attemptLines(error),
  ];
}

type Lifetime = WireTimeline["lifetime"];

/** The errors of a job with a version include its holds, which are no failed attempts. */
function mayHaveHolds(lifetime: Lifetime): boolean {
  return Boolean(lifetime?.version);
}

function errorNounOf(lifetime: Lifetime): string {
  return mayHaveHolds(lifetime) ? "error" : "failed attempt";
}

export function errorLines(errors: readonly JobAttempt[], lifetime: Lifetime): string[] {
  const verb = mayHaveHolds(lifetime) ? "ended" : "failed";
  return errors.flatMap((error) => attemptLines(error, verb));
}

function attemptLines(
  { attempt, atMs, worker, message, stack }: JobAttempt,
  verb = "failed",
): string[] {
  const title = `attempt ${attempt} ${verb} at ${timeText(atMs)}${worker && ` on ${worker}`}:`;
  // A JavaScript stack trace begins with the error message, which is then not printed separately.
  const texts = stack?.split("\n", 1)[0].endsWith(message) ? [stack] : [message, stack ?? ""];
  return ["", printable(title), ...texts.filter((text) => text !== "").flatMap(indented)];
}

export function indented(text: string): string[] {
  return text.trimEnd().split(/\r?\n/).map((line) => `  ${printable(line, "\t")}`);
}

export function valueCell(value: Uint8Array | null): string {
  return cell(value === null ? "" : displayText(value.subarray(0, 4 * CELL_CHARACTERS + 1)));
}

export function cell(text = ""): string {
  const characters = [...text.replace(/\s+/g, " ").trim()];
  const ellipsis = characters.length > CELL_CHARACTERS ? "…" : "";
  return characters.slice(0, CELL_CHARACTERS).join("") + ellipsis || "-";
}

/** Formats a time as RFC 3339, or as milliseconds since 1970 if it is outside the range of `Date`. */
function timeText(timeMs: number | null): string | null {
  return timeMs === null ? null : timestampText(timeMs);
}
