/**
 * This module detects a consumer that cannot make progress, because processing the same messages
 * blocks its event loop for longer than its session every time.
 */

import { TrilogError } from "../../base/errors.ts";
import { phrase, sentence } from "../../base/text/sentence.ts";
import type { ConsumedPartition } from "./consumed_partition.ts";

/** Fewer losses at one offset may be accidents, such as pauses of the machine. */
const REPORTED_LOSSES = 3;

export class RepeatedExpulsions {
  /** By Raft group id, the committed offset at the last loss, and the number of losses there. */
  private readonly losses = new Map<string, { readonly offset: number; readonly count: number }>();

  constructor(private readonly group: string, private readonly sessionTimeoutMs: number) {}

  /**
   * Records that a partition with uncommitted messages was lost after the process had stalled.
   * Returns the error for the application, or null if the consumer should just try again.
   */
  recordLoss(lost: ConsumedPartition): TrilogError | null {
    const { topic, partition, raftGroupId, committedOffset: offset } = lost;
    const last = this.losses.get(raftGroupId);
    const count = last?.offset === offset ? last.count + 1 : 1;
    this.losses.set(raftGroupId, { offset, count });
    if (count < REPORTED_LOSSES) return null;
    const reason = `the member was expelled ${count} times before it could commit the same ` +
      `messages, because its process was blocked for longer than the session timeout of ` +
      `${this.sessionTimeoutMs} ms. Process fewer messages at a time, or raise sessionTimeoutMs`;
    const flag = phrase("flag_of_option", " (--session-timeout)");
    return new TrilogError(
      "fenced",
      sentence`Cannot consume ${topic}/${partition} for group ${this.group}: ${reason}${flag}`,
    );
  }
}
