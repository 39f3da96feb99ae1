/**
 * Returns the first index in [low, high) for which `predicate` is true, or `high` if there is none.
 * This is a binary search, so once `predicate` is true it must be true for all higher indexes.
 */
export function binarySearch(
  low: number,
  high: number,
  predicate: (index: number) => boolean,
): number {
  while (low < high) {
    const middle = low + ((high - low) >>> 1);
    if (predicate(middle)) high = middle;
    else low = middle + 1;
  }
  return low;
}
