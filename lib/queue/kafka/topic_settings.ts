/**
 * PURE. Every setting that a topic has in Kafka 4.4: which values it takes, what holds where none is
 * given, and what it does here. Most have nothing to do here: they are kept and shown, since programs read
 * them back.
 */

import { limits } from "../../base/limits.ts";
import { compactionDefaults } from "../protocol/compaction.ts";

/** Kafka's numbers for the types of settings. */
export const SettingType = { flag: 1, text: 2, int: 3, long: 5, double: 6, list: 7 } as const;

export interface TopicSetting {
  readonly type: (typeof SettingType)[keyof typeof SettingType];
  /** What holds where the topic does not set it. */
  readonly byDefault: string;
  readonly documentation: string;
  accepts(value: string): boolean;
  /** What holds of an accepted value: less than a promise of the cluster, or more than its limits, cannot be had. */
  readonly holds?: (value: string) => string;
}

const LARGEST_INT = 2n ** 31n - 1n;
const LARGEST_LONG = 2n ** 63n - 1n;
const FOREVER = String(LARGEST_LONG);

function numberWithin(type: "int" | "long", least: bigint, most: bigint) {
  return (byDefault: string, documentation: string): TopicSetting => ({
    type: SettingType[type],
    byDefault,
    documentation,
    accepts: (value) =>
      /^-?\d{1,19}$/.test(value) && BigInt(value) >= least && BigInt(value) <= most,
  });
}
const int = (least: number, most = Number(LARGEST_INT)) =>
  numberWithin("int", BigInt(least), BigInt(most));
const long = (least: number) => numberWithin("long", BigInt(least), LARGEST_LONG);

function word(words: readonly string[], byDefault: string, documentation: string): TopicSetting {
  const accepts = (value: string) => words.includes(value);
  return { type: SettingType.text, byDefault, documentation, accepts };
}

/** A setting whose value is `value` here, whatever is accepted. */
function fixed(kind: ReturnType<typeof int>, value: string, documentation: string): TopicSetting {
  return { ...kind(value, documentation), holds: () => value };
}

/** `only`: where the other value would ask for what is not there. */
function flag(byDefault: string, documentation: string, only?: "false"): TopicSetting {
  const accepts = (value: string) =>
    only === undefined ? /^(true|false)$/i.test(value) : value === only;
  return { type: SettingType.flag, byDefault, documentation, accepts };
}

function list(
  byDefault: string,
  documentation: string,
  accepts: (item: string) => boolean,
): TopicSetting {
  const acceptsAll = (value: string) => listOf(value).every(accepts);
  return { type: SettingType.list, byDefault, documentation, accepts: acceptsAll };
}

/** The items of a list, as Kafka writes it. */
export function listOf(value: string): string[] {
  return value.split(",").map((item) => item.trim()).filter((item) => item !== "");
}

const KEPT_ONLY = "Kept and shown; it changes nothing here.";
const NO_TIERS = "There is no remote storage. " + KEPT_ONLY;
const OF_SEGMENTS =
  "The segment that is being written is not compacted. It ends with this size or age, a mebibyte or a " +
  "second at least, and earlier where compaction or retention needs it.";
const DURABLE = "Every message is on the disks of a majority before it is acknowledged.";
const THROTTLED = "Replication is not throttled. " + KEPT_ONLY;
const OLDER = "A setting of earlier versions of Kafka. " + KEPT_ONLY;

/** What brokers take of a batch; a larger limit does not raise it. */
const largestBatch = (value: string) => String(Math.min(Number(value), limits.batchBytes));

export const topicSettings: Readonly<Record<string, TopicSetting>> = {
  "cleanup.policy": list(
    "delete",
    "delete: old messages go by retention.ms and retention.bytes. compact: the last message of each key " +
      "stays. compact,delete: both.",
    (item) => item === "compact" || item === "delete",
  ),
  "compression.gzip.level": int(-1, 9)("-1", KEPT_ONLY),
  "compression.lz4.level": int(1, 17)("9", KEPT_ONLY),
  "compression.type": word(
    ["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"],
    "producer",
    "Batches stay as their producers have compressed them. " + KEPT_ONLY,
  ),
  "compression.zstd.level": int(-131_072, 22)("3", KEPT_ONLY),
  "delete.retention.ms": long(0)(
    compactionDefaults["delete.retention.ms"],
    "How long a message without a value stays at least in a compacted topic, in milliseconds.",
  ),
  "errors.deadletterqueue.group.enable": flag(
    "false",
    "Share groups keep their dead messages listed.",
    "false",
  ),
  "file.delete.delay.ms": long(0)("60000", KEPT_ONLY),
  "flush.messages": fixed(long(1), "1", DURABLE),
  "flush.ms": fixed(long(0), "0", DURABLE),
  "follower.replication.throttled.replicas": list("", THROTTLED, () => true),
  "index.interval.bytes": int(0)("4096", KEPT_ONLY),
  "leader.replication.throttled.replicas": list("", THROTTLED, () => true),
  "local.retention.bytes": long(-2)("-2", NO_TIERS),
  "local.retention.ms": long(-2)("-2", NO_TIERS),
  "max.compaction.lag.ms": long(1)(
    compactionDefaults["max.compaction.lag.ms"],
    "A compacted partition is compacted when a message has waited so long for that, however little is new.",
  ),
  "max.decompressed.message.bytes": fixed(
    int(1),
    String(limits.recordBytes),
    "The largest message with its key and headers, unpacked.",
  ),
  "max.message.bytes": {
    ...int(0)(
      String(limits.batchBytes),
      "The largest batch that a Kafka client may send, compressed. No batch may be larger than " +
        `${limits.batchBytes} bytes.`,
    ),
    holds: largestBatch,
  },
  "message.timestamp.after.max.ms": long(0)(
    FOREVER,
    "Messages of Kafka clients with a later time than this from now are refused.",
  ),
  "message.timestamp.before.max.ms": long(0)(
    FOREVER,
    "Messages of Kafka clients with an earlier time than this before now are refused.",
  ),
  "message.timestamp.type": word(
    ["CreateTime", "LogAppendTime"],
    "CreateTime",
    "LogAppendTime: the latest message of a Kafka client's batch gets the broker's time, the others keep " +
      "their distance to it.",
  ),
  "min.cleanable.dirty.ratio": {
    type: SettingType.double,
    byDefault: compactionDefaults["min.cleanable.dirty.ratio"],
    documentation:
      "A compacted partition is compacted again when this part of its bytes is new since the last time.",
    accepts: (value) => value.trim() !== "" && Number(value) >= 0 && Number(value) <= 1,
  },
  "min.compaction.lag.ms": long(0)(
    compactionDefaults["min.compaction.lag.ms"],
    "Messages younger than this stay in a compacted topic, and so do those that they supersede.",
  ),
  "min.insync.replicas": fixed(
    int(1, 2),
    "2",
    "Every message is on two of the three replicas before it is acknowledged.",
  ),
  "preallocate": flag("false", KEPT_ONLY),
  "remote.copy.lag.bytes": long(-1)("-1", NO_TIERS),
  "remote.copy.lag.ms": long(-1)("0", NO_TIERS),
  "remote.log.copy.disable": flag("false", NO_TIERS),
  "remote.log.delete.on.disable": flag("false", NO_TIERS),
  "remote.storage.enable": flag("false", "There is no remote storage.", "false"),
  "retention.bytes": long(-1)(
    "-1",
    "Bytes of each partition that are kept at least; -1: all. Older segments are dropped.",
  ),
  "retention.ms": long(-1)(
    "-1",
    "How long messages are kept at least, in milliseconds; -1: always.",
  ),
  "segment.bytes": int(1)(compactionDefaults["segment.bytes"], OF_SEGMENTS),
  "segment.index.bytes": int(4)("10485760", KEPT_ONLY),
  "segment.jitter.ms": long(0)("0", KEPT_ONLY),
  "segment.ms": long(1)(compactionDefaults["segment.ms"], OF_SEGMENTS),
  "unclean.leader.election.enable": fixed(
    flag,
    "false",
    "A replica that lacks acknowledged messages never leads.",
  ),
};

/** Settings that Kafka no longer has, and that programs still give: shown only where they were given. */
export const formerSettings: Readonly<Record<string, TopicSetting>> = {
  "message.downconversion.enable": flag("true", OLDER),
  "message.format.version": {
    ...word([], "3.0", OLDER),
    accepts: (value) => /^\d+\.\d/.test(value),
  },
  "message.timestamp.difference.max.ms": long(0)(FOREVER, OLDER),
};

export function settingOf(name: string): TopicSetting | undefined {
  const settings = Object.hasOwn(topicSettings, name) ? topicSettings : formerSettings;
  return Object.hasOwn(settings, name) ? settings[name] : undefined;
}
