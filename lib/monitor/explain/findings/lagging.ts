/**
 * PURE. This module reports consumer lag, both as a number of messages and as the age of the oldest
 * unconsumed message.
 */

import { labelOf, type MetricFamily } from "../../../base/metrics.ts";
import type { GroupSummary } from "../../../protocol/mod.ts";
import { counted, roundedDuration } from "../../../base/text/units.ts";
import { codeAndLevel, FINDINGS } from "../catalog/mod.ts";
import { clientCommand } from "../remedies/commands.ts";
import type { Evidence, Finding, GroupLag, PartitionLag } from "../evidence.ts";
import { argumentWord } from "../../../base/text/shell_words.ts";
import { displayGroupName } from "../../../protocol/groups/group_names.ts";

/** A lag of less than this time is normal and is not reported. */
const MIN_REPORTED_LAG_MS = FINDINGS.consumers_behind.threshold * 1_000;

/**
 * A trend requires two observations that are this far apart, and a change in lag of more than
 * `MIN_TREND_FRACTION` of the time between them. Smaller changes are noise, because groups read in
 * batches.
 */
const MIN_TREND_INTERVAL_MS = 10_000;
const MIN_TREND_FRACTION = 0.25;

/**
 * Returns the trend of a lag that is measured in milliseconds. `beforeMs` is the earlier lag,
 * `waitedMs` is the current lag, and `elapsedMs` is the time between the two observations.
 */
export function trendOf(
  beforeMs: number | null,
  waitedMs: number | null,
  elapsedMs: number,
): GroupLag["trend"] {
  if (beforeMs === null || waitedMs === null || elapsedMs < MIN_TREND_INTERVAL_MS) return null;
  const fraction = (waitedMs - beforeMs) / elapsedMs;
  return fraction > MIN_TREND_FRACTION
    ? "grows"
    : fraction < -MIN_TREND_FRACTION
    ? "shrinks"
    : "steady";
}

export function lagsIn(families: readonly MetricFamily[]): PartitionLag[] {
  const samples = (name: string) => families.find((family) => family.name === name)?.samples ?? [];
  const keyOf = (labels: readonly string[]) =>
    ["group", "topic", "partition"].map((name) => labelOf(labels, name)).join(" ");
  const lagSeconds = new Map(
    samples("trilog_group_lag_seconds").map(({ labels, value }) => [keyOf(labels), value]),
  );
  const retained = new Set(
    samples("trilog_group_retains_messages").map(({ labels }) => keyOf(labels)),
  );
  return samples("trilog_group_lag").map(({ labels, value }) => ({
    group: labelOf(labels, "group"),
    topic: labelOf(labels, "topic"),
    partition: labelOf(labels, "partition"),
    messages: value,
    waitedMs: value === 0 ? 0 : (lagSeconds.get(keyOf(labels)) ?? NaN) * 1_000 || null,
    ...retained.has(keyOf(labels)) && { isRetained: true },
  }));
}

/** Aggregates lags by group and topic. Message counts are summed, and the longest time is kept. */
export function lagsByTopic(lags: Iterable<PartitionLag>): Omit<GroupLag, "trend">[] {
  const totals = new Map<string, Omit<GroupLag, "trend">>();
  for (const { group, topic, messages, waitedMs } of lags) {
    const key = `${group} ${topic}`;
    const { messages: messagesSoFar, waitedMs: longestSoFarMs } = totals.get(key) ??
      { messages: 0, waitedMs: 0 };
    const isKnown = waitedMs !== null || longestSoFarMs !== null;
    totals.set(key, {
      group,
      topic,
      messages: messagesSoFar + messages,
      waitedMs: isKnown ? Math.max(waitedMs ?? 0, longestSoFarMs ?? 0) : null,
    });
  }
  return [...totals.values()];
}

/**
 * Keeps only the lags of groups that have members, because no consumer of an empty group is
 * waiting.
 */
export function lagsOfActiveGroups<Lag extends Pick<GroupLag, "group">>(
  lags: readonly Lag[],
  groups: readonly Pick<GroupSummary, "name" | "members">[],
): Lag[] {
  const active = new Set(groups.filter(({ members }) => members > 0).map(({ name }) => name));
  return lags.filter(({ group }) => active.has(group));
}

/** Reports the groups that lag in the topic `onlyTopic`, or in any topic if `onlyTopic` is null. */
export function explainLags(
  { lags = [], status, ageMs }: Evidence,
  onlyTopic: string | null = null,
): Finding[] {
  return lags.filter(isBehind).flatMap(({ group, topic, messages, waitedMs, trend }): Finding[] => {
    if (onlyTopic !== null && onlyTopic !== topic) return [];
    const trendText = trend === "grows" ? ", and is falling further behind" : "";
    return [{
      ...codeAndLevel("consumers_behind"),
      subject: topic,
      text: `Group ${displayGroupName(group)} is ${
        roundedDuration(waitedMs!)
      } behind in ${topic}${trendText}`,
      fact: `${counted(messages, "message")} are waiting to be consumed`,
      ageMs,
      advice: "Check which of its members are slow. Adding members spreads the work, up to one " +
        "member per partition",
      command: clientCommand(status, `group describe ${argumentWord(displayGroupName(group))}`),
    }];
  });
}

function isBehind({ waitedMs, trend }: GroupLag): boolean {
  return (waitedMs ?? 0) >= MIN_REPORTED_LAG_MS && trend !== "shrinks";
}

/**
 * Warns of the groups with many unconsumed messages, whether or not they have members. It omits the
 * groups that `explainLags` reports.
 */
export function explainBacklogs(
  { lags = [], contacts, status, ageMs }: Evidence,
  onlyTopic: string | null = null,
): Finding[] {
  const reported = new Set(lags.filter(isBehind).map(({ group }) => group));
  const allLags = lagsByTopic([...contacts.values()].flatMap((contact) => contact.lags ?? []));
  return [...Map.groupBy(allLags, ({ group }) => group)].flatMap(([group, topicLags]) => {
    const total = topicLags.reduce((sum, { messages }) => sum + messages, 0);
    if (total <= FINDINGS.consumers_backlog.threshold || reported.has(group)) return [];
    const [largest] = topicLags.filter(({ topic }) => topic === (onlyTopic ?? topic))
      .sort((left, right) => right.messages - left.messages);
    if (largest === undefined || largest.messages === 0) return [];
    return [{
      ...codeAndLevel("consumers_backlog"),
      subject: largest.topic,
      text: `Group ${displayGroupName(group)} has not consumed ${counted(total, "message")}`,
      fact: `the leaders of ${largest.topic} count ${counted(largest.messages, "message")} after ` +
        "its committed offsets",
      ageMs,
      advice: "Start or add consumers, or delete the group if it is no longer used",
      command: clientCommand(status, `group describe ${argumentWord(displayGroupName(group))}`),
    }];
  });
}

/** Warns of the groups that keep an `--until-done` topic from shrinking, because none expires. */
export function explainRetainedMessages(
  { contacts, status, ageMs }: Evidence,
  onlyTopic?: string,
): Finding[] {
  const all = [...contacts.values()].flatMap(({ lags = [] }) => lags);
  return lagsByTopic(
    all.filter(({ isRetained, topic }) => isRetained && topic === (onlyTopic ?? topic)),
  )
    .filter(({ waitedMs }) =>
      (waitedMs ?? 0) >= FINDINGS.consumers_retain_messages.threshold * 1_000
    )
    .map(({ group, topic, messages, waitedMs }) => ({
      ...codeAndLevel("consumers_retain_messages"),
      subject: topic,
      text: `Group ${displayGroupName(group)} keeps ${topic} from deleting ${
        counted(messages, "message")
      }`,
      fact: `the oldest that it has not consumed has waited ${roundedDuration(waitedMs!)}`,
      ageMs,
      advice: "Start its consumers, or delete the group if it is no longer used",
      command: clientCommand(status, `group describe ${argumentWord(displayGroupName(group))}`),
    }));
}
