/** PURE. This module collects the requests that get jobs in a dispatch round, for its log entry. */

import * as t from "../../../base/encoding/codec.ts";
import type { Delivery, WorkRequest } from "../../../protocol/jobs/work.ts";
import { workerKeyOf } from "../worker_ids.ts";

/** A request that an entry serves, with its jobs in their order. */
export const servedRequest = t.record({
  worker: t.token,
  sequence: t.whole,
  /** A `delivery` of 0 stands for the index of the entry. Others were sent before the entry. */
  ranges: t.list(
    t.record({ sharePartition: t.whole, from: t.whole, count: t.whole, delivery: t.whole }),
  ),
});
export type ServedRequest = t.Decoded<typeof servedRequest>;
type Range = ServedRequest["ranges"][number] & { count: number };

/** An entry must leave room for its changes, so it omits the requests beyond about this size. */
const MAX_BATCH_BYTES = 64 * 1024;
const RANGE_BYTES = 16;

export class ServedBatch {
  private readonly requests = new Map<
    string,
    { worker: string; sequence: number; ranges: Range[] }
  >();
  private bytes = 0;

  /** An entry has one record for each worker, with the highest of its sequence numbers. */
  add(
    { group, worker, sequence }: Pick<WorkRequest, "group" | "worker" | "sequence">,
    jobs: readonly Delivery[],
  ): void {
    if (sequence === 0 || jobs.length === 0) return;
    const ranges: Range[] = [];
    for (const { sharePartition, offset, delivery } of jobs) {
      const last = ranges.at(-1);
      const isNext = last?.sharePartition === sharePartition && last.delivery === delivery &&
        last.from + last.count === offset;
      if (isNext) last.count += 1;
      else ranges.push({ sharePartition, from: offset, count: 1, delivery });
    }
    this.bytes += worker.length + RANGE_BYTES * ranges.length;
    if (this.bytes > MAX_BATCH_BYTES) return;
    const key = workerKeyOf(group, worker);
    const earlier = this.requests.get(key);
    this.requests.set(key, {
      worker,
      sequence: Math.max(sequence, earlier?.sequence ?? 0),
      ranges: earlier === undefined ? ranges : [...earlier.ranges, ...ranges],
    });
  }

  encode(): readonly ServedRequest[] | null {
    return this.requests.size > 0 ? [...this.requests.values()] : null;
  }
}
