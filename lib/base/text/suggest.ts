/** PURE. This module suggests the known word that is closest to a misspelled one. */

import { levenshteinDistance } from "@std/text/levenshtein-distance";

/**
 * Returns the known word that is closest to `word`, or null if none is close. At most a third of
 * the longer word's characters may differ, but one difference is always allowed. A candidate is
 * also close if it starts with `word`, or ends with it after an underscore, like `request_id`.
 */
export function nearestWord(word: string, candidates: Iterable<string>): string | null {
  let nearest: string | null = null;
  let minDistance = Infinity;
  for (const candidate of candidates) {
    const isPrefix = word.length >= 2 && candidate.startsWith(word);
    const isSuffix = word.length >= 3 && candidate.endsWith(`_${word}`);
    const distance = isPrefix || isSuffix
      ? 0.5
      : levenshteinDistance(word.toLowerCase(), candidate.toLowerCase());
    const allowed = Math.max(1, Math.floor(Math.max(word.length, candidate.length) / 3));
    if (distance <= allowed && distance < minDistance) {
      nearest = candidate;
      minDistance = distance;
    }
  }
  return nearest;
}

/** Returns `; did you mean X?` to append to an error message, or an empty string. */
export function suggestion(word: string, candidates: Iterable<string>): string {
  const nearest = nearestWord(word, candidates);
  return nearest === null ? "" : `; did you mean ${nearest}?`;
}
