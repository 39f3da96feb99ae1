/**
 * PURE. This module remembers when the unfinished messages of queues were first received. The times
 * are not replicated, because Amazon promises only an approximation.
 */

import type { SharePartition } from "../jobs/table/work_group.ts";
import { SpanMap } from "../jobs/table/span_map.ts";

/** No further times are recorded for a partition that has this many. */
const MAX_SPANS = 100_000;

export class FirstReceives {
  private readonly times = new WeakMap<SharePartition, SpanMap>();

  /** Returns the time of a message's first receive, or null if it is unknown. */
  of(sharePartition: SharePartition, offset: number): number | null {
    return this.times.get(sharePartition)?.at(offset)?.value || null;
  }

  record(sharePartition: SharePartition, offset: number, nowMs: number): void {
    let times = this.times.get(sharePartition);
    if (times === undefined) this.times.set(sharePartition, times = new SpanMap());
    times.dropBefore(sharePartition.table.first);
    if (times.size >= MAX_SPANS || offset < times.from) return;
    if (offset < times.to) return times.set(offset, offset + 1, 0, nowMs);
    if (offset > times.to) times.append(offset, 0, 0);
    times.append(offset + 1, 0, nowMs);
  }

  /**
   * Forgets the time of a deleted message. Otherwise one old unfinished message would keep the
   * times of all later messages in memory.
   */
  forget(sharePartition: SharePartition, offset: number): void {
    if (this.of(sharePartition, offset) === null) return;
    this.times.get(sharePartition)!.set(offset, offset + 1, 0, 0);
  }
}
