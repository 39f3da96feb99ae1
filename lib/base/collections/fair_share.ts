/**
 * PURE. This module chooses which entry to evict from a full table that many users share, so that
 * one user cannot reduce the entries of another below an equal share.
 */

/**
 * Returns the index of the oldest entry of the owner with the most entries. `owners` lists the
 * owner of each entry, oldest first.
 */
export function fairEvictionIndex(owners: readonly string[]): number {
  const counts = new Map<string, number>();
  for (const owner of owners) counts.set(owner, (counts.get(owner) ?? 0) + 1);
  const maxCount = Math.max(...counts.values());
  return owners.findIndex((owner) => counts.get(owner) === maxCount);
}
