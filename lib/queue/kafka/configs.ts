/**
 * PURE. The settings of a topic under Kafka's names, and what the managers keep of them: retention as
 * numbers, which all of trilog works with, and the others as texts. Where these numbers do not say what
 * was set (a topic that is only compacted has no limits), the text is kept as well.
 */

import type { TopicSettings } from "../protocol/metadata.ts";
import { kafkaError, KafkaRefusal } from "./error_codes.ts";
import { formerSettings, listOf, settingOf, topicSettings } from "./topic_settings.ts";

/** Where a value comes from, in Kafka's numbers. */
export const ConfigSource = { topic: 1, broker: 4, default: 5, group: 8 } as const;

/** What the managers keep. */
export interface TopicConfig {
  readonly settings: TopicSettings;
  readonly options: ReadonlyMap<string, string>;
}

export const NO_CONFIG: TopicConfig = {
  settings: { retentionBytes: 0, retentionMs: 0 },
  options: new Map(),
};

/** Kafka's names of the limits that all of trilog knows; its value for "no limit" is -1, ours is 0. */
const retention: Readonly<Record<string, keyof TopicSettings>> = {
  "retention.bytes": "retentionBytes",
  "retention.ms": "retentionMs",
};

/** A setting that is given or taken back (null); others stay as they are. */
export interface Setting {
  readonly name: string;
  readonly value: string | null;
}

/** What follows from `changes`. Throws {@link KafkaRefusal}. */
export function changedConfig(present: TopicConfig, changes: readonly Setting[]): TopicConfig {
  const given = givenSettings(present);
  for (const { name, value } of changes) {
    const setting = settingOf(name);
    if (setting === undefined) throw refused(name, "there is no such setting");
    if (value === null) given.delete(name);
    else if (setting.accepts(value)) given.set(name, value);
    else throw refused(name, `${JSON.stringify(value.slice(0, 100))} cannot be had`);
  }
  const ofOthers = [...present.options].filter(([name]) => settingOf(name) === undefined);
  const options = new Map([...ofOthers, ...given]);
  const limitsOf = (name: string) => isDeleting(given) ? limitOf(given.get(name)) : 0;
  const settings = {
    retentionBytes: limitsOf("retention.bytes"),
    retentionMs: limitsOf("retention.ms"),
  };
  for (const [name, field] of Object.entries(retention)) {
    if (given.get(name) === textOf(settings[field])) options.delete(name);
  }
  return { settings, options };
}

/** The settings that differ, for the managers. */
export function differences(present: TopicConfig, wanted: TopicConfig): Setting[] {
  const names = new Set([...present.options.keys(), ...wanted.options.keys()]);
  return [...names]
    .filter((name) => present.options.get(name) !== wanted.options.get(name))
    .map((name) => ({ name, value: wanted.options.get(name) ?? null }));
}

/** All that was set, by name. */
export function givenSettings({ settings, options }: TopicConfig): Map<string, string> {
  const given = new Map([...options].filter(([name]) => settingOf(name) !== undefined));
  for (const [name, field] of Object.entries(retention)) {
    const limit = settings[field];
    const keptLimit = isDeleting(options) ? limitOf(options.get(name)) : 0;
    // The limit was changed by a client that does not know the text.
    if (limit !== keptLimit) given.set(name, textOf(limit));
  }
  return given;
}

/** Whether old messages go. */
function isDeleting(given: ReadonlyMap<string, string>): boolean {
  const policy = given.get("cleanup.policy");
  return policy === undefined || listOf(policy).includes("delete");
}

function textOf(limit: number): string {
  return String(limit || -1);
}

/** Kafka keeps nothing with 0, the smallest limit here is 1; what no number can say is no limit. */
function limitOf(text: string | undefined): number {
  const limit = Number(text ?? -1);
  if (limit < 0 || !Number.isSafeInteger(limit)) return 0;
  return Math.max(1, limit);
}

/** What holds of a setting, whether it is set or not. */
export function valueOf(config: TopicConfig, name: string): string {
  const setting = settingOf(name);
  const given = givenSettings(config).get(name);
  return given === undefined ? setting?.byDefault ?? "" : setting?.holds?.(given) ?? given;
}

function refused(name: string, state: string): KafkaRefusal {
  const shown = name.slice(0, 100);
  return new KafkaRefusal(kafkaError.invalidConfig, `Cannot set ${shown} of a topic: ${state}`);
}

/** A setting as clients read it. */
export interface DescribedSetting {
  readonly name: string;
  readonly value: string;
  readonly byDefault: string;
  readonly isDefault: boolean;
  readonly type: number;
  readonly documentation: string;
}

export function describeSettings(config: TopicConfig): DescribedSetting[] {
  const given = givenSettings(config);
  const former = Object.keys(formerSettings).filter((name) => given.has(name));
  return [...Object.keys(topicSettings), ...former].map((name) => {
    const { byDefault, type, documentation } = settingOf(name)!;
    const isDefault = !given.has(name);
    return { name, value: valueOf(config, name), byDefault, isDefault, type, documentation };
  });
}
