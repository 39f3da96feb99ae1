/**
 * PURE. This module converts between a topic's settings under Kafka's names and the form in which
 * the managers store them. Retention limits are stored as numbers, which the rest of trilog uses,
 * and all other settings as strings. If a number cannot represent the configured value (for
 * example, a topic that is only compacted has no retention limit), the string is stored too.
 */

import { HIGHEST_LEVEL, THIRD_LEVEL } from "../../base/levels.ts";
import { limits } from "../../base/limits.ts";
import { LARGE_MESSAGES, MAX_MESSAGE_BYTES } from "../protocol/mod.ts";
import type { TopicSettings } from "../protocol/metadata.ts";
import { kafkaError, KafkaRefusal } from "./error_codes.ts";
import { legacySettings, listOf, settingOf, topicSettings } from "./topic_settings.ts";

/** Kafka's codes for the source of a setting's value. */
export const ConfigSource = { topic: 1, broker: 4, default: 5, group: 8 } as const;

/** The configuration of a topic as the managers store it. */
export interface TopicConfig {
  readonly settings: TopicSettings;
  readonly options: ReadonlyMap<string, string>;
}

export const NO_CONFIG: TopicConfig = {
  settings: { retentionBytes: 0, retentionMs: 0 },
  options: new Map(),
};

/** The retention settings by their Kafka names. "No limit" is -1 in Kafka and 0 in trilog. */
const retention: Readonly<Record<string, keyof TopicSettings>> = {
  "retention.bytes": "retentionBytes",
  "retention.ms": "retentionMs",
};

/** A change to one setting. A null value resets the setting to its default. */
export interface Setting {
  readonly name: string;
  readonly value: string | null;
}

/** Returns the configuration that results from applying `changes`. Throws {@link KafkaRefusal}. */
export function changedConfig(
  current: TopicConfig,
  changes: readonly Setting[],
  level: number = HIGHEST_LEVEL,
): TopicConfig {
  const configured = explicitSettings(current);
  for (const { name, value } of changes) {
    const setting = settingOf(name);
    if (setting === undefined) throw invalidConfigError(name, "there is no such setting");
    if (value === null) configured.delete(name);
    else if (setting.accepts(value)) configured.set(name, value);
    else {throw invalidConfigError(
        name,
        `the value ${JSON.stringify(value.slice(0, 100))} is not supported`,
      );}
  }
  const unrelatedOptions = [...current.options].filter(([name]) => settingOf(name) === undefined);
  const options = new Map([...unrelatedOptions, ...configured]);
  if (changes.some(({ name }) => name === MAX_MESSAGE_BYTES)) {
    applyMessageLimit(options, current, level);
  }
  const effectiveLimit = (name: string) =>
    deletesOldMessages(configured) ? parseLimit(configured.get(name)) : 0;
  const settings = {
    retentionBytes: effectiveLimit("retention.bytes"),
    retentionMs: effectiveLimit("retention.ms"),
  };
  for (const [name, field] of Object.entries(retention)) {
    if (configured.get(name) === limitToText(settings[field])) options.delete(name);
  }
  return { settings, options };
}

/** Updates `options` after a client has set or reset the size limit. Throws if it is too high. */
function applyMessageLimit(
  options: Map<string, string>,
  current: TopicConfig,
  level: number,
): void {
  const value = options.get(MAX_MESSAGE_BYTES);
  const bytes = Number(value ?? 0);
  if (bytes > limits.largeMessageBytes) {
    const reason = `${bytes} exceeds the highest limit, which is ${limits.largeMessageBytes}`;
    throw invalidConfigError(MAX_MESSAGE_BYTES, reason);
  }
  if (bytes > limits.batchBytes && level < THIRD_LEVEL) {
    const reason = `a limit above ${limits.batchBytes} needs feature level ${THIRD_LEVEL}; ` +
      "`trilog cluster level` lists the servers that must be upgraded first";
    throw invalidConfigError(MAX_MESSAGE_BYTES, reason);
  }
  if (bytes > limits.batchBytes) options.set(LARGE_MESSAGES, "true");
  else if (value !== current.options.get(MAX_MESSAGE_BYTES)) options.delete(LARGE_MESSAGES);
}

/**
 * Returns the changes that the managers must apply to turn the options of `current` into the
 * options of `requested`. Options are the settings that are stored as strings.
 */
export function differences(current: TopicConfig, requested: TopicConfig): Setting[] {
  const names = new Set([...current.options.keys(), ...requested.options.keys()]);
  return [...names]
    .filter((name) => current.options.get(name) !== requested.options.get(name))
    .map((name) => ({ name, value: requested.options.get(name) ?? null }));
}

/** Returns the explicitly configured settings, by name. */
export function explicitSettings({ settings, options }: TopicConfig): Map<string, string> {
  const configured = new Map([...options].filter(([name]) => settingOf(name) !== undefined));
  for (const [name, field] of Object.entries(retention)) {
    const limit = settings[field];
    const storedLimit = deletesOldMessages(options) ? parseLimit(options.get(name)) : 0;
    // The number and the stored string differ if a client changed only the number. The number then
    // takes precedence.
    if (limit !== storedLimit) configured.set(name, limitToText(limit));
  }
  return configured;
}

/** Returns whether the cleanup policy deletes old messages. */
function deletesOldMessages(configured: ReadonlyMap<string, string>): boolean {
  const policy = configured.get("cleanup.policy");
  return policy === undefined || listOf(policy).includes("delete");
}

function limitToText(limit: number): string {
  return String(limit || -1);
}

/**
 * Converts a Kafka retention value to a trilog limit. Kafka's 0 (retain nothing) becomes 1, the
 * smallest limit. A value that is negative or not a safe integer becomes 0 (no limit).
 */
function parseLimit(text: string | undefined): number {
  const limit = Number(text ?? -1);
  if (limit < 0 || !Number.isSafeInteger(limit)) return 0;
  return Math.max(1, limit);
}

/** Returns the effective value of a setting, whether or not it was set explicitly. */
export function effectiveValue(config: TopicConfig, name: string): string {
  const setting = settingOf(name);
  const configured = explicitSettings(config).get(name);
  if (name === MAX_MESSAGE_BYTES && configured !== undefined) {
    const isRaised = config.options.get(LARGE_MESSAGES) === "true";
    return isRaised ? configured : String(Math.min(Number(configured), limits.batchBytes));
  }
  return configured === undefined
    ? setting?.defaultValue ?? ""
    : setting?.effectiveValue?.(configured) ?? configured;
}

function invalidConfigError(name: string, reason: string): KafkaRefusal {
  const truncatedName = name.slice(0, 100);
  return new KafkaRefusal(
    kafkaError.invalidConfig,
    `Cannot change the topic setting ${truncatedName}: ${reason}`,
  );
}

/** A setting as DescribeConfigs reports it. */
export interface DescribedSetting {
  readonly name: string;
  readonly value: string;
  readonly defaultValue: string;
  readonly isDefault: boolean;
  readonly type: number;
  readonly documentation: string;
}

export function describeSettings(config: TopicConfig): DescribedSetting[] {
  const configured = explicitSettings(config);
  const legacyNames = Object.keys(legacySettings).filter((name) => configured.has(name));
  return [...Object.keys(topicSettings), ...legacyNames].map((name) => {
    const { defaultValue, type, documentation } = settingOf(name)!;
    const isDefault = !configured.has(name);
    return {
      name,
      value: effectiveValue(config, name),
      defaultValue,
      isDefault,
      type,
      documentation,
    };
  });
}
