/**
 * An earmark is an entry of a queue's partition that lets the coordinator send the jobs of the next
 * entry to one worker, before its own log shows them. See `../../coordinator/jobs/earmarks/DESIGN.md`.
 */

import * as t from "../../base/encoding/codec.ts";
import { EARMARKS_LEVEL } from "../../base/levels.ts";
import { harmlessBecause } from "../../base/requests/effects.ts";
import { method, partitionFields } from "../method.ts";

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

/** Returns a number that is higher for every later coordinator of a group. */
export function reignOf(epoch: number, term: number): number {
  return epoch * 2 ** 32 + term;
}

/** Voids the later earmarks of earlier coordinators, and returns those that the partition has. */
export const fenceEarmarksMethod = method(
  "broker.fence_earmarks",
  harmlessBecause("a fence only ever rises"),
  { ...partitionFields, reign: t.whole },
  { earmarks: t.list(earmark) },
  { since: EARMARKS_LEVEL, act: "take over a queue" },
);
