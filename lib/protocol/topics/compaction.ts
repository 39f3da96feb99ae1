/**
 * PURE. This module derives the compaction settings of a topic from its options, which use Kafka's
 * names.
 */

import * as t from "../../base/encoding/codec.ts";
import { isUntilDone, type TopicOption } from "./topic_options.ts";

export const compactionSettings = t.record({
  /**
   * Compaction is due when this many thousandths of the bytes were written since the last
   * compaction.
   */
  dirtyPermille: t.whole,
  /** Messages younger than this are kept, and so are the messages that they supersede. */
  lagMs: t.whole,
  /** Compaction is also due when a message has remained uncompacted for this long. */
  longestLagMs: t.whole,
  /**
   * The minimum time for which a tombstone (a message without a value) is kept after it has
   * superseded the other messages of its key.
   */
  tombstoneMs: t.whole,
  /** The size at which the active segment, which is never compacted, is closed. */
  segmentBytes: t.whole,
  /** The age at which the active segment is closed. */
  segmentMs: t.whole,
});
export type CompactionSettings = t.Decoded<typeof compactionSettings>;

/** The defaults for options that a topic does not set. */
export const compactionDefaults = {
  "min.cleanable.dirty.ratio": "0.5",
  "min.compaction.lag.ms": "0",
  "max.compaction.lag.ms": "9223372036854775807",
  "delete.retention.ms": "86400000",
  "segment.bytes": String(64 * 1024 * 1024),
  "segment.ms": "604800000",
} as const;

function asksForCompaction(options: readonly TopicOption[]): boolean {
  const policies = options.findLast(({ name }) => name === "cleanup.policy")?.value.split(",");
  return policies?.some((policy) => policy.trim() === "compact") ?? false;
}

/** Why no topic may be both compacted and `--until-done`, and no work group may read a compacted one. */
export const COMPACTION_DELETES_JOBS: string =
  "compaction would delete unfinished jobs. To run only the last job of each key, use debouncing";

/** Whether options ask both for compaction and for keeping every message until it is done. */
export function compactsJobs(options: readonly TopicOption[]): boolean {
  return asksForCompaction(options) && isUntilDone(options);
}

/**
 * Returns the compaction settings, or null if the topic is not compacted. A stored topic may also be
 * `--until-done`, which then takes precedence.
 */
export function compactionOf(options: readonly TopicOption[]): CompactionSettings | null {
  if (!asksForCompaction(options) || isUntilDone(options)) return null;
  const valuesByName = new Map(options.map(({ name, value }) => [name, value]));
  const numberOf = (name: keyof typeof compactionDefaults) =>
    Math.min(Number(valuesByName.get(name) ?? compactionDefaults[name]), Number.MAX_SAFE_INTEGER);
  return {
    dirtyPermille: Math.round(numberOf("min.cleanable.dirty.ratio") * 1_000),
    lagMs: numberOf("min.compaction.lag.ms"),
    longestLagMs: numberOf("max.compaction.lag.ms"),
    tombstoneMs: numberOf("delete.retention.ms"),
    segmentBytes: numberOf("segment.bytes"),
    segmentMs: numberOf("segment.ms"),
  };
}
