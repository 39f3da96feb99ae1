/** A new coordinator fences the partition of each queue, to learn which jobs may have started. */

import * as t from "../../base/encoding/codec.ts";
import { EARMARKS_LEVEL } from "../../base/levels.ts";
import { harmlessBecause } from "../../base/requests/effects.ts";
import { method, partitionFields } from "../method.ts";
import { earmark } from "../batch/earmark.ts";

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
