/**
 * PURE. This module reports the consumer groups that will miss messages, according to the metrics
 * of the partition leaders.
 */

import { listed } from "../../../base/text/listed.ts";
import { labelOf, type MetricFamily } from "../../../base/metrics.ts";
import { counted } from "../../../base/text/units.ts";
import { codeAndLevel } from "../catalog/mod.ts";
import type { Evidence, Finding, GroupMissingMessages } from "../evidence.ts";
import { argumentWord, flagWord } from "../../../base/text/shell_words.ts";
import { displayGroupName } from "../../../protocol/groups/group_names.ts";

/** The maximum number of names that a finding lists. The rest are only counted. */
const MAX_LISTED_NAMES = 4;

export function groupsMissingMessagesOf(
  families: readonly MetricFamily[],
): readonly GroupMissingMessages[] {
  return (["beyond_end", "losses"] as const).flatMap((kind) => {
    const family = families.find(({ name }) => name === `trilog_group_${kind}`);
    return (family?.samples ?? []).filter(({ value }) => value > 0).map(({ labels, value }) => ({
      kind,
      group: labelOf(labels, "group"),
      topic: labelOf(labels, "topic"),
      partition: Number(labelOf(labels, "partition")),
      count: value,
    }));
  });
}

/**
 * Returns one finding (a statement of a problem, with its remedy) per group and topic. If `scope`
 * is not null, it restricts the findings to a topic or to one partition.
 */
export function explainGroups(evidence: Evidence, scope: string | null = null): Finding[] {
  const findings = new Map<string, MissedMessages>();
  for (const [broker, { groups = [] }] of evidence.contacts) {
    for (const report of groups) {
      const partitionName = `${report.topic}/${report.partition}`;
      if (scope !== null && scope !== report.topic && scope !== partitionName) continue;
      // The remedy for an offset beyond the end is specific to one group, whereas lost messages may
      // affect all groups.
      const key = report.kind === "losses" ? report.topic : `${report.topic} ${report.group}`;
      const { kind, topic } = report;
      const entry = findings.get(key) ??
        { kind, topic, broker, count: 0, groups: new Set(), partitions: new Set() };
      findings.set(key, entry);
      entry.groups.add(displayGroupName(report.group));
      entry.partitions.add(partitionName);
      entry.count += report.count;
    }
  }
  return [...findings.values()].map((missing) => {
    const { broker, kind } = missing;
    const [subject] = missing.partitions;
    const { ageMs } = evidence.contacts.get(broker)!;
    const statement = kind === "losses" ? lostFinding(missing) : beyondEndFinding(missing);
    return {
      ...statement,
      subject,
      fact: `${broker}, the leader of ${subject}, reports this`,
      ageMs,
    };
  });
}

/** The messages that are missed in one topic, summed over its partitions. */
interface MissedMessages extends Pick<GroupMissingMessages, "kind" | "topic"> {
  count: number;
  /** The leader of the first affected partition, which is cited as the source. */
  readonly broker: string;
  readonly groups: Set<string>;
  readonly partitions: Set<string>;
}

type Statement = Pick<Finding, "code" | "level" | "text" | "advice" | "command">;

function beyondEndFinding({ groups, topic, count, partitions }: MissedMessages): Statement {
  const [group] = groups;
  // A reset of the whole topic would skip the unread messages of its other partitions.
  const partition = [...partitions][0].slice(topic.length + 1);
  return {
    ...codeAndLevel("consumers_skip_messages"),
    text:
      `Group ${group} has committed an offset beyond the end of ${
        listNames(partitions)
      }, and will ` +
      "skip the next " +
      counted(count, "message"),
    advice: "Stop the group, and reset each of these partitions. " +
      "Use `--to earliest` instead if the topic was deleted and created again",
    command: `trilog group reset ${argumentWord(group)} ` +
      `${flagWord("topic", topic)} --partition ${partition} --to latest`,
  };
}

/**
 * Returns the finding about lost messages. It has no advice, because the groups skip the gap
 * automatically.
 */
function lostFinding({ groups, partitions }: MissedMessages): Statement {
  const subject = groups.size === 1
    ? `Group ${listNames(groups)} has`
    : `Groups ${listNames(groups)} have`;
  return {
    ...codeAndLevel("consumers_miss_lost_messages"),
    text:
      `${subject} not yet reached the messages of ${listNames(partitions)} that were lost in an ` +
      "unclean recovery or a restore",
    advice: null,
    command: null,
  };
}

function listNames(names: ReadonlySet<string>): string {
  const omitted = names.size - MAX_LISTED_NAMES;
  return listed(
    omitted > 0 ? [...[...names].slice(0, MAX_LISTED_NAMES), `${omitted} more`] : [...names],
  );
}
