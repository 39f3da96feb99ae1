/** This module defines what a served replica knows about the disk space of its Raft group. */

import type { TrilogError } from "../../base/errors.ts";
import type { Writer } from "../../protocol/cluster/disk_writers.ts";

export interface ReplicaSpace {
  /** Returns whether all new data is refused, because this broker or a majority lacks space. */
  isFull(): boolean;
  /** Returns whether at least streams are refused, which makes cleanup urgent. */
  isShort(): boolean;
  keepsMargin(): boolean;
  /** Returns whether this follower should keep its margin instead of storing the entries up to `index`. */
  mayLagAt(index: number): boolean;
  /** Returns the bytes that cleanup can write on this broker and on a majority of the voters. */
  cleanupRoomBytes(): number;
  /**
   * Returns the room for data that a leader can omit from an entry. It leaves the part of the spare
   * file that job outcomes and cleanup need, and is negative once that part is in use.
   */
  optionalRoomBytes(): number;
  /**
   * Returns the same room on a majority of the voters without this broker. It is negative unless they
   * have much more room than this broker.
   */
  othersRoomBytes(): number;
  /**
   * Throws `disk_full` and transfers the leadership if `bytes` of optional data do not fit here, and
   * the other voters have more room.
   */
  requireBestLeader(action: string, bytes: number): void;
  /**
   * Returns the `disk_full` error with which a leader must refuse `bytes` of new messages or keys, or
   * null. It is called before the proposal, because an entry that waits for space would block all
   * later ones, including those that free space. By default the topic determines the writer.
   */
  refusal(action: string, bytes: number, writer?: Writer): TrilogError | null;
}

export const UNLIMITED_SPACE: ReplicaSpace = {
  isFull: () => false,
  isShort: () => false,
  keepsMargin: () => false,
  mayLagAt: () => false,
  cleanupRoomBytes: () => Infinity,
  optionalRoomBytes: () => Infinity,
  othersRoomBytes: () => Infinity,
  requireBestLeader: () => {},
  refusal: () => null,
};
