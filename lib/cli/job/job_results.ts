/** This module implements `trilog job wait` and `trilog job results`, and shows a finished job. */

import { utf8 } from "../../base/encoding/bytes.ts";
import type { Clock } from "../../base/time/clock.ts";
import { compactJson, optionalJsonText, serializeJson } from "../../base/encoding/json_text.ts";
import { counted, formatDuration, roundedDuration } from "../../base/text/units.ts";
import { printable } from "../../base/text/visible.ts";
import { formatJobAddress } from "../../protocol/jobs/job_address.ts";
import { successorOf, supersededFields } from "../../client/jobs/superseded.ts";
import { resultTextOf } from "../../client/jobs/job_handle.ts";
import type { JobStatusReader, StatusResponse } from "../../client/jobs/job_status_reader.ts";
import {
  hasEnded,
  type ListedResult,
  MAX_LISTED_JOBS,
  RESULT_OUTCOMES,
  type WireJobStatus,
} from "../../protocol/mod.ts";
import type { Invocation, RequiredArgs } from "../../terminal/command.ts";
import { queueFlags } from "../../terminal/common_flags.ts";
import type { FlagValues } from "../../terminal/flags.ts";
import { right, tableLines } from "../../terminal/table.ts";
import { printError, printLines, type Terminal } from "../../terminal/terminal.ts";
import { reportOutages } from "../shared/queue_client.ts";
import { withGroupClient } from "./group_client.ts";
import { idFlag, type JobArgs, referenceOf } from "./job_arguments.ts";
import { cell, statusObject } from "./job_view.ts";
import { lookUpQueueKind } from "../../client/queues/queue_lookup.ts";
import { argumentWord } from "../../base/text/shell_words.ts";

export const waitFlags = {
  ...idFlag,
  timeout: { type: "duration", help: "fail if the job has not ended after this time" },
  progress: {
    type: "boolean",
    help: "print each change of the state or progress to standard error",
  },
  ...queueFlags,
} as const;

export const resultsFlags = {
  state: { type: "choice", choices: RESULT_OUTCOMES, help: "only results with this outcome" },
  after: { type: "string", placeholder: "PAGE", help: "continue where an earlier list has ended" },
  limit: { type: "integer", min: 1, default: "100", help: "list at most this many results" },
  ...queueFlags,
} as const;

export function waitForJob(
  { flags, args, terminal, json }: Invocation<FlagValues<typeof waitFlags>, JobArgs>,
): Promise<number> {
  const reference = referenceOf("wait", args, flags.id);
  const { timeout: timeoutMs = Infinity } = flags;
  return withGroupClient(flags, args.group, async (client) => {
    const reader = client.jobs(args.group).statusReader(reference);
    const outageReportTimer = reportOutages(client, terminal);
    const response = await (flags.progress
      ? followJob(client.clock, reader, timeoutMs, terminal)
      : reader.awaitEnd("result", { timeoutMs })).finally(() =>
        outageReportTimer.cancel()
      );
    if (json) await terminal.print(serializeJson(statusObject(response.job)));
    await terminal.flush();
    const advice = `Run trilog group set ${argumentWord(args.group)} --keep-results 1h`;
    const text = resultTextOf(args.group, response, timeoutMs, advice);
    if (!json && text !== null) await printValue(terminal, text);
    return 0;
  });
}

async function followJob(
  clock: Clock,
  reader: JobStatusReader,
  timeoutMs: number,
  terminal: Terminal,
): Promise<StatusResponse> {
  const endMs = clock.monotonicMs() + timeoutMs;
  let { job, keepsResults } = await reader.awaitStatus({ timeoutMs });
  const report = ({ state, progress, children }: WireJobStatus) => {
    const counts = children &&
      `${children.done} of ${children.total} children done, ${children.dead} dead`;
    printError(terminal, [state, progress, counts].filter((part) => part !== null).join(": "));
  };
  report(job);
  if (!keepsResults || hasEnded(job.state)) return { job, keepsResults };
  for await (job of reader.changesAfter(job, { timeoutMs }, endMs)) report(job);
  return { job, keepsResults };
}

/** Prints a text as it is, so that a script gets what the worker's command printed. */
async function printValue(terminal: Terminal, json: string): Promise<void> {
  const value = JSON.parse(json);
  const text = typeof value === "string" ? value : `${compactJson(json)}\n`;
  if (!terminal.stdoutIsTerminal) return await terminal.write(utf8(text));
  await printLines(
    terminal,
    text.replace(/\r?\n$/, "").split(/\r?\n/).map((line) => printable(line, "\t")),
  );
}

export function listResults(
  { flags, args: { group }, terminal, json }: Invocation<
    FlagValues<typeof resultsFlags>,
    RequiredArgs<"group">
  >,
): Promise<number> {
  return withGroupClient(flags, group, async (client) => {
    const rows = [];
    let { after, limit: remaining } = flags;
    do {
      const limit = Math.min(remaining, MAX_LISTED_JOBS);
      const { results, next } = await client.jobs(group).listedResults({
        state: flags.state,
        after,
        limit,
      });
      if (json) {
        await printLines(
          terminal,
          results.map((result) => serializeJson(resultObject(result))),
        );
      } else rows.push(...results.map((result) => resultRow(result, client.clock.wallMs())));
      remaining -= results.length;
      after = next ?? undefined;
    } while (after !== undefined && remaining > 0);
    const columns = [
      "JOB",
      "STATE",
      right("ATTEMPTS"),
      right("WHEN"),
      right("RAN"),
      "ID",
      "RESULT",
    ];
    const width = terminal.stdoutIsTerminal ? terminal.columns() : Infinity;
    if (!json) await printLines(terminal, tableLines(columns, rows, width));
    await terminal.flush();
    if (after !== undefined) printError(terminal, `more results follow; add --after ${after}`);
    if (
      remaining === flags.limit &&
      (await client.jobs(group).describe()).settings.keepResultsMs === 0
    ) {
      const kind = await lookUpQueueKind(client, group) ?? "group";
      printError(
        terminal,
        `the ${kind} keeps no results (trilog group set ${argumentWord(group)} --keep-results 1h)`,
      );
    }
    return 0;
  });
}

function resultObject(result: ListedResult): object {
  const { id, outcome: state, count, attempts, value, error, enqueuedAtMs, endedAtMs, runMs } =
    result;
  return {
    address: formatJobAddress(result),
    id,
    state,
    count,
    attempts,
    result: optionalJsonText(value),
    error,
    enqueuedAtMs,
    endedAtMs,
    runMs,
    ...supersededFields(result),
  };
}

function resultRow(result: ListedResult, nowMs: number): (string | number)[] {
  const { id, outcome, count, attempts, value, error, endedAtMs, runMs } = result;
  const successor = successorOf(result);
  return [
    formatJobAddress(result),
    count === 1 ? outcome : `${outcome} (${counted(count, "job")})`,
    attempts,
    `${roundedDuration(Math.max(0, nowMs - endedAtMs))} ago`,
    runMs === null ? "-" : formatDuration(runMs),
    id ?? "-",
    successor === null ? cell(value ?? error?.message) : `superseded by ${successor}`,
  ];
}
