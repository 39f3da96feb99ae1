/** This module narrows a backup to the queues and topics that `restore --only` names. */

import { TrilogError } from "../../base/errors.ts";
import { listed } from "../../base/text/listed.ts";
import type { StepsPage } from "../../protocol/mod.ts";
import { topicsOfHistory } from "../../protocol/jobs/work_features.ts";
import { type Part, readBackup, WHOLE_FILE } from "./backup_file.ts";
import type { BackupSummary, SavedGroup } from "./restore_summary.ts";
import { flagWord } from "../../base/text/shell_words.ts";

interface Selection {
  readonly topics: ReadonlySet<string>;
  readonly groups: ReadonlyMap<string, SavedGroup>;
}

/**
 * Selects the named topics, their work groups, and those topics of the groups' histories, dead letters
 * and outcomes that are not among the `existing` ones. Throws if jobs depend on anything else.
 */
export function selectTopics(
  summary: BackupSummary,
  only: readonly string[],
  existing: ReadonlySet<string>,
): BackupSummary {
  const saved = new Set(summary.topics.map(({ topic }) => topic));
  const unknown = only.filter((name) => !saved.has(name));
  if (unknown.length > 0) {
    const reason =
      `the backup has no such queue or topic. It has ${listed([...saved]) || "none"}. ` +
      "Use a backup from before the deletion; this one was taken at " +
      new Date(summary.cluster.takenAtMs).toISOString();
    throw new TrilogError("no_such_topic", `Cannot restore ${listed(unknown)}: ${reason}`);
  }
  const [topics, groups] = [new Set(only), new Map<string, SavedGroup>()];
  for (const topic of topics) {
    for (const [name, group] of summary.groups) {
      // A backup without data does not say what a group reads, but that of a queue has its name.
      if (summary.cluster.withData ? !group.topics.has(topic) : name !== topic) continue;
      groups.set(name, group);
      const { history, deadLetters, outcomes } = group.settings;
      for (const output of [...topicsOfHistory(history), deadLetters, outcomes]) {
        if (output !== null && saved.has(output) && !existing.has(output)) topics.add(output);
      }
    }
  }
  refuseOutsideTies(summary, only, { topics, groups });
  const selected = summary.topics.filter(({ topic }) => topics.has(topic));
  const lostValues = summary.lostValues.filter(({ job }) => topics.has(job.topic));
  return { ...summary, only, topics: selected, groups, lostValues, store: null, users: [] };
}

/** Yields the parts of the file that belong to the topics and groups of a summary. */
export function* selectedParts(summary: BackupSummary): Generator<Part, void, undefined> {
  const { file, only, groups, omitsBatches, outline } = summary;
  const parts = readBackup(file, omitsBatches ? outline : WHOLE_FILE);
  if (only === undefined) return yield* parts;
  const topics = new Set(summary.topics.map(({ topic }) => topic));
  const isSelected = ({ topic }: { readonly topic: string }) => topics.has(topic);
  for (const part of parts) {
    if (part.kind === "work_results" && groups.has(part.group)) {
      const [results, ids] = [
        part.page.results.filter(isSelected),
        part.page.ids.filter(isSelected),
      ];
      yield { ...part, page: { ...part.page, results, ids } };
    }
    if (part.kind === "work_group" && groups.has(part.group)) yield part;
    if (part.kind === "work_steps" && isSelected(part.page)) yield part;
    if (part.kind === "values") yield part;
    if ("topic" in part && isSelected(part)) yield part;
  }
}

/** The other side has moved on since the backup, so a job would wait for ever or send a message twice. */
function refuseOutsideTies(
  { file, outline, groups }: BackupSummary,
  only: readonly string[],
  selection: Selection,
): void {
  const [ties, together] = [new Set<string>(), new Set(only)];
  for (const part of readBackup(file, outline)) {
    if (part.kind !== "work_steps") continue;
    const ofGroup = [...groups.get(part.page.group)?.topics.keys() ?? []];
    for (const [tie, ...ends] of outsideTiesOf(part.page, ofGroup, selection)) {
      ties.add(tie);
      for (const topic of ends) if (!selection.topics.has(topic)) together.add(topic);
    }
  }
  if (ties.size === 0) return;
  const advice = "Use another backup, or restore this one into another cluster with --rehearsal. " +
    "If the other queues are deleted too, or may also go back to this backup, run " +
    `\`trilog cluster restore FILE ${flagWord("only", [...together].join())}\``;
  const reason = `in the backup, ${listed([...ties])}. ${advice}`;
  throw new TrilogError("invalid_argument", `Cannot restore only ${listed(only)}: ${reason}`);
}

function* outsideTiesOf(
  page: StepsPage,
  topicsOfGroup: readonly string[],
  { topics, groups }: Selection,
): Generator<[description: string, ...topics: string[]], void, undefined> {
  const { group, topic, records, messages, children, notices } = page;
  const hasUnsent = messages.length + children.length + notices.length > 0;
  if (hasUnsent && groups.has(group) !== topics.has(topic)) {
    yield [`${group} has unsent messages for ${topic}`, topic, ...topicsOfGroup];
  }
  const crosses = (other: string) => topics.has(other) !== topics.has(topic);
  for (const { link, steps } of records) {
    if (link !== null && crosses(link.parent.topic)) {
      yield [`jobs of ${link.parent.topic} have children in ${topic}`, topic, link.parent.topic];
    }
    for (const child of steps.flatMap((step) => step.endedAtMs === null && step.children || [])) {
      if (child.ending === null && crosses(child.topic)) {
        yield [`jobs of ${topic} have children in ${child.topic}`, topic, child.topic];
      }
    }
  }
}
