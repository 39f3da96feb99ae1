/** This module reads the arguments with which the subcommands of `trilog job` name one job. */

import { TrilogError } from "../../base/errors.ts";
import type { JobReference } from "../../client/jobs/job_types.ts";
import type { RequiredArgs } from "../../terminal/command.ts";

export const idFlag = {
  id: { type: "string", help: "instead of an address, the id with which the job was enqueued" },
} as const;

export type JobArgs = RequiredArgs<"group"> & { readonly address: string | undefined };

export function referenceOf(
  action: string,
  { group, address }: JobArgs,
  id: string | undefined,
): JobReference {
  if ((address === undefined) !== (id === undefined)) return address ?? { id: id! };
  throw usageError(action, "an address or --id", group);
}

/**
 * Returns the error for wrong arguments. A group's name never contains a slash. If `group` contains
 * one, the user has omitted the group and has given only the address of a job.
 */
export function usageError(action: string, choices: string, group: string): TrilogError {
  const reason = group.includes("/")
    ? "give the name of the queue or work group before the address"
    : `give either ${choices}`;
  return new TrilogError("usage", `Cannot ${action}: ${reason}`);
}

export const skipReportedFlag = {
  skipReported: {
    type: "boolean",
    help: "leave out the dead children whose parents already know that they failed",
  },
} as const;
