/** This module implements `trilog job rerun`. */

import { counted } from "../../base/text/units.ts";
import { printable, printableJson } from "../../base/text/visible.ts";
import { formatJobAddress } from "../../protocol/jobs/job_address.ts";
import { prepareRerun } from "../../client/rerun/bulk_rerun.ts";
import { rerunJob } from "../../client/rerun/rerun_job.ts";
import { tagOf } from "../../client/rerun/rerun_message.ts";
import type { LeftOutJobs } from "../../client/rerun/rerun_types.ts";
import type { Invocation } from "../../terminal/command.ts";
import { queueFlags } from "../../terminal/common_flags.ts";
import type { FlagValues } from "../../terminal/flags.ts";
import { printError } from "../../terminal/terminal.ts";
import { withGroupClient } from "./group_client.ts";
import {
  idFlag,
  type JobArgs,
  referenceOf,
  skipReportedFlag,
  usageError,
} from "./job_arguments.ts";
import { conditionFlags, filterOf, warningsOf } from "./job_search.ts";
import { reportedWarning } from "../../client/jobs/reported_children.ts";

const { address: _address, ...filterFlags } = conditionFlags;
/** A warning names this many of the jobs that were left out. */
const NAMED_JOBS = 3;

export const rerunFlags = {
  ...idFlag,
  ...filterFlags,
  tag: {
    type: "string",
    help: "end of the new ids; the tag of an interrupted command resumes it (default: random)",
  },
  cancelOriginals: {
    type: "boolean",
    help:
      "cancel dead originals with their children, and pass on their signals, as a queue always does",
  },
  ...skipReportedFlag,
  ...queueFlags,
} as const;

type RerunInvocation = Invocation<FlagValues<typeof rerunFlags>, JobArgs>;

export function rerunCommand(invocation: RerunInvocation): Promise<number> {
  const { flags, args } = invocation;
  const names = Object.keys(filterFlags) as (keyof typeof filterFlags)[];
  const hasFilter = names.some((name) => flags[name] !== undefined);
  if ((args.address ?? flags.id) !== undefined) return rerunOne(invocation);
  if (!hasFilter) {
    throw usageError("rerun", "an address, --id or a filter such as --state", args.group);
  }
  return rerunMatching(invocation);
}

function rerunOne({ flags, args, terminal, json }: RerunInvocation): Promise<number> {
  const { group } = args;
  const reference = referenceOf("rerun", args, flags.id);
  return withGroupClient(flags, group, async (client) => {
    const conditions = filterOf({ ...flags, address: undefined }, client.clock.wallMs());
    const options = { tag: flags.tag, cancelOriginals: flags.cancelOriginals };
    const rerun = await rerunJob(client, group, reference, options, conditions);
    const { id, tag, duplicate, retired, stillDead } = rerun;
    const address = formatJobAddress(rerun);
    const text = duplicate
      ? `added nothing: job ${address} has the id ${id}`
      : `added job ${address} with the id ${id}`;
    await terminal.print(
      json
        ? printableJson({ group, address, id, tag, duplicate, retired, stillDead })
        : printable(text + retiredText(retired)),
    );
    await terminal.flush();
    for (const jobs of stillDead) printError(terminal, `warning: ${warningOf(jobs)}`);
    return 0;
  });
}

function rerunMatching({ flags, args: { group }, terminal, json }: RerunInvocation) {
  return withGroupClient(flags, group, async (client) => {
    const filter = filterOf({ ...flags, address: undefined }, client.clock.wallMs());
    const tag = tagOf({ tag: flags.tag }, client.newRequestId);
    const { cancelOriginals, skipReported } = flags;
    const run = await prepareRerun(client, group, filter, { tag, cancelOriginals, skipReported });
    // After Ctrl-C or a crash, no error can name the tag.
    if (flags.tag === undefined) printError(terminal, `if interrupted, resume with --tag ${tag}`);
    const report = await run();
    const { added, existing, retired, stillDead, leftOut, omissions } = report;
    const earlier = existing === 0 ? "" : `, and ${counted(existing, "job")} had been added before`;
    await terminal.print(
      json
        ? printableJson({ group, ...report })
        : `added ${counted(added, "job")}${earlier}${retiredText(retired)}`,
    );
    await terminal.flush();
    for (
      const warning of [...[...leftOut, ...stillDead].map(warningOf), ...warningsOf(omissions)]
    ) {
      printError(terminal, `warning: ${warning}`);
    }
    if (report.reported && skipReported) {
      printError(terminal, `warning: ${reportedWarning(report.reported, "run again")}`);
    }
    return 0;
  });
}

function retiredText(count: number): string {
  return count === 0 ? "" : `; cancelled ${counted(count, "dead original")}`;
}

function warningOf({ message, addresses, count }: Omit<LeftOutJobs, "reason">): string {
  const named = addresses.slice(0, NAMED_JOBS);
  if (named.length === 0) return message;
  return `${message.slice(0, -1)}: ${named.join(", ")}${
    count > named.length ? " and others" : ""
  }.`;
}
