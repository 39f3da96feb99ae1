/**
 * The level of a group of replicas: a number for all that they must agree on, such as the forms and
 * the outcomes of commands, limits, and the words of refusals. It is part of the group's membership,
 * so all replicas change it at the same entry. `lib/consensus/DESIGN.md` has the rules.
 *
 * What a level has brought stays in the code for good: a restart applies old entries again.
 */

import { TrilogError } from "./errors.ts";

/** What the first releases agree on: they know no other. */
export const FIRST_LEVEL = 1;

/** This level added group coordinators, work groups, transactions and compaction. */
export const SECOND_LEVEL = 2;

/** This level is not released yet, so what it stores and sends may still change. */
export const THIRD_LEVEL = 3;

/** The highest level that this build knows. */
export const HIGHEST_LEVEL = 3;

/** What has a level of its own; without one it has the first. */
export interface Levelled {
  readonly level?: number;
}

export function levelOf({ level = FIRST_LEVEL }: Levelled): number {
  return level;
}

/** The error for what a newer trilog wrote, at a level that this build does not know. */
export function newerLevel(act: string, level: number): TrilogError {
  const state =
    `a newer trilog wrote it (level ${level}; this one knows levels up to ${HIGHEST_LEVEL})`;
  return new TrilogError("unsupported_version", `Cannot ${act}: ${state}. Start the newer one`);
}

/** The refusal of an act that came with a higher level than `who` has: the cluster, or a server. */
export function notYet(act: string, who: string, level: number): TrilogError {
  const state = `${who} is of level ${level}, which does not have that yet; ` +
    "`trilog cluster level` says who is missing for the next one";
  return new TrilogError("unsupported_version", `Cannot ${act}: ${state}`);
}

export function isNewer(thrown: unknown): boolean {
  return thrown instanceof TrilogError && thrown.code === "unsupported_version";
}
