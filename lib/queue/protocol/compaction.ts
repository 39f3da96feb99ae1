/** PURE. How brokers compact the partitions of a topic, from its options under Kafka's names. */

import * as t from "../../base/codec.ts";
import type { TopicOption } from "./topic_options.ts";

export const compactionSettings = t.record({
  /** A round is due when so many thousandths of the bytes are new since the last one. */
  dirtyPermille: t.whole,
  /** Messages younger than this stay, and so do those that they supersede. */
  lagMs: t.whole,
  /** A round is due, too, when a message has waited so long for one. */
  longestLagMs: t.whole,
  /** How long a message without a value stays at least after it has superseded the others of its key. */
  tombstoneMs: t.whole,
  /** The segment that is being written stays as it is. It ends with this size or age. */
  segmentBytes: t.whole,
  segmentMs: t.whole,
});
export type CompactionSettings = t.Decoded<typeof compactionSettings>;

/** What holds where a topic does not say otherwise. */
export const compactionDefaults = {
  "min.cleanable.dirty.ratio": "0.5",
  "min.compaction.lag.ms": "0",
  "max.compaction.lag.ms": "9223372036854775807",
  "delete.retention.ms": "86400000",
  "segment.bytes": String(64 * 1024 * 1024),
  "segment.ms": "604800000",
} as const;

/** Null for a topic that is not compacted. */
export function compactionOf(options: readonly TopicOption[]): CompactionSettings | null {
  const given = new Map(options.map(({ name, value }) => [name, value]));
  const policies = given.get("cleanup.policy")?.split(",").map((policy) => policy.trim()) ?? [];
  if (!policies.includes("compact")) return null;
  const numberOf = (name: keyof typeof compactionDefaults) =>
    Math.min(Number(given.get(name) ?? compactionDefaults[name]), Number.MAX_SAFE_INTEGER);
  return {
    dirtyPermille: Math.round(numberOf("min.cleanable.dirty.ratio") * 1_000),
    lagMs: numberOf("min.compaction.lag.ms"),
    longestLagMs: numberOf("max.compaction.lag.ms"),
    tombstoneMs: numberOf("delete.retention.ms"),
    segmentBytes: numberOf("segment.bytes"),
    segmentMs: numberOf("segment.ms"),
  };
}
