/** This module builds lists that usually have no item or one. */

/** An empty list that can be shared, because {@link appended} never changes an empty list. */
export const NO_ITEMS: readonly never[] = [];

/**
 * Returns `list` with one more item, and may change `list`, which the caller must own unless it is
 * empty. A `push` to an empty array would reserve seventeen slots.
 */
export function appended<Item>(list: readonly Item[], item: Item): Item[] {
  if (list.length === 0) return [item];
  (list as Item[]).push(item);
  return list as Item[];
}
