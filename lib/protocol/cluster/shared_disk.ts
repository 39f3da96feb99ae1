/** PURE. The brokers of one server usually share a disk, and the first of them decides for all. */

import * as t from "../../base/encoding/codec.ts";
import { harmlessBecause } from "../../base/requests/effects.ts";
import { method } from "../method.ts";

const topicChange = t.record({
  topic: t.text,
  /** The present size of its logs. */
  sizeBytes: t.whole,
  /** What its own writes have added, and what retention and compaction have removed. */
  addedBytes: t.whole,
  removedBytes: t.whole,
  /** The part of `addedBytes` that producers wrote, and that does not replace what was just removed. */
  grownBytes: t.whole,
});
export type TopicChange = t.Decoded<typeof topicChange>;

const logChanges = t.record({
  /** The internal logs are one of these topics. */
  topics: t.list(topicChange),
  /** Old messages that have arrived in a rebuild, a move, a catch-up or a restore. */
  copiedBytes: t.whole,
  /** The size of the replicas that have left. */
  departedBytes: t.whole,
});
/** How the logs of a broker have changed since they were last measured. */
export type LogChanges = t.Decoded<typeof logChanges>;

const brokerUsage = t.record({
  /** The size of its logs, checkpoints and spare file. */
  usedBytes: t.whole,
  spareBytes: t.whole,
  needsMargin: t.flag,
  /** Whether it refuses any writer. */
  isShort: t.flag,
});
export type BrokerUsage = t.Decoded<typeof brokerUsage>;

const grower = t.record({
  topic: t.text,
  /** Its growth within the last 1 to 2 % of the disk. */
  bytes: t.whole,
  /** The free space, including the spare files, when it was last named. */
  freeBytes: t.whole,
});
export type Grower = t.Decoded<typeof grower>;

const diskDecision = t.record({
  marginBytes: t.whole,
  /** The further free space without which the margin cannot begin, or reach a configured size. */
  marginMissingBytes: t.whole,
  /** The space that all brokers of the disk use. */
  usedBytes: t.whole,
  /** The topic is empty if other files grow fastest. */
  forecast: t.nullable(t.record({ topic: t.text, seconds: t.whole })),
  grower: t.nullable(grower),
});
export type DiskDecision = t.Decoded<typeof diskDecision>;

/**
 * Gives another broker of the caller's server the last decision, and returns its share of the disk,
 * or null if it is on another device. Both run the same binary, so this needs no feature level.
 */
export const shareDiskMethod = method(
  "broker.share_disk",
  harmlessBecause("the next call replaces its decision a second later"),
  { firstBroker: t.text, device: t.text, decision: t.nullable(diskDecision) },
  { share: t.nullable(t.record({ usage: brokerUsage, changes: logChanges })) },
);
