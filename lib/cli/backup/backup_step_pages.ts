/**
 * This module turns the records and outboxes of views into the pages of a backup. It compares each
 * outbox with the cut, so that the pages have exactly the messages that the copied partitions lack.
 */

import { counted } from "../../base/text/units.ts";
import { bytesOfMessage, bytesOfNotice } from "../../coordinator/workflows/outbox/outbox.ts";
import { bytesOfSavedRecord, pagesOfItems } from "../../coordinator/workflows/saved_steps.ts";
import { isCoveredBy } from "../../partition/outbox_marks.ts";
import {
  EMPTY_STEPS,
  type PartitionCut,
  receivingJobOf,
  senderOf,
  type StepsPage,
  type TopicMetadata,
  type ViewPage,
} from "../../protocol/mod.ts";
import type { BackupContext } from "./backup_source.ts";

/** An upper bound for the encoded size of a child without its message. */
const CHILD_BYTES = 2_048;

export interface CoordinatorView extends Omit<ViewPage, "isLast"> {
  readonly coordinator: number;
  readonly coordinatorEpoch: number;
}

type Lists = { [Name in keyof typeof EMPTY_STEPS]: StepsPage[Name][number][] };
type Contents = Lists & Pick<StepsPage, "group" | "topic">;

/** Returns the pages for the topics of a cut. `cuts` is keyed by Raft group id. */
export function pagesOfViews(
  { limits, warn }: BackupContext,
  views: readonly CoordinatorView[],
  topics: readonly TopicMetadata[],
  cuts: ReadonlyMap<string, PartitionCut>,
): StepsPage[] {
  const names = new Set(topics.map(({ name }) => name));
  const contents = new Map<string, Contents>();
  const listsOf = (group: string, topic: string): Lists =>
    contents.getOrInsertComputed(
      `${group} ${topic}`,
      () => ({ group, topic, records: [], messages: [], children: [], notices: [] }),
    );
  for (const view of views) {
    const owners = new Map(view.jobs.map((one) => [one.number, one]));
    for (const { sharePartition, record } of view.records) {
      const { group, partitionId, page } = owners.get(sharePartition)!;
      if (cuts.has(partitionId)) listsOf(group, page.topic).records.push(record);
    }
    for (const message of view.messages) {
      const { sender, topic, child } = message;
      const position = positionOf(message, view, cuts);
      const isLost = !names.has(topic);
      if (position === null) listsOf(sender, topic).messages.push(message);
      if (child === null) continue;
      if (isLost) listsOf(sender, child.link.parent.topic).children.push({ child, position: null });
      else if (position !== null) listsOf(sender, topic).children.push({ child, position });
    }
    for (const notice of view.notices) {
      listsOf(senderOf(notice), receivingJobOf(notice).topic).notices.push(notice);
    }
  }
  return [...contents.values()].flatMap((one) => {
    if (names.has(one.topic)) return pagesOf(one, limits.pageItems);
    const count = one.messages.length;
    const omitted = `${counted(count, "unsent message")} of group ${one.group}`;
    if (count > 0) warn(`the backup omits ${omitted}, because it has no topic ${one.topic}`);
    return [];
  });
}

/** Returns where the cut has a message of an outbox, or null if it lacks the message. */
function positionOf(
  { batch }: ViewPage["messages"][number],
  { coordinator, coordinatorEpoch }: CoordinatorView,
  cuts: ReadonlyMap<string, PartitionCut>,
): StepsPage["children"][number]["position"] {
  if (batch === null) return null;
  const { raftGroupId, partition, number, index } = batch;
  const mark = cuts.get(raftGroupId)?.outboxMarks?.find((one) => one.coordinator === coordinator);
  if (mark === undefined || !isCoveredBy(mark, { coordinatorEpoch, number })) return null;
  return { partition, offset: mark.baseOffset + index };
}

function pagesOf({ group, topic, ...lists }: Contents, maxItems: number): StepsPage[] {
  const divided = <Name extends keyof Lists>(
    name: Name,
    bytesOf: (item: Lists[Name][number]) => number,
  ) => pagesOfItems(lists[name], bytesOf, maxItems).map((items) => ({ [name]: items }));
  return [
    ...divided("records", bytesOfSavedRecord),
    ...divided("messages", (message) => bytesOfMessage({ ...message, sender: group, topic })),
    ...divided("children", () => CHILD_BYTES),
    ...divided("notices", bytesOfNotice),
  ].map((page, number) => ({ ...EMPTY_STEPS, ...page, group, topic, number }));
}
