/**
 * PURE. This module remembers which messages the latest receive requests got. A leader may commit
 * the entry that hides some messages and then fail before it responds. The retry of that request
 * reaches the next leader, which finds the messages here. Otherwise they would stay hidden for the
 * whole visibility timeout, although no client has them.
 *
 * Every replica takes these records from the entries that it applies. No command depends on them,
 * and they matter only for seconds, so snapshots and checksums omit them.
 */

import * as t from "../../base/encoding/codec.ts";
import type { WorkTable } from "../jobs/table/work_table.ts";

/** The messages at the offsets [from, to), each of which is received for the `attempt`th time. */
const receivedRange = t.record({
  sharePartition: t.whole,
  from: t.whole,
  to: t.whole,
  attempt: t.whole,
});
export type ReceivedRange = t.Decoded<typeof receivedRange>;

/** A receive request that a log entry serves, with its messages in their order. */
export const servedReceive = t.record({
  requestId: t.token,
  ranges: t.list(receivedRange),
});
export type ServedReceive = t.Decoded<typeof servedReceive>;

/**
 * At least this many requests are remembered. Only the requests of a leader's last entry can have
 * lost their responses, and they are retried before those of an ordinary load replace them.
 */
const GENERATION_SIZE = 4_096;

export class RecentReceives {
  private newer = new Map<string, readonly ReceivedRange[]>();
  private older = new Map<string, readonly ReceivedRange[]>();

  /** Records the requests of an entry that has just been applied. */
  record(
    receives: readonly ServedReceive[],
    sharePartitions: ReadonlyMap<number, { readonly table: WorkTable }>,
  ): void {
    // An earlier change in the entry may have kept a message from being received. Its next receive
    // then has the same attempt number, and belongs to another request.
    const wasReceived = ({ sharePartition, from, to, attempt }: ReceivedRange) => {
      const table = sharePartitions.get(sharePartition)?.table;
      for (let offset = from; offset < to; offset += 1) {
        if (table?.at(offset)?.attempts !== attempt) return false;
      }
      return true;
    };
    for (const { requestId, ranges } of receives) {
      if (this.newer.size >= GENERATION_SIZE) [this.older, this.newer] = [this.newer, new Map()];
      this.newer.set(requestId, ranges.filter(wasReceived));
    }
  }

  of(requestId: string): readonly ReceivedRange[] | undefined {
    return this.newer.get(requestId) ?? this.older.get(requestId);
  }
}
