/** This module defines the life cycle that the collaborators of a work group coordinator share. */

import { TrilogError } from "../../base/errors.ts";
import { sentence } from "../../base/text/sentence.ts";
import { THIS_GROUP } from "../../protocol/nouns.ts";

/**
 * A part of the coordinator that exists for one term as leader. Its work in a dispatch round is not
 * part of this interface, because the order within a round matters (see `runRound`).
 */
export interface Collaborator {
  /** Does the work that is due. Returns true if a round is needed. */
  check?(isSweep: boolean): boolean | void;
  /**
   * Returns the time from the monotonic `nowMs` until {@link check} has work, judging only by the
   * present state. Work that can wait for the next sweep need not count.
   */
  dueInMs?(nowMs: number): number;
  /** Drops what is kept in memory about a deleted group. */
  forget?(group: string): void;
  /** Cancels timers, and rejects pending requests with `reason`. */
  stop?(reason: TrilogError): void;
}

export function notLeaderError(): TrilogError {
  const message =
    sentence`Cannot deliver jobs: another broker is now the ${THIS_GROUP}'s coordinator`;
  return new TrilogError("not_leader", message);
}
