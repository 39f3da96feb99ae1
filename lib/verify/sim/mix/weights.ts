/** This module makes random choices that are not uniform. */

import type { Prng } from "../../../base/prng.ts";

/** Returns an element of a non-empty list, with a probability in proportion to its weight. */
export function weightedPick<T>(
  random: Prng,
  items: readonly T[],
  weightOf: (item: T) => number,
): T {
  let rest = random.next() * items.reduce((sum, item) => sum + weightOf(item), 0);
  return items.find((item) => (rest -= weightOf(item)) < 0) ?? items[0];
}

/** Returns a whole number from a range in which each doubling is equally likely. */
export function logarithmic(random: Prng, low: number, high: number): number {
  return Math.round(low * (high / low) ** random.next());
}
