/**
 * PURE. This module declares the settings `perKey`, `debounce` and `history` of a work group, and
 * their bounds.
 */

import * as t from "../../base/encoding/codec.ts";

/** A new leader starts with full rate counters, which a longer period would make too costly. */
export const MAX_KEY_RATE_PERIOD_MS = 3_600_000;
/** A history is copied from the results, so they must outlast a failover or a short stall. */
export const MIN_HISTORY_RESULTS_MS = 600_000;

/** The limits for each key. A group with this setting is fair, even if both limits are null. */
export const perKeySetting = t.record({
  /** The maximum number of running jobs with one key, which is at least 1. */
  concurrency: t.nullable(t.whole),
  /** The number of jobs with one key that may start within a period. Both are at least 1. */
  rate: t.nullable(t.record({ limit: t.whole, periodMs: t.whole })),
});
export type PerKeySetting = t.Decoded<typeof perKeySetting>;

/** A group with this setting is ordered, and a new job supersedes the waiting one with its key. */
export const debounceSetting = t.record({
  /** The time after which the newest job of a key is due. It may be 0. */
  quietMs: t.whole,
  /** The time after the first job of a burst at which the burst is due. It is at least `quietMs`. */
  longestMs: t.whole,
});
export type DebounceSetting = t.Decoded<typeof debounceSetting>;

export const historySetting = t.record({
  /** The topic that receives an entry for each finished job. */
  topic: t.name,
  /** The topic to which workers append the log lines of jobs, or null if they are not stored. */
  logTopic: t.nullable(t.name),
  /** Whether entries contain the inputs of their jobs. */
  inputs: t.flag,
  /**
   * A history's retention is that of its topics. Earlier releases store a copy here, which may have
   * been refused or replaced, so a stored value must be neither applied nor reported.
   */
  keepMs: t.nullable(t.whole),
  keepBytes: t.nullable(t.whole),
});
export type HistorySetting = t.Decoded<typeof historySetting>;

/** Returns the topics of a history, or none if there is no history. */
export function topicsOfHistory(history: HistorySetting | null | undefined): string[] {
  if (!history) return [];
  return history.logTopic === null ? [history.topic] : [history.topic, history.logTopic];
}

export function withoutRetention(history: HistorySetting | null): HistorySetting | null {
  return history && { ...history, keepMs: null, keepBytes: null };
}
