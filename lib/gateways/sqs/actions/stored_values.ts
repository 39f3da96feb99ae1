/**
 * This module stores the attributes and tags of a queue in the options of its topic, which are
 * pairs of a name and a text. No two attributes share an option, so concurrent changes of different
 * attributes do not undo each other.
 */

import { limits } from "../../../base/limits.ts";
import { SQS_OPTION_PREFIX, type TopicOption } from "../../../protocol/topics/topic_options.ts";

export type StoredValues = Readonly<Record<string, string | undefined>>;
/** A null value removes the stored one. */
export type StoredChanges = Readonly<Record<string, string | null>>;

/** A long value continues in options whose names end in `.1`, `.2` and so on. */
const PART = new RegExp(`[^]{1,${limits.optionCharacters}}(?<![\\ud800-\\udbff])`, "g");
const LONG_VALUES = new Set(["Policy", "RedriveAllowPolicy", "KmsMasterKeyId", "Tags"]);

function optionName(name: string, part: number): string {
  return `${SQS_OPTION_PREFIX}${name}${part === 0 ? "" : `.${part}`}`;
}

export function storedValuesOf(options: readonly TopicOption[]): StoredValues {
  const parts = new Map(options.map(({ name, value }) => [name, value]));
  const values: Record<string, string> = Object.create(null);
  for (const option of parts.keys()) {
    const name = option.slice(SQS_OPTION_PREFIX.length);
    if (!option.startsWith(SQS_OPTION_PREFIX) || name.includes(".")) continue;
    values[name] = "";
    for (let at = 0; parts.has(optionName(name, at)); at += 1) {
      values[name] += parts.get(optionName(name, at));
    }
  }
  return values;
}

/**
 * Converts changes of values to changes of options. For a value that may span several options, the
 * result removes every option that the new value does not need. No part of an older and longer
 * value can therefore remain, even if that value was stored concurrently.
 */
export function optionChangesOf(changes: StoredChanges): { name: string; value: string | null }[] {
  return Object.entries(changes).flatMap(([name, value]) => {
    const parts = value?.match(PART) ?? [];
    const length = Math.max(parts.length, LONG_VALUES.has(name) ? limits.topicOptions : 1);
    return Array.from({ length }, (_, at) => ({
      name: optionName(name, at),
      value: parts[at] ?? null,
    }));
  });
}
