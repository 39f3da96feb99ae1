/**
 * PURE. This module applies the settings `perKey`, `debounce` and `history` of a request, and
 * finds the combinations of settings that are not supported.
 */

import { TrilogError } from "../../../base/errors.ts";
import { formatDuration } from "../../../base/text/units.ts";
import { validDelayMs } from "../../../protocol/jobs/delays.ts";
import type { ConfigureRequest } from "../../../protocol/jobs/jobs.ts";
import { SQS_GROUP_PREFIX } from "../../../protocol/sqs/sqs.ts";
import type { WorkSettings } from "../../../protocol/jobs/work.ts";
import {
  MAX_KEY_RATE_PERIOD_MS,
  MIN_HISTORY_RESULTS_MS,
  topicsOfHistory,
  withoutRetention,
} from "../../../protocol/jobs/work_features.ts";
import { joined, sentence, type Text } from "../../../base/text/sentence.ts";
import { groupNoun, THIS_GROUP, topicNoun } from "../../../protocol/nouns.ts";

/** A group that gets a history keeps results for this long, unless it was told otherwise. */
const HISTORY_RESULTS_MS = 3_600_000;

/** Returns the settings with the three features of a request, and with what these imply. */
export function withFeatures(
  settings: WorkSettings,
  { settings: update, limits }: Pick<ConfigureRequest, "settings" | "limits">,
): WorkSettings {
  const { perKey, debounce, history } = limits;
  validDelayMs("the quiet time", debounce?.value?.quietMs ?? 0);
  validDelayMs("the longest wait", debounce?.value?.longestMs ?? 0);
  return {
    ...settings,
    ...perKey && { perKey: perKey.value },
    ...debounce && { debounce: debounce.value },
    ...debounce && update.ordered === null && impliedOrder(settings, debounce.value !== null),
    ...history && { history: withoutRetention(history.value) },
    ...history?.value && { keepResultsMs: settings.keepResultsMs ?? HISTORY_RESULTS_MS },
  };
}

/** Debouncing orders a group for as long as it lasts. An order that was asked for outlasts it. */
function impliedOrder({ ordered, isOrderImplied }: WorkSettings, isDebounced: boolean) {
  const isAskedFor = ordered && !isOrderImplied;
  return { ordered: isAskedFor || isDebounced, isOrderImplied: isDebounced && !isAskedFor };
}

/** Returns why a group that consumes `topics` cannot have these settings, or null if it can. */
export function featureConflict(
  group: string,
  settings: WorkSettings,
  topics: readonly string[],
): Text | null {
  const { perKey, debounce, history } = settings;
  if ((perKey || debounce) && group.startsWith(SQS_GROUP_PREFIX)) {
    return "an SQS queue supports neither debouncing nor limits for each key";
  }
  if (perKey && debounce) {
    return joined([
      sentence`a debounced ${THIS_GROUP} runs the jobs of a key in order, so it cannot also have`,
      "fairness or limits for each key. Remove one of the two settings",
    ], " ");
  }
  return perKeyConflict(settings) ?? debounceConflict(settings) ??
    (history ? historyConflict(settings, topics) : null);
}

/** Throws if a restore would give a group settings that it could not be given otherwise. */
export function requireRestorable(group: string, settings: WorkSettings, topic?: string): void {
  const conflict = featureConflict(group, settings, topic === undefined ? [] : [topic]);
  if (conflict === null) return;
  throw new TrilogError(
    "invalid_argument",
    sentence`Cannot restore ${groupNoun(group)}: ${conflict}`,
  );
}

function perKeyConflict({ perKey, ordered }: WorkSettings): Text | null {
  if (!perKey) return null;
  if (ordered) {
    return joined([
      sentence`an ordered ${THIS_GROUP} runs one job of each key at a time, so it cannot also`,
      "have fairness or limits for each key. Switch off one of the two settings",
    ], " ");
  }
  const { concurrency, rate } = perKey;
  if (concurrency === 0) return "the concurrency for each key must be at least 1";
  if (rate === null) return null;
  if (rate.limit === 0) return "the rate for each key must allow at least 1 job";
  if (rate.periodMs === 0) return "the period of a rate must be longer than 0";
  if (rate.periodMs <= MAX_KEY_RATE_PERIOD_MS) return null;
  return "the period of the rate for each key is at most " +
    `${formatDuration(MAX_KEY_RATE_PERIOD_MS)}, because its counters are kept in memory`;
}

function debounceConflict({ debounce, ordered }: WorkSettings): Text | null {
  if (!debounce) return null;
  if (!ordered) {
    const advice = "Leave the order on, or remove the debouncing";
    return sentence`a debounced ${THIS_GROUP} is ordered. ${advice}`;
  }
  if (debounce.longestMs >= debounce.quietMs) return null;
  const quiet = formatDuration(debounce.quietMs);
  return `the longest wait of debouncing is shorter than the quiet time, which is ${quiet}`;
}

function historyConflict(settings: WorkSettings, topics: readonly string[]): Text | null {
  const { history, deadLetters, outcomes, keepResultsMs } = settings;
  const own = topicsOfHistory(history);
  const consumed = own.find((topic) => topics.includes(topic));
  if (consumed !== undefined) {
    return sentence`it would consume ${
      topicNoun(consumed)
    } of its own history, so each finished job would add another one`;
  }
  if (own[0] === own[1]) return "the entries and the log lines of a history need separate topics";
  const shared = own.find((topic) => topic === deadLetters || topic === outcomes);
  if (shared !== undefined) {
    const others = shared === deadLetters ? "dead letters" : "outcomes";
    return sentence`${topicNoun(shared)} cannot hold both its history and its ${others}`;
  }
  if ((keepResultsMs ?? 0) >= MIN_HISTORY_RESULTS_MS) return null;
  const least = formatDuration(MIN_HISTORY_RESULTS_MS);
  return joined([
    sentence`a ${THIS_GROUP} with a history must keep results for at least ${least}, because`,
    "the history is copied from them. Keep them longer, or remove the history",
  ], " ");
}
