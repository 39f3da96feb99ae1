/**
 * This module finds expired messages that retention by whole segments would keep too long. A
 * segment spans more time than usual if its replica was catching up while rolls had to wait, or did
 * not know the topic's limits yet. A trim into such a segment deletes its expired messages for all
 * readers, and frees their space on the replicas whose segments are shorter.
 */

import { binarySearch } from "../../base/collections/binary_search.ts";
import { TrilogError } from "../../base/errors.ts";
import { type RetentionSettings, rollAfterMs } from "../../partition/retention_plan.ts";
import type { ServedPartition } from "../served_partition.ts";

export class OverdueMessages {
  /** The entry of each partition's oldest message, which saves a read at every check. */
  private readonly oldest = new WeakMap<ServedPartition, { index: number; timeMs: number }>();

  /**
   * Returns the first entry that has not expired if the oldest message expired more than the span
   * of a segment ago, and 0 otherwise.
   */
  trimIndex(partition: ServedPartition, settings: RetentionSettings, nowMs: number): number {
    const { machine, replica } = partition;
    const first = machine.lowestIndex;
    const cutoffMs = replica.time.settledSteps.cutoffMs(nowMs, settings.retentionMs);
    const overdueMs = cutoffMs - rollAfterMs(settings);
    if (settings.retentionMs === 0 || first === Infinity) return 0;
    const earlier = replica.checkpoints.list().findLast(({ last }) => last.index < first);
    if ((earlier?.timeMs ?? 0) >= overdueMs) return 0;
    const timeOf = (index: number) => replica.readCommitted(index, 0).at(0)?.timeMs ?? Infinity;
    try {
      let oldest = this.oldest.get(partition);
      if (oldest?.index !== first) oldest = { index: first, timeMs: timeOf(first) };
      if (oldest.timeMs < Infinity) this.oldest.set(partition, oldest);
      if (oldest.timeMs >= overdueMs) return 0;
      const index = binarySearch(first, replica.appliedIndex + 1, (at) => timeOf(at) >= cutoffMs);
      // The last messages are left to a trim at a segment start, which also removes their files.
      return machine.offsetFrom(index) < machine.endOffset ? index : 0;
    } catch (thrown) {
      // An entry is corrupt, or the process has no file descriptor left.
      if (thrown instanceof TrilogError) return 0;
      throw thrown;
    }
  }
}
