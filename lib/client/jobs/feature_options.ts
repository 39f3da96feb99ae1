/** This module validates the options `perKey`, `debounce` and `history` of a group or a queue. */

import { TrilogError } from "../../base/errors.ts";
import { MAX_DELAY_MS } from "../../protocol/jobs/delays.ts";
import type { LimitsUpdate } from "../../protocol/jobs/jobs.ts";
import type {
  DebounceSetting,
  HistorySetting,
  PerKeySetting,
} from "../../protocol/jobs/work_features.ts";
import { integerOption, nameOption } from "../options.ts";
import type { DebounceOptions, HistoryOptions, PerKeyOptions } from "./feature_types.ts";
import type { JobGroupOptions } from "./job_types.ts";

export const FEATURE_NAMES = ["perKey", "debounce", "history"] as const;
const LONGEST_WAIT_FACTOR = 10;

/** Returns the request fields for the three options. Throws `invalid_argument`. */
export function featureUpdatesOf(
  group: string,
  { perKey, debounce, history }: JobGroupOptions,
  keepsInputs: boolean,
): Pick<LimitsUpdate, typeof FEATURE_NAMES[number]> {
  return {
    perKey: perKey === undefined ? null : { value: perKey === null ? null : perKeyOf(perKey) },
    debounce: debounce === undefined
      ? null
      : { value: debounce === null ? null : debounceOf(debounce) },
    history: history === undefined ? null : { value: historyOf(group, history, keepsInputs) },
  };
}

/** Returns the name of the topic that `history: true` stands for. */
export function defaultHistoryTopic(group: string): string {
  return `${group}.history`;
}

export function defaultLogTopic(historyTopic: string): string {
  return `${historyTopic}.logs`;
}

export function defaultLongestWait(quietMs: number): number {
  return Math.min(quietMs * LONGEST_WAIT_FACTOR, MAX_DELAY_MS);
}

function perKeyOf(options: PerKeyOptions): PerKeySetting | null {
  requireFields("perKey", options, ["fair", "concurrency", "rate"]);
  const { fair, concurrency = null, rate = null } = options;
  requireFlag("perKey.fair", fair);
  if (rate !== null) requireFields("perKey.rate", rate, ["limit", "periodMs"]);
  const hasLimit = concurrency !== null || rate !== null;
  if (fair === false && hasLimit) {
    throw invalid(
      "perKey.fair",
      "it cannot be false together with a concurrency or a rate, because every limit implies " +
        "fairness. Omit it",
    );
  }
  if (fair === false) return null;
  if (!fair && !hasLimit) {
    throw invalid("perKey", "it needs fair, concurrency or rate. Pass null to remove the setting");
  }
  return {
    concurrency: concurrency === null ? null : integerOption("perKey.concurrency", concurrency, 1),
    rate: rate && {
      limit: integerOption("perKey.rate.limit", rate.limit, 1),
      periodMs: integerOption("perKey.rate.periodMs", rate.periodMs, 1),
    },
  };
}

function debounceOf(options: DebounceOptions): DebounceSetting {
  requireFields("debounce", options, ["quietMs", "longestMs"]);
  const quietMs = integerOption("debounce.quietMs", options.quietMs, 0);
  const { longestMs = defaultLongestWait(quietMs) } = options;
  return { quietMs, longestMs: integerOption("debounce.longestMs", longestMs, 0) };
}

function historyOf(
  group: string,
  history: HistoryOptions | boolean | null,
  keepsInputs: boolean,
): HistorySetting | null {
  if (history === null || history === false) return null;
  const options = history === true ? {} : history;
  requireFields("history", options, ["topic", "logTopic", "inputs", "keepMs", "keepBytes"]);
  const { topic = defaultHistoryTopic(group), keepMs = null, keepBytes = null } = options;
  const { logTopic = defaultLogTopic(topic), inputs = keepsInputs } = options;
  requireFlag("history.inputs", inputs);
  return {
    topic: nameOption("history.topic", topic),
    logTopic: logTopic === null ? null : nameOption("history.logTopic", logTopic),
    inputs,
    keepMs: keepMs === null ? null : integerOption("history.keepMs", keepMs, 1),
    keepBytes: keepBytes === null ? null : integerOption("history.keepBytes", keepBytes, 1),
  };
}

/** Refuses unknown fields, because a misspelt limit would otherwise not be enforced. */
function requireFields(name: string, value: unknown, fields: readonly string[]): void {
  const known = fields.join(", ");
  if (typeof value !== "object" || value === null || Array.isArray(value)) {
    throw invalid(name, `it is not an object with the fields ${known}`);
  }
  for (const [field, given] of Object.entries(value)) {
    if (given === undefined || fields.includes(field)) continue;
    throw invalid(`${name}.${field}`, `it is unknown. The fields are ${known}`);
  }
}

function requireFlag(name: string, value: unknown): void {
  if (value === undefined || typeof value === "boolean") return;
  throw invalid(name, "it is neither true nor false");
}

function invalid(name: string, reason: string): TrilogError {
  return new TrilogError("invalid_argument", `Cannot use option ${name}: ${reason}`);
}
