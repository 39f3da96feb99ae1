/** PURE. A sealed batch proves that the leader of its partition has written its message's headers. */

import { type BatchHeader, FIRST_SINGLE_BATCH_PRODUCER_ID } from "./batch_header.ts";

/** A partition refuses a single-batch request with this producer epoch from every sender. */
export const SEALED_EPOCH = 1;

export function isSealed({ producerId, producerEpoch, offsets }: BatchHeader): boolean {
  return producerEpoch === SEALED_EPOCH && producerId >= FIRST_SINGLE_BATCH_PRODUCER_ID &&
    offsets === 1;
}
