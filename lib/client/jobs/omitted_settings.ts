/**
 * PURE. This module finds the settings that a declaration omits, and implements `resetOmitted`. It
 * leaves out those that hold data, such as `steps` and `history`, because a rollback must lose none.
 */

import { formatDuration } from "../../base/text/units.ts";
import { ATTEMPT_DEFAULTS, type WorkSettings } from "../../protocol/jobs/work.ts";
import type { JobGroupOptions, JobRate } from "./job_types.ts";

export const WORKFLOW_TIMEOUT_MS = 3_600_000;

/** Returns the options with the defaults that `resetOmitted` stands for, if they have it. */
export function withResets(
  options: JobGroupOptions,
  current: WorkSettings | null,
): JobGroupOptions {
  if (!options.resetOmitted) return options;
  // All defaults are sent, so that two releases that start at once cannot leave a mixture.
  return {
    ...options,
    ...Object.fromEntries(omittedDefaults(options, current)),
  };
}

/**
 * Returns the options from which an operator's reset takes its defaults. A worker declares whether its
 * queue is a workflow, whereas an operator usually leaves that as it is stored. A workflow without a
 * timeout gets none, because released programs reset such queues, whose handlers may run for hours.
 */
export function withStoredKind(
  options: JobGroupOptions,
  current: WorkSettings | null,
): JobGroupOptions {
  const staysWorkflow = options.steps !== false && (current?.workflow ?? false);
  const keepsTimeout = staysWorkflow && current?.timeoutMs !== 0;
  return { ...options, workflow: options.workflow ?? keepsTimeout };
}

/**
 * Describes each omitted setting that differs from its default, such as `timeout 5s`. A workflow has
 * a default timeout, and may replace the lack of one without a word.
 */
export function omittedSettings(
  options: JobGroupOptions,
  current: WorkSettings | null,
): string[] {
  if (current === null) return [];
  // A longer first backoff raises the longest one, with or without a reset.
  const longestBackoffMs = Math.max(current.longestBackoffMs, options.backoffMs ?? 0);
  const settings = describedSettings({ ...current, longestBackoffMs });
  return omittedDefaults(options, current)
    .filter(([name, value]) => settings[name].value !== value)
    .filter(([name]) => name !== "timeoutMs" || current.timeoutMs !== 0)
    .map(([name]) => settings[name].text);
}

/** Returns what a worker logs about the result of {@link omittedSettings}. */
export function omissionLines(label: string, omitted: string[], wereReset: boolean): string[] {
  if (wereReset) {
    return omitted.map((text) => `The worker of ${label} has reset an omitted setting: ${text}`);
  }
  if (omitted.length === 0) return [];
  return [
    `The worker of ${label} runs with settings from the cluster that its program omits: ` +
    `${omitted.join(", ")}. Declare them in your code, or set the option resetOmitted to ` +
    "restore their defaults",
  ];
}

type ResettableName = keyof ReturnType<typeof describedSettings>;

function omittedDefaults(options: JobGroupOptions, current: WorkSettings | null) {
  const defaults: Required<Pick<JobGroupOptions, ResettableName>> = {
    ...ATTEMPT_DEFAULTS,
    longestBackoffMs: Math.max(ATTEMPT_DEFAULTS.longestBackoffMs, options.backoffMs ?? 0),
    timeoutMs: options.workflow ? WORKFLOW_TIMEOUT_MS : 0,
    rate: null,
    // A concurrency of 0 is a pause, which a deployment must not end.
    concurrency: current !== null && concurrencyOf(current) ? null : undefined,
    ordered: options.debounce ? undefined : false,
    perKey: null,
    debounce: null,
    earlyDelivery: false,
  };
  return (Object.entries(defaults) as [ResettableName, unknown][])
    .filter(([name, value]) => value !== undefined && options[name] === undefined);
}

/** During a pause that only `resume` ends, a request changes the limit that applies afterwards. */
function concurrencyOf(settings: WorkSettings): number | null {
  return settings.isPausedUntilResume ? settings.concurrencyBeforePause : settings.concurrency;
}

function describedSettings(settings: WorkSettings) {
  const { retries, rateLimit: limit, ratePeriodMs: periodMs, perKey, debounce } = settings;
  const concurrency = concurrencyOf(settings);
  const time = (name: string, value: number) => ({
    value,
    text: `${name} ${formatDuration(value)}`,
  });
  const keyLimits = [
    "fair turns",
    perKey?.concurrency && `concurrency ${perKey.concurrency}`,
    perKey?.rate && rateText(perKey.rate),
  ];
  return {
    retries: { value: retries, text: `retries ${retries}` },
    backoffMs: time("backoff", settings.backoffMs),
    longestBackoffMs: time("longest backoff", settings.longestBackoffMs),
    leaseMs: time("lease", settings.leaseMs),
    timeoutMs: time("timeout", settings.timeoutMs),
    rate: { value: limit || null, text: rateText({ limit, periodMs }) },
    concurrency: { value: concurrency, text: `concurrency ${concurrency}` },
    ordered: { value: settings.ordered && !settings.isOrderImplied, text: "ordered" },
    perKey: { value: perKey, text: `${keyLimits.filter(Boolean).join(" and ")} for each key` },
    debounce: { ...time("debounce", debounce?.quietMs ?? 0), value: debounce },
    earlyDelivery: { value: settings.earlyDelivery, text: "early delivery" },
  };
}

function rateText({ limit, periodMs }: JobRate): string {
  return `rate ${limit}/${formatDuration(periodMs)}`;
}
