/**
 * PURE. A request changes a setting by giving it a value, and leaves it alone with null. A group
 * stores the values that its code has declared in the same form.
 */

import * as t from "../../base/encoding/codec.ts";
import { debounceSetting, historySetting, perKeySetting } from "./work_features.ts";

/** Replaces a setting as a whole. A `value` of null removes it. */
function replacement<T>(setting: t.Codec<T>): t.Codec<{ readonly value: T | null } | null> {
  return t.nullable(t.record<{ value: T | null }>({ value: t.nullable(setting) }));
}

/** The settings that a worker's first request can carry too. */
export const attemptFields = {
  retries: t.nullable(t.whole),
  backoffMs: t.nullable(t.whole),
  longestBackoffMs: t.nullable(t.whole),
  leaseMs: t.nullable(t.whole),
  /** The dead-letter topic. An empty string removes it. */
  deadLetters: t.nullable(t.label),
  ordered: t.nullable(t.flag),
} as const;

export const limitFields = {
  timeoutMs: t.nullable(t.whole),
  /** A `limit` of 0 removes the rate limit. */
  rate: t.nullable(t.record({ limit: t.whole, periodMs: t.whole })),
  /** A `limit` of null removes the concurrency limit, and 0 pauses the group. */
  concurrency: t.nullable(t.record({ limit: t.nullable(t.whole) })),
  keepDeadMs: t.nullable(t.whole),
} as const;

export const perKeyUpdate = replacement(perKeySetting);
export const debounceUpdate = replacement(debounceSetting);
export const historyUpdate = replacement(historySetting);

const settingValues = t.record({
  ...attemptFields,
  ...limitFields,
  keepResultsMs: t.nullable(t.whole),
  /** The topic of outcomes. An empty string removes it. */
  outcomes: t.nullable(t.label),
  perKey: perKeyUpdate,
  debounce: debounceUpdate,
  history: historyUpdate,
});
export type SettingValues = t.Decoded<typeof settingValues>;
export type SettingName = keyof SettingValues;

export const declaration = t.record({
  /** The value that the code has last given to each setting, or null if it has never given one. */
  values: settingValues,
  /** The timeout of code that declares none. It is 0 for a queue that was stored without one. */
  defaultTimeoutMs: t.whole,
});
export type Declaration = t.Decoded<typeof declaration>;
