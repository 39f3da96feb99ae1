/** PURE. This module collects the requests that get jobs in a dispatch round, for its log entry. */

import * as t from "../../../base/encoding/codec.ts";
import type { Delivery, WorkRequest } from "../../../protocol/jobs/work.ts";

/** A request that an entry serves, with its jobs in their order. */
export const servedRequest = t.record({
  worker: t.token,
  sequence: t.whole,
  /** A `delivery` of 0 stands for the index of the entry. Others are early deliveries of 0.10.0. */
  ranges: t.list(
    t.record({ sharePartition: t.whole, from: t.whole, count: t.whole, delivery: t.whole }),
  ),
});
export type ServedRequest = t.Decoded<typeof servedRequest>;

/** An entry must leave room for its changes, so it omits the requests beyond about this size. */
const MAX_BATCH_BYTES = 64 * 1024;
const RANGE_BYTES = 16;

export class ServedBatch {
  private readonly requests: ServedRequest[] = [];
  private bytes = 0;

  add({ worker, sequence }: WorkRequest, jobs: readonly Delivery[]): void {
    if (sequence === 0 || jobs.length === 0) return;
    const ranges: (ServedRequest["ranges"][number] & { count: number })[] = [];
    for (const { sharePartition, offset, delivery } of jobs) {
      const last = ranges.at(-1);
      const isNext = last?.sharePartition === sharePartition && last.delivery === delivery &&
        last.from + last.count === offset;
      if (isNext) last.count += 1;
      else ranges.push({ sharePartition, from: offset, count: 1, delivery });
    }
    this.bytes += worker.length + RANGE_BYTES * ranges.length;
    if (this.bytes <= MAX_BATCH_BYTES) this.requests.push({ worker, sequence, ranges });
  }

  encode(): readonly ServedRequest[] | null {
    return this.requests.length > 0 ? this.requests : null;
  }
}
