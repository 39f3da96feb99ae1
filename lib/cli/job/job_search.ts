/** This module implements `trilog job search`. Control characters never reach the terminal. */

import { TrilogError } from "../../base/errors.ts";
import { serializeJson } from "../../base/encoding/json_text.ts";
import { readTime } from "../../base/time/times.ts";
import { counted, parseDuration, roundedDuration } from "../../base/text/units.ts";
import { printable, withoutControls } from "../../base/text/visible.ts";
import { formatJobAddress } from "../../protocol/jobs/job_address.ts";
import { publicJobOf, resultJsonOf, searchJobs } from "../../client/search/job_search.ts";
import type { SearchedJob } from "../../client/search/source_reads.ts";
import { SEARCHED_STATES } from "../../protocol/topics/search.ts";
import type { JobSearchFilter, JobSearchOmission } from "../../client/search/search_types.ts";
import { MAX_FOUND_JOBS } from "../../protocol/mod.ts";
import type { Invocation } from "../../terminal/command.ts";
import { queueFlags } from "../../terminal/common_flags.ts";
import type { FlagValues } from "../../terminal/flags.ts";
import { right, tableLines } from "../../terminal/table.ts";
import { printError, printLines } from "../../terminal/terminal.ts";
import { withGroupClient } from "./group_client.ts";
import { cell, jobObject, stateText, valueCell } from "./job_view.ts";

export const conditionFlags = {
  address: { type: "string", help: "only the job with this address" },
  idPrefix: { type: "string", placeholder: "TEXT", help: "only jobs whose id begins like this" },
  key: { type: "string", help: "only jobs with this key" },
  state: { type: "choice", choices: SEARCHED_STATES, help: "only jobs in this state" },
  text: {
    type: "string",
    help: "only jobs with this text in their id, key, input, result or errors, ignoring case",
    insteadOf: "error",
  },
  since: { type: "string", placeholder: "TIME", help: "only jobs since a time, or a duration ago" },
  until: { type: "string", placeholder: "TIME", help: "only jobs until a time, or a duration ago" },
  endedSince: {
    type: "string",
    placeholder: "TIME",
    help: "only jobs that finished or died since a time, or a duration ago",
  },
  endedUntil: {
    type: "string",
    placeholder: "TIME",
    help: "only jobs that finished or died until a time, or a duration ago",
  },
} as const;

export const searchFlags = {
  ...conditionFlags,
  after: {
    type: "string",
    placeholder: "PAGE",
    help: "continue where an earlier search has ended",
  },
  limit: { type: "integer", min: 1, default: "100", help: "list at most this many jobs" },
  ...queueFlags,
} as const;

const COLUMNS = [
  "GROUP",
  "JOB",
  "STATE",
  right("ATTEMPTS"),
  right("WHEN"),
  "ID",
  "VALUE",
  "OUTCOME",
];
/** A warning about the groups without a history names this many. */
const NAMED_GROUPS = 3;

export function filterOf(flags: FlagValues<typeof conditionFlags>, nowMs: number): JobSearchFilter {
  const { address, idPrefix, key, state, text } = flags;
  const timeOf = (name: string, given: string | undefined) => {
    if (given === undefined) return undefined;
    const [time, agoMs] = [readTime(given), parseDuration(given)];
    if ("timeMs" in time) return time.timeMs;
    if (agoMs !== null) return nowMs - agoMs;
    const reason = `${time.fault}. A duration such as 24h is accepted too`;
    throw new TrilogError("usage", `Cannot use --${name}: ${reason}`);
  };
  return {
    address,
    idPrefix,
    key,
    state,
    text,
    since: timeOf("since", flags.since),
    until: timeOf("until", flags.until),
    endedSince: timeOf("ended-since", flags.endedSince),
    endedUntil: timeOf("ended-until", flags.endedUntil),
  };
}

export function findJobs(
  { flags, args: { group }, terminal, json }: Invocation<
    FlagValues<typeof searchFlags>,
    { readonly group: string | undefined }
  >,
): Promise<number> {
  return withGroupClient(flags, group, async (client) => {
    const filter = filterOf(flags, client.clock.wallMs());
    const rows = [];
    const omissions = [];
    let { after, limit: remaining } = flags;
    do {
      const options = { ...filter, after, limit: Math.min(remaining, MAX_FOUND_JOBS) };
      const page = await searchJobs(client, group ?? null, options);
      if (json) {
        await printLines(terminal, page.jobs.map(jsonLine));
      } else rows.push(...page.jobs.map((job) => foundRow(job, client.clock.wallMs())));
      omissions.push(...page.omissions);
      remaining -= page.jobs.length;
      after = page.next ?? undefined;
    } while (after !== undefined && remaining > 0);
    const width = terminal.stdoutIsTerminal ? terminal.columns() : Infinity;
    if (!json) await printLines(terminal, tableLines(COLUMNS, rows, width));
    await terminal.flush();
    for (const warning of warningsOf(omissions)) printError(terminal, `warning: ${warning}`);
    if (after !== undefined) printError(terminal, `more jobs may follow; add --after ${after}`);
    if (!omissions.some(({ kind }) => kind === "unavailable")) return 0;
    const reason = "some queues were unavailable, so jobs may be missing. Try again";
    throw new TrilogError("unavailable", `Cannot complete the search: ${reason}`);
  });
}

/** Returns a job with the fields of the library's `FoundJob`, and more. The input is only in `value`. */
export function jsonLine(job: SearchedJob): string {
  const { restarts, obstacle } = job;
  const ofSteps = { ...restarts > 0 && { restarts }, ...obstacle && { obstacle } };
  const found = { ...publicJobOf(job), data: undefined, result: resultJsonOf(job), ...ofSteps };
  return withoutControls(serializeJson(jobObject(found)));
}

export function foundRow(job: SearchedJob, nowMs: number): (string | number)[] {
  const { queue, state, count, attempts, timeMs, id, input, value, result, errors } = job;
  return [
    queue,
    formatJobAddress(job),
    count === 1 ? stateText(job) : `${state} (${counted(count, "job")})`,
    attempts,
    `${roundedDuration(Math.max(0, nowMs - timeMs))} ago`,
    id ?? "-",
    input === "kept" || input === "shortened" ? valueCell(value) : "(not kept)",
    cell((state === "done" ? result : job.obstacle?.reason ?? errors.at(-1)?.message) ?? ""),
  ];
}

/** A search of all groups would otherwise print a line for each that has no history. */
export function warningsOf(omissions: readonly JobSearchOmission[]): string[] {
  const groups = omissions.filter(({ kind }) => kind === "no_history").map(({ queue }) => queue);
  const isMany = groups.length > NAMED_GROUPS;
  const messages = omissions.filter(({ kind }) => !isMany || kind !== "no_history")
    .map(({ message }) => printable(message));
  const summary = `${groups.slice(0, NAMED_GROUPS).join(", ")} and ` +
    `${counted(groups.length - NAMED_GROUPS, "other group")} have no history of their older ` +
    "finished jobs, so those cannot be found.";
  return [...new Set(messages), ...isMany ? [summary] : []];
}
