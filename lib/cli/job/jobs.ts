/** This module implements the subcommands of `trilog job`, which inspect, retry and cancel jobs. */

import { TrilogError } from "../../base/errors.ts";
import { counted } from "../../base/units.ts";
import { visible } from "../../base/visible.ts";
import type { JobFilter, JobReference } from "../../queue/client/job_types.ts";
import { JOB_STATES, MAX_LISTED_JOBS } from "../../queue/protocol/mod.ts";
import type { Invocation, RequiredArgs } from "../../terminal/command.ts";
import { queueFlags } from "../../terminal/common_flags.ts";
import type { FlagValues } from "../../terminal/flags.ts";
import { printError, printLines, printResult } from "../../terminal/terminal.ts";
import { withClient } from "../shared/queue_client.ts";
import { jobLines, jobObject, jobRow, jobTable } from "./job_view.ts";

const filterFlags = {
  state: { type: "choice", choices: JOB_STATES, help: "only jobs in this state" },
  topic: { type: "name", help: "only jobs of this topic", completion: "topic" },
  error: { type: "string", help: "only jobs with an error that contains this text, ignoring case" },
} as const;

export const listFlags = {
  ...filterFlags,
  after: { type: "string", placeholder: "ADDRESS", help: "start after the job with this address" },
  limit: { type: "integer", min: 1, default: "100", help: "list at most this many jobs" },
  ...queueFlags,
} as const;

const idFlag = {
  id: { type: "string", help: "instead of an address, the id with which the job was enqueued" },
} as const;

export const showFlags = { ...idFlag, ...queueFlags } as const;
export const changeFlags = { ...idFlag, ...filterFlags, ...queueFlags } as const;

type JobArgs = RequiredArgs<"group"> & { readonly address: string | undefined };
type ChangeInvocation = Invocation<FlagValues<typeof changeFlags>, JobArgs>;

export function listJobs(
  { flags, args: { group }, terminal, json }: Invocation<
    FlagValues<typeof listFlags>,
    RequiredArgs<"group">
  >,
): Promise<number> {
  const { state, topic, error } = flags;
  return withClient(flags, async (client) => {
    const rows = [];
    let { after, limit: remaining } = flags;
    do {
      const limit = Math.min(remaining, MAX_LISTED_JOBS);
      const { jobs, next } = await client.jobs(group).list({ state, topic, error, after, limit });
      if (json) await printLines(terminal, jobs.map((job) => JSON.stringify(jobObject(job))));
      else rows.push(...jobs.map((job) => jobRow(job, client.clock.wallMs())));
      remaining -= jobs.length;
      after = next ?? undefined;
    } while (after !== undefined && remaining > 0);
    const width = terminal.stdoutIsTerminal ? terminal.columns() : Infinity;
    if (!json) await printLines(terminal, jobTable(rows, width));
    await terminal.flush();
    if (after !== undefined) printError(terminal, `more jobs follow; add --after ${after}`);
    return 0;
  });
}

export function showJob(
  { flags, args: { group, address }, ...output }: Invocation<FlagValues<typeof showFlags>, JobArgs>,
): Promise<number> {
  if ((address === undefined) === (flags.id === undefined)) {
    throw usageError("show job", "an address or --id", group);
  }
  const reference = address ?? { id: flags.id! };
  return withClient(flags, async (client) => {
    const job = await client.jobs(group).get(reference);
    if (job === null) throw noSuchJob("show", group, reference);
    await printResult(output, jobObject(job), jobLines(job));
    return 0;
  });
}

export function retryJobs(invocation: ChangeInvocation): Promise<number> {
  return changeJobs("retry", invocation);
}

export function cancelJobs(invocation: ChangeInvocation): Promise<number> {
  return changeJobs("cancel", invocation);
}

function changeJobs(
  action: "retry" | "cancel",
  { flags, args: { group, address }, ...output }: ChangeInvocation,
): Promise<number> {
  const { id, state, topic, error } = flags;
  const filter: JobFilter = { state, topic, error };
  if ([address, id, state ?? topic ?? error].filter((given) => given !== undefined).length !== 1) {
    const choices = "an address, or --id, or a filter (--state, --topic, --error)";
    throw usageError(`${action} jobs`, choices, group);
  }
  const reference = address ?? (id === undefined ? null : { id });
  return withClient(flags, async (client) => {
    const jobs = await client.jobs(group)[action](reference ?? filter);
    if (jobs === 0 && reference !== null) {
      const job = await client.jobs(group).get(reference);
      if (job === null) throw noSuchJob(action, group, reference);
      const reason = `it is ${job.state}, and only dead and delayed jobs can be retried`;
      throw new TrilogError("invalid_argument", `Cannot ${action} job ${job.address}: ${reason}`);
    }
    const verb = action === "retry" ? "retried" : "cancelled";
    await printResult(output, { group, jobs }, `${verb} ${counted(jobs, "job")}`);
    return 0;
  });
}

function noSuchJob(action: string, group: string, job: JobReference): TrilogError {
  const [name, hint] = typeof job === "string"
    ? [job, "it is finished or does not exist"]
    : [visible(job.id), "it is finished or does not exist, or its id has expired"];
  return new TrilogError("no_such_job", `Cannot ${action} job ${name} of group ${group}: ${hint}`);
}

/**
 * Returns the error for wrong arguments. A group's name never contains a slash. If `group` contains
 * one, the user has omitted the group and has given only the address of a job.
 */
function usageError(action: string, choices: string, group: string): TrilogError {
  const reason = group.includes("/")
    ? "give the name of the work group before the address"
    : `give either ${choices}`;
  return new TrilogError("usage", `Cannot ${action}: ${reason}`);
}
