/** This module implements the subcommands of `trilog job`, which inspect, retry and cancel jobs. */

import { optionalJsonText, serializeJson } from "../../base/encoding/json_text.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { counted } from "../../base/text/units.ts";
import { visible } from "../../base/text/visible.ts";
import type { Client } from "../../client/client.ts";
import { UNSCANNED_REASON } from "../../client/jobs/key_selection.ts";
import { formatJobAddress } from "../../protocol/jobs/job_address.ts";
import { CLEANED_UP_REASON } from "../../client/jobs/cleaned_up_jobs.ts";
import {
  type JobAction,
  type JobChangeResult,
  uncountedError,
} from "../../client/jobs/job_changes.ts";
import { targetOf } from "../../client/jobs/job_status_reader.ts";
import { warningsInQueueTerms } from "../../client/queues/queue_lookup.ts";
import { readJobHistory } from "../../client/search/job_history.ts";
import { readStepValue, readTimeline } from "../../client/workflows/job_signals.ts";
import type {
  JobCancelOptions,
  JobDetails,
  JobFilter,
  JobReference,
  JobRetryFilter,
  JobRetryOptions,
} from "../../client/jobs/job_types.ts";
import {
  JOB_STATES,
  MAX_LISTED_JOBS,
  RESULT_OUTCOMES,
  type WireJobStatus,
} from "../../protocol/mod.ts";
import type { Invocation, RequiredArgs } from "../../terminal/command.ts";
import { queueFlags } from "../../terminal/common_flags.ts";
import type { FlagValues } from "../../terminal/flags.ts";
import { printError, printLines, printResult } from "../../terminal/terminal.ts";
import { withGroupClient } from "./group_client.ts";
import {
  idFlag,
  type JobArgs,
  referenceOf,
  skipReportedFlag,
  usageError,
} from "./job_arguments.ts";
import { historyLines, historyObject } from "./job_history.ts";
import { timelineLines, timelineObject } from "./job_timeline.ts";
import { jobLines, jobObject, jobRow, jobTable, resultLines, statusObject } from "./job_view.ts";
import { conditionFlags, filterOf as searchFilterOf } from "./job_search.ts";
import { argumentWord } from "../../base/text/shell_words.ts";
import { sentence, type Text } from "../../base/text/sentence.ts";
import { keepingPhrases } from "../../client/jobs/warnings.ts";
import { groupNoun } from "../../protocol/nouns.ts";

const filterFlags = {
  state: { type: "choice", choices: JOB_STATES, help: "only jobs in this state" },
  topic: { type: "name", help: "only jobs of this topic", completion: "topic" },
  error: {
    type: "string",
    help: "only jobs with an error whose name or message contains this text, ignoring case",
  },
  stack: {
    type: "string",
    help: "only jobs with a stack trace that contains this text, ignoring case",
  },
  key: { type: "string", help: "only jobs with this key" },
} as const;

export const listFlags = {
  ...filterFlags,
  after: { type: "string", placeholder: "ADDRESS", help: "start after the job with this address" },
  limit: { type: "integer", min: 1, default: "100", help: "list at most this many jobs" },
  ...queueFlags,
} as const;

export const showFlags = {
  ...idFlag,
  step: {
    type: "string",
    placeholder: "NAME",
    help: "print only the whole value of this step, as JSON",
  },
  ...queueFlags,
} as const;
const changeFlags = {
  ...idFlag,
  ...filterFlags,
  includeMissingErrors: {
    type: "boolean",
    help: "with --error, also select the failed jobs whose errors are not all stored",
  },
  ...queueFlags,
} as const;

const timeFlags = {
  since: { ...conditionFlags.since, help: "only jobs added since a time, or a duration ago" },
  until: { ...conditionFlags.until, help: "only jobs added until a time, or a duration ago" },
  endedSince: {
    ...conditionFlags.endedSince,
    help: "only jobs that died since a time, or a duration ago",
  },
  endedUntil: {
    ...conditionFlags.endedUntil,
    help: "only jobs that died until a time, or a duration ago",
  },
} as const;

export const retryFlags = {
  ...idFlag,
  ...filterFlags,
  ...timeFlags,
  ...skipReportedFlag,
  ...changeFlags,
} as const;

const idOutcomeFlags = {
  freeId: { type: "boolean", help: "let new jobs use the ids, which is the default" },
  keepId: { type: "boolean", help: "keep the ids in use, so that duplicates are still dropped" },
  freeFinishedId: { type: "boolean", help: "with --id, free it even if the job is finished" },
} as const;

export const cancelFlags = {
  ...idFlag,
  ...filterFlags,
  ...idOutcomeFlags,
  force: {
    type: "boolean",
    help: "end the jobs and their children at once, without waiting for their handlers",
  },
  ...changeFlags,
} as const;

type ChangeInvocation = Invocation<FlagValues<typeof changeFlags>, JobArgs>;
type TimeFlags = FlagValues<typeof timeFlags>;

function filterOf({ state, topic, error, stack, key }: FlagValues<typeof filterFlags>): JobFilter {
  return { state, topic, error, stack, ...key !== undefined && { key } };
}

export function listJobs(
  { flags, args: { group }, terminal, json }: Invocation<
    FlagValues<typeof listFlags>,
    RequiredArgs<"group">
  >,
): Promise<number> {
  const filter = filterOf(flags);
  const received: Text[] = [];
  const onWarning = keepingPhrases((warning) => received.push(warning));
  return withGroupClient(flags, group, async (client) => {
    const rows = [];
    let { after, limit: remaining } = flags;
    let isIncomplete = false;
    do {
      const limit = Math.min(remaining, MAX_LISTED_JOBS);
      const options = { ...filter, after, limit, onWarning };
      const page = await client.jobs(group).reading(optionalJsonText).listPage(options);
      const { jobs, next } = page;
      isIncomplete ||= page.isIncomplete;
      if (json) await printLines(terminal, jobs.map((job) => serializeJson(jobObject(job))));
      else rows.push(...jobs.map((job) => jobRow(job, client.clock.wallMs())));
      for (const warning of await warningsInQueueTerms(client, group, received.splice(0))) {
        printError(terminal, `warning: ${warning}`);
      }
      remaining -= jobs.length;
      after = next ?? undefined;
    } while (after !== undefined && remaining > 0);
    const width = terminal.stdoutIsTerminal ? terminal.columns() : Infinity;
    if (!json) await printLines(terminal, jobTable(rows, width));
    await terminal.flush();
    if (after !== undefined) printError(terminal, `more jobs follow; add --after ${after}`);
    if (!isIncomplete) return 0;
    throw new TrilogError("unavailable", sentence`Cannot list all jobs: ${UNSCANNED_REASON}`);
  });
}

export function showJob(
  { flags, args: { group, address }, ...output }: Invocation<FlagValues<typeof showFlags>, JobArgs>,
): Promise<number> {
  const reference = referenceOf("show", { group, address }, flags.id);
  return withGroupClient(flags, group, async (client) => {
    if (flags.step !== undefined) {
      const { job } = await client.jobs(group).statusReader(reference).read();
      const value = optionalJsonText(await readStepValue(client, group, job, flags.step));
      await printLines(output.terminal, [serializeJson(value)]);
      return 0;
    }
    const job = await client.jobs(group).reading(optionalJsonText).get(reference);
    if (job !== null) await printJob(client, group, job, output);
    else await printFinishedJob(client, group, reference, output);
    return 0;
  });
}

/** A user who may only inspect the group cannot read its history, and still gets the stored result. */
async function printFinishedJob(
  client: Client,
  group: string,
  reference: JobReference,
  output: Pick<Invocation, "terminal" | "json">,
): Promise<void> {
  let failure: unknown = noSuchJob("show", group, reference);
  const { settings } = await client.jobs(group).describe();
  const history = settings.history &&
    await readJobHistory(client, group, targetOf(reference)).catch((thrown) => {
      failure = thrown;
    });
  if (history) {
    const width = output.terminal.stdoutIsTerminal ? output.terminal.columns() : Infinity;
    return await printResult(output, historyObject(history), historyLines(history, width));
  }
  const status = await statusOf(client, group, reference);
  if (status?.state === "unscanned") {
    const state = "It waits behind a backlog or an open transaction";
    const reason = sentence`${groupNoun(group)} has not read it yet. ${state}`;
    const message = sentence`Cannot show job ${formatJobAddress(status)}: ${reason}`;
    throw new TrilogError("no_such_job", message);
  }
  if (status === null || !RESULT_OUTCOMES.some((outcome) => outcome === status.state)) {
    throw failure;
  }
  if (settings.history) {
    printError(
      output.terminal,
      `warning: only the result is shown. ${toTrilogError(failure).message}`,
    );
  }
  await printResult(output, statusObject(status), resultLines(status));
}

async function printJob(
  client: Client,
  group: string,
  job: JobDetails,
  output: Pick<Invocation, "terminal" | "json">,
): Promise<void> {
  const { settings } = await client.jobs(group).describe();
  const status = settings.steps ? await statusOf(client, group, job.address) : null;
  if (status === null) return await printResult(output, jobObject(job), jobLines(job));
  const timeline = await readTimeline(client, group, status);
  const width = output.terminal.stdoutIsTerminal ? output.terminal.columns() : Infinity;
  const drawn = timelineLines(job, timeline, client.clock.wallMs(), width);
  const object = { ...jobObject(job), timeline: timelineObject(timeline) };
  await printResult(
    output,
    object,
    jobLines(job, timeline, drawn),
  );
}

/** Returns null if the job does not exist. */
async function statusOf(
  client: Client,
  group: string,
  job: JobReference,
): Promise<WireJobStatus | null> {
  try {
    return (await client.jobs(group).statusReader(job).read()).job;
  } catch (thrown) {
    if (toTrilogError(thrown).code === "no_such_job") return null;
    throw thrown;
  }
}

export function retryJobs(
  invocation: Invocation<FlagValues<typeof retryFlags>, JobArgs>,
): Promise<number> {
  const { since, until, endedSince, endedUntil } = invocation.flags;
  // The default applies only to filters.
  const skipReported = "skipReported" in invocation.rawFlags
    ? invocation.flags.skipReported
    : undefined;
  const hasTimes = (since ?? until ?? endedSince ?? endedUntil) !== undefined;
  const times = hasTimes ? { since, until, endedSince, endedUntil } : null;
  return changeJobs("retry", invocation, { skipReported }, times);
}

function periodOf(times: TimeFlags, nowMs: number): JobRetryFilter {
  const others = {
    address: undefined,
    idPrefix: undefined,
    key: undefined,
    state: undefined,
    text: undefined,
  };
  const conditions = Object.entries(searchFilterOf({ ...times, ...others }, nowMs));
  return Object.fromEntries(conditions.filter(([, time]) => time !== undefined));
}

/** A repair of dead jobs misses those that a bad release has left in a backoff or in one of its waits. */
async function printWaitingHints(client: Client, group: string, terminal: Invocation["terminal"]) {
  const counts = await client.jobs(group).counts();
  const conditions = {
    delayed: "To end the backoffs of failed jobs, and all other delays too",
    suspended: "If a deployment has removed a wait",
  } as const;
  for (const state of ["delayed", "suspended"] as const) {
    const count = counts[state];
    if (count === 0) continue;
    printError(
      terminal,
      `note: ${counted(count, "job")} ${count === 1 ? "is" : "are"} ${state}. ` +
        `${conditions[state]}, run trilog job retry ${argumentWord(group)} --state ${state}`,
    );
  }
}

export function cancelJobs(
  invocation: Invocation<FlagValues<typeof cancelFlags>, JobArgs>,
): Promise<number> {
  const { freeId, keepId, freeFinishedId, force } = invocation.flags;
  if (keepId && (freeId || freeFinishedId)) {
    throw new TrilogError("usage", "Cannot use --keep-id: another flag says to free the id");
  }
  const choice = freeId || keepId ? freeId : undefined;
  return changeJobs("cancel", invocation, { freeId: choice, freeFinishedId, force });
}

function changeJobs(
  action: JobAction,
  { flags, args: { group, address }, ...output }: ChangeInvocation,
  options: JobCancelOptions & JobRetryOptions,
  times: TimeFlags | null = null,
): Promise<number> {
  const { id, state, topic, error, stack, key } = flags;
  if (
    [address, id, state ?? topic ?? error ?? stack ?? key ?? times ?? undefined].filter((given) =>
      given !== undefined
    ).length !==
      1
  ) {
    const choices = "an address, or --id, or a filter (--state, --topic, --error, --stack, --key)";
    throw usageError(action, choices, group);
  }
  const reference = address ?? (id === undefined ? null : { id });
  return withGroupClient(flags, group, async (client) => {
    const received: Text[] = [];
    let missingErrorsIndex = -1;
    const filter = { ...filterOf(flags), ...times && periodOf(times, client.clock.wallMs()) };
    const result = await client.jobs(group).change(
      action,
      reference ?? filter,
      {
        ...options,
        includeMissingErrors: flags.includeMissingErrors,
        onWarning: keepingPhrases((warning) => received.push(warning)),
      },
      {
        onMissingErrors: (warning) => missingErrorsIndex = received.push(warning) - 1,
      },
    );
    const warnings = await warningsInQueueTerms(client, group, received);
    const { count: jobs, freedIds, reported, cancelling, cleanedUp, isLowerBound } = result;
    if (jobs + freedIds + reported === 0 && reference !== null) {
      if (isLowerBound && cleanedUp === 0) throw uncountedError(action, 0);
      throw await unchangedError(client, action, group, reference, cleanedUp > 0, options);
    }
    const object = {
      group,
      jobs,
      ...isLowerBound && { isLowerBound },
      ...freedIds > 0 && { freedIds },
      ...reported > 0 && { reported },
      ...cancelling > 0 && { cancelling },
      ...cleanedUp > 0 && { cleanedUp },
      ...warnings.length > 0 && { warnings },
    };
    await printResult(output, object, changeLines(action, result, options));
    await output.terminal.flush();
    for (const [index, warning] of warnings.entries()) {
      const isAboutErrors = index === missingErrorsIndex;
      const advice = isAboutErrors ? `. Add --include-missing-errors to ${action} such jobs` : "";
      printError(output.terminal, `warning: ${warning}${advice}`);
    }
    if (action === "retry" && reference === null && (state ?? "dead") === "dead") {
      await printWaitingHints(client, group, output.terminal).catch((thrown) =>
        printError(output.terminal, `warning: ${toTrilogError(thrown).message}`)
      );
    }
    return 0;
  });
}

function changeLines(
  action: JobAction,
  { count, freedIds, cancelling, isLowerBound }: JobChangeResult,
  { freeId, freeFinishedId }: JobCancelOptions,
): string[] {
  const verb = (action === "retry" ? "retried" : "cancelled") + (isLowerBound ? " at least" : "");
  // Scripts may compare the line of a plain cancellation by id.
  const showsIds = freedIds > 0 && (freeId || freeFinishedId);
  const freed = showsIds ? ` and freed ${counted(freedIds, "id")}` : "";
  const done = `${verb} ${counted(count - cancelling, "job")}${freed}`;
  if (cancelling === 0) return [done];
  const marked = `marked ${counted(cancelling, "job")} as cancelling, until the running handlers ` +
    "and children have ended. To cancel at once, add --force";
  return count > cancelling || showsIds ? [done, marked] : [marked];
}

async function unchangedError(
  client: Client,
  action: JobAction,
  group: string,
  reference: JobReference,
  isCleanedUp: boolean,
  { freeFinishedId }: JobCancelOptions,
): Promise<TrilogError> {
  const job = await client.jobs(group).reading(optionalJsonText).get(reference);
  if (job === null) return noSuchJob(action, group, reference, freeFinishedId);
  const reason = isCleanedUp
    ? CLEANED_UP_REASON
    : `it is ${job.state}, and only dead, delayed and suspended jobs can be retried`;
  return new TrilogError("invalid_argument", `Cannot ${action} job ${job.address}: ${reason}`);
}

function noSuchJob(
  action: string,
  group: string,
  job: JobReference,
  freesFinishedId = false,
): TrilogError {
  const [name, hint] = typeof job === "string"
    ? [job, "it is finished or does not exist"]
    : [visible(job.id), "it is finished or does not exist, or its id has expired"];
  const advice = action === "retry"
    ? ". To run a finished job again, use trilog job rerun"
    : action === "cancel" && typeof job !== "string" && !freesFinishedId
    ? ". The id of a finished job stays in use, unless you add --free-finished-id"
    : "";
  const message = sentence`Cannot ${action} job ${name} of ${groupNoun(group)}: ${hint}${advice}`;
  return new TrilogError("no_such_job", message);
}
