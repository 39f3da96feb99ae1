/**
 * PURE. An earmark is an entry of a queue's partition that lets the coordinator send the jobs of the
 * next entry to one worker, before its own log shows them. See `../../coordinator/jobs/earmarks/DESIGN.md`.
 */

import * as t from "../../base/encoding/codec.ts";

export const earmarkFields = {
  sharePartition: t.whole,
  worker: t.token,
  /** The jobs may be sent in response to any request of the worker up to this sequence number. */
  lastSequence: t.whole,
  /** The index of a committed entry of the coordinator, so every later delivery has a higher id. */
  delivery: t.whole,
};

/** `index` is the log index of the batch, and [from, to) are the offsets that it has received. */
export const earmark = t.record({ ...earmarkFields, index: t.whole, from: t.whole, to: t.whole });
export type Earmark = t.Decoded<typeof earmark>;
