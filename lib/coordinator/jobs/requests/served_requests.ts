/**
 * PURE. This module remembers which jobs each worker's latest request got, so that the next leader
 * can find the jobs of a response that was never sent (`lost_responses.ts`).
 *
 * Every replica takes these records from the entries that it applies. No command depends on them,
 * and a job without a record only waits for its lease, so snapshots and checksums omit them.
 */

import type { Delivery } from "../../../protocol/jobs/work.ts";
import type { SharePartition } from "../table/work_group.ts";
import { workerKeyOf } from "../worker_ids.ts";
import type { ServedRequest } from "./served_batch.ts";

const MIN_PRUNED_SIZE = 16;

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

  /** Returns whether that record has earmarked jobs, which an earlier request may have received. */
  hasEarmarked(workerKey: string): boolean {
    return this.byWorker.get(workerKey)?.request.ranges.some(({ delivery }) => delivery > 0) ??
      false;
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
