/** PURE. This module defines how a backup describes the ages of a partition's messages. */

import * as t from "../encoding/codec.ts";

export const MAX_AGE_BOUNDS = 64;

const ageBound = t.record({ to: t.whole, ageMs: t.whole });
/** It states that every message before the offset `to` is at least `ageMs` old. */
export type AgeBound = t.Decoded<typeof ageBound>;
export const ageBounds = t.list(ageBound);

/** Returns whether the offsets rise and the ages fall, within a partition that ends at `endOffset`. */
export function areValidAges(ages: readonly AgeBound[], endOffset: number): boolean {
  return ages.length <= MAX_AGE_BOUNDS &&
    ages.every(({ to, ageMs }, at) =>
      to <= endOffset && (at === 0 || (ages[at - 1].to < to && ages[at - 1].ageMs > ageMs))
    );
}
