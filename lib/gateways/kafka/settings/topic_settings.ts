/**
 * PURE. This module lists every topic setting of Kafka 4.4, with its valid values, its default and
 * its effect in trilog. Most settings have no effect. They are stored and reported because programs
 * read them back.
 */

import { limits } from "../../../base/limits.ts";
import { compactionDefaults } from "../../../protocol/topics/compaction.ts";

/** Kafka's codes for the types of settings. */
export const SettingType = {
  flag: 1,
  text: 2,
  int: 3,
  short: 4,
  long: 5,
  double: 6,
  list: 7,
} as const;

export interface TopicSetting {
  readonly type: (typeof SettingType)[keyof typeof SettingType];
  /** The value that applies if the topic does not set one. */
  readonly defaultValue: string;
  readonly documentation: string;
  accepts(value: string): boolean;
  /**
   * Returns the value that takes effect when a client sets a valid value. The two values differ if
   * the client's value would weaken a guarantee or exceed a limit of the cluster.
   */
  readonly effectiveValue?: (value: string) => string;
}

/**
 * Returns a value as Kafka reports it, for example `5` for ` +05`. Text that is not of the given
 * type is only trimmed.
 */
export function canonicalValue(type: TopicSetting["type"], given: string): string {
  const value = given.trim();
  if (type === SettingType.list) return [...new Set(listItems(value))].join(",");
  if (type === SettingType.flag) return value.toLowerCase();
  if (type === SettingType.double) return DECIMAL.test(value) ? doubleText(Number(value)) : value;
  const isInteger = type !== SettingType.text && /^[+-]?\d{1,30}$/.test(value);
  return isInteger ? String(BigInt(value)) : value;
}

const DECIMAL = /^[+-]?(\d+(\.\d*)?|\.\d+)(e[+-]?\d+)?$/i;

/** Formats a number from 0 to 1 as Java does. */
function doubleText(value: number): string {
  if (Number.isInteger(value)) return value.toFixed(1);
  if (value >= 0.001) return String(value);
  return value.toExponential().replace(/^(\d)e/, "$1.0e").toUpperCase();
}

const MAX_INT = 2n ** 31n - 1n;
const MAX_LONG = 2n ** 63n - 1n;
const FOREVER = String(MAX_LONG);

function numberWithin(type: "int" | "long", min: bigint, max: bigint) {
  return (defaultValue: string, documentation: string): TopicSetting => ({
    type: SettingType[type],
    defaultValue,
    documentation,
    accepts: (value) => /^-?\d{1,19}$/.test(value) && BigInt(value) >= min && BigInt(value) <= max,
  });
}
const int = (min: number, max = Number(MAX_INT)) => numberWithin("int", BigInt(min), BigInt(max));
const long = (min: number) => numberWithin("long", BigInt(min), MAX_LONG);

function oneOf(
  words: readonly string[],
  defaultValue: string,
  documentation: string,
): TopicSetting {
  const accepts = (value: string) => words.includes(value);
  return { type: SettingType.text, defaultValue, documentation, accepts };
}

/** Returns a setting whose effective value is always `value`, whichever valid value is set. */
function fixed(kind: ReturnType<typeof int>, value: string, documentation: string): TopicSetting {
  return { ...kind(value, documentation), effectiveValue: () => value };
}

/**
 * Returns a boolean setting. If the parameter `only` is given, the setting accepts no value other
 * than false. It is given for settings in which true would enable a feature that trilog lacks.
 */
function flag(defaultValue: string, documentation: string, only?: "false"): TopicSetting {
  const accepts = (value: string) =>
    only === undefined ? /^(true|false)$/i.test(value) : value === only;
  return { type: SettingType.flag, defaultValue, documentation, accepts };
}

function list(
  defaultValue: string,
  documentation: string,
  accepts: (item: string) => boolean,
): TopicSetting {
  const acceptsAll = (value: string) => listItems(value).every(accepts);
  return { type: SettingType.list, defaultValue, documentation, accepts: acceptsAll };
}

/** Like {@link listOf}, but keeps empty items, which are invalid. */
function listItems(value: string): string[] {
  return value === "" ? [] : value.split(",").map((item) => item.trim());
}

/** Returns a list of throttled replicas, which is `*` or has items `PARTITION:BROKER`. */
function throttledReplicas(): TopicSetting {
  const pairs = list("", NO_THROTTLING_DOC, (item) => /^(\d+:\d+)?$/.test(item));
  return { ...pairs, accepts: (value) => value === "*" || pairs.accepts(value) };
}

/** Splits a comma-separated list into its items. */
export function listOf(value: string): string[] {
  return value.split(",").map((item) => item.trim()).filter((item) => item !== "");
}

const NO_EFFECT_DOC = "This setting is stored and reported, but has no effect in trilog.";
const NO_REMOTE_STORAGE_DOC = "There is no remote storage. " + NO_EFFECT_DOC;
const SEGMENT_DOC =
  "The active segment is not compacted. It is closed at this size or age (at least 1 MiB " +
  "or 1 second), or earlier if compaction or retention requires it.";
const DURABILITY_DOC =
  "Every message is flushed to disk on a majority of replicas before it is acknowledged.";
const NO_THROTTLING_DOC = "Replication is not throttled. " + NO_EFFECT_DOC;
const LEGACY_DOC = "Only earlier versions of Kafka have this setting. " + NO_EFFECT_DOC;

export const topicSettings: Readonly<Record<string, TopicSetting>> = {
  "cleanup.policy": list(
    "delete",
    `With "delete", old messages are deleted according to retention.ms and ` +
      `retention.bytes. With "compact", the last message of each key is retained. With ` +
      `"compact,delete", both apply.`,
    (item) => item === "compact" || item === "delete",
  ),
  "compression.gzip.level": {
    ...int(-1, 9)("-1", NO_EFFECT_DOC),
    accepts: (value) => /^(-1|[1-9])$/.test(value),
  },
  "compression.lz4.level": int(1, 17)("9", NO_EFFECT_DOC),
  "compression.type": oneOf(
    ["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"],
    "producer",
    "Batches keep the compression that their producers chose. " + NO_EFFECT_DOC,
  ),
  "compression.zstd.level": int(-131_072, 22)("3", NO_EFFECT_DOC),
  "delete.retention.ms": long(0)(
    compactionDefaults["delete.retention.ms"],
    "The minimum time for which a compacted topic retains a tombstone, in milliseconds.",
  ),
  "errors.deadletterqueue.group.enable": flag(
    "false",
    "Share groups keep a list of their dead messages instead of using a dead-letter topic.",
    "false",
  ),
  "file.delete.delay.ms": long(0)("60000", NO_EFFECT_DOC),
  "flush.messages": fixed(long(1), "1", DURABILITY_DOC),
  "flush.ms": fixed(long(0), "0", DURABILITY_DOC),
  "follower.replication.throttled.replicas": throttledReplicas(),
  "index.interval.bytes": int(0)("4096", NO_EFFECT_DOC),
  "leader.replication.throttled.replicas": throttledReplicas(),
  "local.retention.bytes": long(-2)("-2", NO_REMOTE_STORAGE_DOC),
  "local.retention.ms": long(-2)("-2", NO_REMOTE_STORAGE_DOC),
  "max.compaction.lag.ms": long(1)(
    compactionDefaults["max.compaction.lag.ms"],
    "A partition is compacted once a message has remained uncompacted for this long, " +
      "regardless of the dirty ratio.",
  ),
  "max.decompressed.message.bytes": fixed(
    int(1),
    String(limits.largeRecordBytes),
    "The maximum uncompressed size of a message, including its key and headers.",
  ),
  "max.message.bytes": int(0)(
    String(limits.batchBytes),
    "The maximum size of a batch from a Kafka client, after compression. It can be raised to " +
      `${limits.largeMessageBytes}.`,
  ),
  "message.timestamp.after.max.ms": long(0)(
    FOREVER,
    "A message from a Kafka client is refused if its timestamp is more than this far in " +
      "the future.",
  ),
  "message.timestamp.before.max.ms": long(0)(
    FOREVER,
    "A message from a Kafka client is refused if its timestamp is more than this far in " +
      "the past.",
  ),
  "message.timestamp.type": oneOf(
    ["CreateTime", "LogAppendTime"],
    "CreateTime",
    "With LogAppendTime, the messages of Kafka clients get the broker's time.",
  ),
  "min.cleanable.dirty.ratio": {
    type: SettingType.double,
    defaultValue: compactionDefaults["min.cleanable.dirty.ratio"],
    documentation:
      "A partition is compacted again when this fraction of its bytes has been written " +
      "since the last compaction.",
    accepts: (value) => DECIMAL.test(value) && Number(value) >= 0 && Number(value) <= 1,
  },
  "min.compaction.lag.ms": long(0)(
    compactionDefaults["min.compaction.lag.ms"],
    "Compaction retains messages that are younger than this, and the messages that they " +
      "supersede.",
  ),
  // The effective value depends on the number of replicas; see `configs.ts`.
  "min.insync.replicas": int(1, 3)(
    "2",
    "Every message is on two of three replicas, or on three of five, before it is acknowledged. " +
      "A cluster of one or two servers needs only one replica.",
  ),
  "preallocate": flag("false", NO_EFFECT_DOC),
  "remote.copy.lag.bytes": long(-1)("-1", NO_REMOTE_STORAGE_DOC),
  "remote.copy.lag.ms": long(-1)("0", NO_REMOTE_STORAGE_DOC),
  "remote.log.copy.disable": flag("false", NO_REMOTE_STORAGE_DOC),
  "remote.log.delete.on.disable": flag("false", NO_REMOTE_STORAGE_DOC),
  "remote.storage.enable": flag("false", "There is no remote storage.", "false"),
  "retention.bytes": numberWithin("long", -MAX_LONG - 1n, MAX_LONG)(
    "-1",
    "The minimum number of bytes retained per partition, or -1 for no limit. Older " +
      "segments are deleted.",
  ),
  "retention.ms": long(-1)(
    "-1",
    "The minimum time for which messages are retained, in milliseconds, or -1 for no limit.",
  ),
  "segment.bytes": int(1)(compactionDefaults["segment.bytes"], SEGMENT_DOC),
  "segment.index.bytes": int(4)("10485760", NO_EFFECT_DOC),
  "segment.jitter.ms": long(0)("0", NO_EFFECT_DOC),
  "segment.ms": long(1)(compactionDefaults["segment.ms"], SEGMENT_DOC),
  "unclean.leader.election.enable": fixed(
    flag,
    "false",
    "A replica that lacks acknowledged messages is never elected leader.",
  ),
};

/**
 * The settings that Kafka has removed but that programs still send. They are reported only if they
 * were set.
 */
export const legacySettings: Readonly<Record<string, TopicSetting>> = {
  "message.downconversion.enable": flag("true", LEGACY_DOC),
  "message.format.version": {
    ...oneOf([], "3.0", LEGACY_DOC),
    accepts: (value) => /^\d+\.\d/.test(value),
  },
  "message.timestamp.difference.max.ms": long(0)(FOREVER, LEGACY_DOC),
};

export function settingOf(name: string): TopicSetting | undefined {
  const settings = Object.hasOwn(topicSettings, name) ? topicSettings : legacySettings;
  return Object.hasOwn(settings, name) ? settings[name] : undefined;
}
