/**
 * This module defines feature levels. A feature level is a version number for everything that the
 * replicas of a Raft group must agree on, such as the formats and results of commands, limits, and
 * the text of refusals. It is part of the group's membership, so all replicas switch to a new level
 * at the same log entry. `lib/consensus/DESIGN.md` gives the rules.
 *
 * The behavior of every released level must stay in the code permanently, because a restart replays
 * old entries.
 */

import { TrilogError } from "./errors.ts";

/** The only feature level that the first releases support. */
export const FIRST_LEVEL = 1;

/** This level added group coordinators, work groups, transactions and compaction. */
export const SECOND_LEVEL = 2;

/**
 * This level added job ids, priorities and limits, schedules, SQS queues, the cluster's key-value
 * store and large messages. It is released, so its state machines never change.
 */
export const THIRD_LEVEL = 3;

/** This level is not released, so its state machines may still change. */
export const FOURTH_LEVEL = 4;

/** The highest feature level that this build supports. */
export const HIGHEST_LEVEL = 4;

/** An object with a feature level. A missing level means the first level. */
export interface HasFeatureLevel {
  readonly level?: number;
}

export function levelOf({ level = FIRST_LEVEL }: HasFeatureLevel): number {
  return level;
}

/**
 * Returns the error for data that a newer trilog wrote at a feature level that this build does not
 * support.
 */
export function newerLevelError(action: string, level: number): TrilogError {
  const reason =
    `a newer trilog wrote it (level ${level}; this build supports levels up to ${HIGHEST_LEVEL})`;
  return new TrilogError("unsupported_version", `Cannot ${action}: ${reason}. Start the newer one`);
}

/**
 * Returns the error for an operation that needs a higher feature level than `subject` (the cluster or a
 * server) has. The message means that `subject` is at a feature level that lacks the operation, and
 * that `trilog cluster level` lists the servers that must be upgraded first.
 */
export function levelTooLowError(action: string, subject: string, level: number): TrilogError {
  const reason = `${subject} is of level ${level}, which does not have that yet; ` +
    "`trilog cluster level` says who is missing for the next one";
  return new TrilogError("unsupported_version", `Cannot ${action}: ${reason}`);
}

export function isUnsupportedVersion(thrown: unknown): boolean {
  return thrown instanceof TrilogError && thrown.code === "unsupported_version";
}
