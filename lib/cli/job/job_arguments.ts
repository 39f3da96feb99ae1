/** This module reads the arguments with which the subcommands of `trilog job` name one job. */

import { TrilogError } from "../../base/errors.ts";
import { argumentWord } from "../../base/text/shell_words.ts";
import type { JobReference } from "../../client/jobs/job_types.ts";
import type { RequiredArgs } from "../../terminal/command.ts";

export const idFlag = {
  id: { type: "string", help: "instead of an address, the id with which the job was enqueued" },
} as const;

export type JobArgs = RequiredArgs<"group"> & { readonly address: string | undefined };

/** What each subcommand does, in the words of its errors. */
const ACTIONS = {
  show: "show job",
  logs: "show the log of a job",
  wait: "wait for job",
  signal: "send a signal",
  rerun: "run a job again",
  retry: "retry jobs",
  cancel: "cancel jobs",
};
type Subcommand = keyof typeof ACTIONS;

export function referenceOf(
  subcommand: Subcommand,
  { group, address }: JobArgs,
  id: string | undefined,
): JobReference {
  if ((address === undefined) !== (id === undefined)) return address ?? { id: id! };
  throw usageError(subcommand, "an address or --id", group);
}

/**
 * Returns the error for wrong arguments. A group's name never contains a slash. If `group` contains
 * one, the user has omitted the group and has given only the address of a job.
 */
export function usageError(subcommand: Subcommand, choices: string, group: string): TrilogError {
  const topic = /^([^/]+)\/\d+\/\d+$/.exec(group)?.[1];
  const example = topic === undefined ? "" : `, as in ${jobCommand(subcommand, topic, group)}`;
  const reason = group.includes("/")
    ? `give the name of the queue or work group before the address${example}`
    : `give either ${choices}`;
  return new TrilogError("usage", `Cannot ${ACTIONS[subcommand]}: ${reason}`);
}

export function jobCommand(subcommand: Subcommand, group: string, address: string): string {
  return `trilog job ${subcommand} ${argumentWord(group)} ${argumentWord(address)}`;
}

export const skipReportedFlag = {
  skipReported: {
    type: "boolean",
    default: "true",
    help: "let a filter leave out the dead children whose parents already know that they failed",
  },
} as const;
