/**
 * PURE. This module remembers which jobs each worker's latest request got, so that the next leader
 * can find the jobs of a response that was never sent (`lost_responses.ts`).
 *
 * Every replica takes these records from the entries that it applies. No command depends on them,
 * and a job without a record only waits for its lease, so snapshots and checksums omit them.
 */

import * as t from "../../../../base/codec.ts";
import type { Delivery, WorkRequest } from "../../../protocol/work.ts";
import type { SharePartition } from "../table/work_group.ts";
import { workerKeyOf } from "../worker_ids.ts";

/** A request that an entry serves, with its jobs in their order. */
export const servedRequest = t.record({
  worker: t.token,
  sequence: t.whole,
  /** A `delivery` of 0 stands for the index of the entry. */
  ranges: t.list(
    t.record({ sharePartition: t.whole, from: t.whole, count: t.whole, delivery: t.whole }),
  ),
});
export type ServedRequest = t.Decoded<typeof servedRequest>;

/** An entry must leave room for its changes, so it omits the requests beyond about this size. */
const MAX_BATCH_BYTES = 64 * 1024;
const RANGE_BYTES = 16;
const MIN_PRUNED_SIZE = 16;

/** The requests that one dispatch round serves. */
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

interface AppliedRequest {
  readonly request: ServedRequest;
  readonly index: number;
}

export class ServedRequests {
  private readonly byWorker = new Map<string, AppliedRequest>();
  private pruneAtSize = MIN_PRUNED_SIZE;

  constructor(private readonly ownerOf: (sharePartition: number) => SharePartition | undefined) {}

  /** Records the requests of the entry at `index`, which has just been applied. */
  record(requests: readonly ServedRequest[], index: number): void {
    for (const request of requests) {
      const owner = this.ownerOf(request.ranges[0]?.sharePartition);
      if (owner) this.byWorker.set(workerKeyOf(owner.group, request.worker), { request, index });
    }
    if (this.byWorker.size < this.pruneAtSize) return;
    for (const [key, applied] of this.byWorker) {
      if (this.stillLeased(applied).next().done) this.byWorker.delete(key);
    }
    this.pruneAtSize = Math.max(MIN_PRUNED_SIZE, 2 * this.byWorker.size);
  }

  /** Returns the sequence number of the last request with which a worker got jobs. */
  sequenceOf(workerKey: string): number | undefined {
    return this.byWorker.get(workerKey)?.request.sequence;
  }

  /** Returns the deliveries of that request that have not ended. */
  deliveriesOf(workerKey: string): Delivery[] {
    const applied = this.byWorker.get(workerKey);
    return applied === undefined ? [] : [...this.stillLeased(applied)];
  }

  private *stillLeased({ request, index }: AppliedRequest): Generator<Delivery, void, void> {
    for (const { sharePartition, from, count, delivery: earlyId } of request.ranges) {
      const delivery = earlyId || index;
      const table = this.ownerOf(sharePartition)?.table;
      for (let offset = from; offset < from + count; offset += 1) {
        const job = table?.at(offset);
        if (job?.state !== "leased" || job.deliveryId !== delivery) continue;
        yield { sharePartition, offset, delivery };
      }
    }
  }
}
