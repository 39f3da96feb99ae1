/**
 * MACHINE. This module stores the outcomes of administrative changes. An outcome stays for at least a
 * minute, and then until its room is needed, because a copy without a send time can be of any age.
 */

import * as t from "../../base/encoding/codec.ts";
import { limits } from "../../base/limits.ts";

const TABLE_BYTES = 1024 * 1024;
/**
 * Each user has one such share for retries, and one for first attempts. Only a retry proves that a
 * copy exists, so the first attempts of a starting fleet must not displace it.
 */
const SHARE_BYTES = TABLE_BYTES / 8;
/** This covers the key and the objects of one outcome. */
const ENTRY_BYTES = 256;

export const outcomeFields = {
  /** A hash of the user, the method and the request id. */
  key: t.token,
  user: t.label,
  isRetry: t.flag,
  outcome: t.binary,
};
const storedOutcome = t.record({ ...outcomeFields, timeMs: t.whole });
export const storedOutcomes = t.nullable(t.list(storedOutcome));
export type StoredOutcome = t.Decoded<typeof storedOutcome>;

export class OutcomeTable {
  /** The outcomes are in the order of the log. */
  private readonly outcomes = new Map<string, StoredOutcome>();

  constructor(stored: readonly StoredOutcome[] | null = null) {
    for (const one of stored ?? []) this.insert(one);
  }

  get size(): number {
    return this.outcomes.size;
  }

  find(key: string): StoredOutcome | undefined {
    return this.outcomes.get(key);
  }

  hasRoomFor(added: StoredOutcome): boolean {
    return this.evictionsFor(added) !== null;
  }

  /** Returns false if there is no room. A key keeps its first outcome, but counts as new again. */
  add(given: StoredOutcome): boolean {
    const earlier = this.find(given.key);
    const added = {
      ...given,
      outcome: earlier?.outcome ?? given.outcome,
      isRetry: given.isRetry || earlier?.isRetry === true,
    };
    const evicted = this.evictionsFor(added);
    if (evicted === null) return false;
    for (const { key } of [added, ...evicted]) this.outcomes.delete(key);
    this.insert(added);
    return true;
  }

  store(): StoredOutcome[] | null {
    return this.size === 0 ? null : [...this.outcomes.values()];
  }

  /** A decoded outcome is a view, which would keep its whole entry or snapshot in memory. */
  private insert({ key, user, isRetry, outcome, timeMs }: StoredOutcome): void {
    this.outcomes.set(key, { key, user, isRetry, outcome: outcome.slice(), timeMs });
  }

  /** Retries and first attempts each have half of the table. */
  private evictionsFor(added: StoredOutcome): Set<StoredOutcome> | null {
    const half = this.outcomes.values()
      .filter(({ key, isRetry }) => isRetry === added.isRetry && key !== added.key).toArray();
    const share = half.filter(({ user }) => user === added.user);
    const evicted = new Set<StoredOutcome>();
    for (const [scope, maxBytes] of [[share, SHARE_BYTES], [half, TABLE_BYTES / 2]] as const) {
      const kept = scope.filter((one) => !evicted.has(one));
      let bytes = kept.reduce((sum, one) => sum + bytesOf(one), bytesOf(added));
      for (const oldest of kept) {
        if (bytes <= maxBytes) break;
        if (added.timeMs - oldest.timeMs <= limits.minRequestMemoryMs) return null;
        evicted.add(oldest);
        bytes -= bytesOf(oldest);
      }
    }
    return evicted;
  }
}

function bytesOf({ outcome }: StoredOutcome): number {
  return ENTRY_BYTES + outcome.length;
}
