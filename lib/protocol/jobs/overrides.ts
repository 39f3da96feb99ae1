/** PURE. An override is a setting whose value is not the one that the queue's code has declared. */

import type { SettingOverride } from "./setting_override.ts";
import { formatDuration, formatSize } from "../../base/text/units.ts";
import { currentValuesOf, DECLARED_NAMES, declaredValuesOf } from "./declared_settings.ts";
import type { SettingName, SettingValues } from "./setting_values.ts";
import type { WorkSettings } from "./work.ts";
import type { HistorySetting } from "./work_features.ts";

type Wording<Name extends SettingName> = readonly [
  setting: string,
  describe: (value: NonNullable<SettingValues[Name]>) => string,
];

const duration = (ms: number) => ms === 0 ? "none" : formatDuration(ms);
const rate = ({ limit, periodMs }: { limit: number; periodMs: number }) =>
  limit === 0 ? "none" : `${limit}/${formatDuration(periodMs)}`;
const listed = (parts: readonly unknown[]) => parts.filter(Boolean).join(", ") || "none";

const WORDINGS: { readonly [Name in SettingName]: Wording<Name> } = {
  retries: ["retries", String],
  backoffMs: ["backoff", duration],
  longestBackoffMs: ["longest backoff", duration],
  leaseMs: ["lease", duration],
  deadLetters: ["dead letters", (topic) => topic || "none"],
  ordered: ["ordered", (isOrdered) => isOrdered ? "yes" : "no"],
  timeoutMs: ["timeout", duration],
  rate: ["rate", rate],
  concurrency: ["concurrency", ({ limit }) => String(limit ?? "unlimited")],
  keepDeadMs: ["keep dead", duration],
  keepResultsMs: ["keep results", duration],
  outcomes: ["outcomes", (topic) => topic || "none"],
  perKey: ["for each key", ({ value }) =>
    listed([
      value && "fair turns",
      value?.concurrency && `concurrency ${value.concurrency}`,
      value?.rate && `rate ${rate(value.rate)}`,
    ])],
  debounce: ["debounce", ({ value }) =>
    listed([
      value && formatDuration(value.quietMs),
      value && `at most ${formatDuration(value.longestMs)}`,
    ])],
  history: ["history", ({ value }) =>
    listed([
      value?.topic,
      value && (value.logTopic === null ? "without log lines" : value.logTopic),
      value && !value.inputs && "without inputs",
      value?.keepMs && `for ${formatDuration(value.keepMs)}`,
      value?.keepBytes && `up to ${formatSize(value.keepBytes)}`,
    ])],
};

/** Returns the overrides of a group. A group whose workers have declared nothing has none. */
export function overridesOf(settings: WorkSettings): SettingOverride[] {
  if (!settings.declared) return [];
  // The workers of a bare group can declare only a few settings, so they leave no defaults.
  return differences(
    settings,
    settings.steps ? declaredValuesOf(settings) : settings.declared.values,
  );
}

/** Returns the settings that `values` would change. */
export function differences(settings: WorkSettings, values: SettingValues): SettingOverride[] {
  const [kept, wanted] = withCommonRetention(settings.history, values.history?.value ?? null);
  const current = { ...currentValuesOf(settings), history: { value: kept } };
  const others = { ...values, history: values.history && { value: wanted } };
  return DECLARED_NAMES.flatMap((name) => {
    const [setting, describe] = WORDINGS[name] as Wording<SettingName>;
    if (others[name] === null) return [];
    const [value, declared] = [describe(current[name]!), describe(others[name])];
    return value === declared ? [] : [{ setting, value, declared }];
  });
}

/** A limit of the retention can be compared only if it is declared, and was read from the topics. */
function withCommonRetention(...histories: (HistorySetting | null)[]): (HistorySetting | null)[] {
  const isCommon = (name: "keepMs" | "keepBytes") => histories.every((one) => one?.[name]);
  return histories.map((one) =>
    one && {
      ...one,
      keepMs: isCommon("keepMs") ? one.keepMs : null,
      keepBytes: isCommon("keepBytes") ? one.keepBytes : null,
    }
  );
}

export function overrideText({ setting, value, declared }: SettingOverride): string {
  return `${setting} ${value} (the code has ${declared})`;
}
