/**
 * PURE. A starting worker changes only the settings whose declaration has changed, so an operator's
 * setting lasts until the code changes that setting. This is a three-way merge of the stored
 * declaration, the new one and the current settings.
 *
 * For example, the code declares `retries: 3`, and an operator adds a rate. The next start changes
 * nothing. A release with `retries: 5` changes only the retries, and one without that option returns
 * them to their default. The rate stays throughout, and is listed as an override.
 */

import type { Declaration, SettingName, SettingValues } from "./setting_values.ts";
import { ATTEMPT_DEFAULTS, type WorkSettings } from "./work.ts";
import { MIN_HISTORY_RESULTS_MS } from "./work_features.ts";

/** The timeout of a new queue. */
export const DEFAULT_TIMEOUT_MS = 3_600_000;
/** How long a new queue keeps results. */
export const DEFAULT_KEEP_RESULTS_MS = 3_600_000;

export const NO_VALUES: SettingValues = {
  retries: null,
  backoffMs: null,
  longestBackoffMs: null,
  leaseMs: null,
  deadLetters: null,
  ordered: null,
  timeoutMs: null,
  rate: null,
  concurrency: null,
  keepDeadMs: null,
  keepResultsMs: null,
  outcomes: null,
  perKey: null,
  debounce: null,
  history: null,
};
export const DECLARED_NAMES = Object.keys(NO_VALUES) as SettingName[];

export function mapValues(
  valueOf: (name: SettingName) => SettingValues[SettingName],
): SettingValues {
  return Object.fromEntries(DECLARED_NAMES.map((name) => [name, valueOf(name)])) as SettingValues;
}

/** The values are small records whose fields have a fixed order. */
export function areSameValues(left: unknown, right: unknown): boolean {
  return JSON.stringify(left) === JSON.stringify(right);
}

/**
 * Returns what a starting worker changes, and the declaration to store. If `given` is complete, a
 * setting that has disappeared from it returns to its default, unless it keeps data.
 */
export function mergeDeclaration(
  current: WorkSettings,
  given: SettingValues,
  isComplete: boolean,
): { readonly changes: SettingValues; readonly declared: Declaration } {
  const stored = current.declared ?? firstDeclaration(current, given);
  const before = stored.values;
  // Results that are kept only briefly lose nothing by their default, and a rollback may need them.
  const keepResultsMs = isBrief(current.keepResultsMs) ? DEFAULT_KEEP_RESULTS_MS : null;
  const defaults = isComplete
    ? { ...defaultsOf(current, given, stored), keepResultsMs }
    : NO_VALUES;
  const values = mapValues((name) =>
    given[name] ?? (before[name] === null ? null : defaults[name] ?? before[name])
  );
  const changed = new Set(
    DECLARED_NAMES.filter((name) => !areSameValues(values[name], before[name])),
  );
  const declared = changed.size === 0 ? stored : { ...stored, values };
  // A longer first backoff has raised the longest one, which returns together with it.
  const wasRaised = current.longestBackoffMs === before.backoffMs;
  if (wasRaised && changed.has("backoffMs")) changed.add("longestBackoffMs");
  const changes = mapValues((name) => changed.has(name) ? values[name] : null);
  for (const name of settingsInTheWay(current, changes)) changed.add(name);
  return {
    changes: mapValues((name) => changed.has(name) ? values[name] ?? defaults[name] : null),
    declared,
  };
}

/** Returns the values that the code has declared, and the defaults of the others that keep no data. */
export function declaredValuesOf(current: WorkSettings, given = NO_VALUES): SettingValues {
  const stored = current.declared ?? firstDeclaration(current, NO_VALUES);
  const values = mapValues((name) => given[name] ?? stored.values[name]);
  const defaults = defaultsOf(current, values, stored);
  const longestBackoffMs = given.longestBackoffMs ??
    Math.max(values.longestBackoffMs ?? defaults.longestBackoffMs!, values.backoffMs ?? 0);
  return { ...mapValues((name) => values[name] ?? defaults[name]), longestBackoffMs };
}

/** Returns the values that would give a group its settings. A pause is not among them. */
export function currentValuesOf(settings: WorkSettings): SettingValues {
  const { retries, backoffMs, longestBackoffMs, leaseMs, timeoutMs, keepDeadMs } = settings;
  const { concurrency, concurrencyBeforePause } = settings;
  return {
    retries,
    backoffMs,
    longestBackoffMs,
    leaseMs,
    deadLetters: settings.deadLetters ?? "",
    ordered: settings.ordered && !settings.isOrderImplied,
    timeoutMs,
    rate: { limit: settings.rateLimit, periodMs: settings.ratePeriodMs },
    concurrency: { limit: settings.isPausedUntilResume ? concurrencyBeforePause : concurrency },
    keepDeadMs,
    keepResultsMs: settings.keepResultsMs ?? 0,
    outcomes: settings.outcomes ?? "",
    perKey: { value: settings.perKey },
    debounce: { value: settings.debounce },
    history: { value: settings.history },
  };
}

/** A new default timeout would end the long jobs of a queue that was stored without one. */
function firstDeclaration(current: WorkSettings, given: SettingValues): Declaration {
  const hasTimeout = current.timeoutMs !== 0 || given.timeoutMs !== null;
  return {
    values: NO_VALUES,
    defaultTimeoutMs: current.steps && hasTimeout ? DEFAULT_TIMEOUT_MS : 0,
  };
}

/** The settings that keep data have no default here, because a rollback must lose none. */
function defaultsOf(
  current: WorkSettings,
  given: SettingValues,
  { defaultTimeoutMs }: Declaration,
): SettingValues {
  const isPausedByLimit = current.concurrency === 0 && !current.isPausedUntilResume;
  return {
    ...NO_VALUES,
    ...ATTEMPT_DEFAULTS,
    longestBackoffMs: Math.max(ATTEMPT_DEFAULTS.longestBackoffMs, given.backoffMs ?? 0),
    ordered: given.debounce?.value ? null : false,
    timeoutMs: defaultTimeoutMs,
    rate: { limit: 0, periodMs: 0 },
    // A concurrency of 0 is a pause, which a deployment must not end by an omission.
    concurrency: isPausedByLimit ? null : { limit: null },
    perKey: { value: null },
    debounce: { value: null },
  };
}

/** A history is copied from the results, so a queue that keeps them only briefly cannot have one. */
export function isBrief(keepResultsMs: number | null | undefined): boolean {
  return (keepResultsMs ?? Infinity) < MIN_HISTORY_RESULTS_MS;
}

/** Returns the settings that must yield to a change, because the two cannot be combined. */
function settingsInTheWay(current: WorkSettings, changes: SettingValues): SettingName[] {
  return [
    ...changes.perKey?.value ? ["ordered", "debounce"] as const : [],
    ...changes.ordered || changes.debounce?.value ? ["perKey"] as const : [],
    ...(changes.longestBackoffMs ?? Infinity) < current.backoffMs ? ["backoffMs"] as const : [],
    ...changes.history?.value && isBrief(current.keepResultsMs) ? ["keepResultsMs"] as const : [],
    ...isBrief(changes.keepResultsMs) ? ["history"] as const : [],
  ];
}
