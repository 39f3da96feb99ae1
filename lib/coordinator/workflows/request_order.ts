/**
 * PURE. A handler receives the results of one request in the request's order, and a replay receives
 * them in the record's. If a step could overtake one that must be repeated, a repetition of the whole
 * request would make these differ. The later steps of that job are therefore repeated too.
 */

import type { Delivery } from "../../protocol/jobs/work.ts";

/** The place of one step in its request. */
export interface PlaceInRequest {
  /** Returns whether an earlier step of the same job must be repeated. */
  isBehindDeferred(): boolean;
  defer(): void;
}

export class RequestOrder {
  private readonly deferred: { readonly job: Delivery; readonly position: number }[] = [];

  placeOf(job: Delivery, position: number): PlaceInRequest {
    return {
      isBehindDeferred: () =>
        this.deferred.some((other) =>
          other.position < position && other.job.offset === job.offset &&
          other.job.sharePartition === job.sharePartition
        ),
      defer: () => void this.deferred.push({ job, position }),
    };
  }
}
