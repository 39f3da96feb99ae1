/**
 * PURE. This module derives the compaction settings of a topic from its options, which use Kafka's
 * names.
 */

import * as t from "../../base/encoding/codec.ts";
import type { TopicOption } from "./topic_options.ts";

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

/** Returns the compaction settings, or null if the topic is not compacted. */
export function compactionOf(options: readonly TopicOption[]): CompactionSettings | null {
  const valuesByName = new Map(options.map(({ name, value }) => [name, value]));
  const policies = valuesByName.get("cleanup.policy")?.split(",").map((policy) => policy.trim()) ??
    [];
  if (!policies.includes("compact")) return null;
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
