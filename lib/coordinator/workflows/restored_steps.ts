/** MACHINE. This module restores job records, and passes the rest of a restore's pages to the outbox. */

import { RESTORED_INTERRUPTIONS_LEVEL } from "../../base/levels.ts";
import type { SavedRecord, StepsPage } from "../../protocol/backups/step_backups.ts";
import { isInSameTopic } from "../consumer_groups/offset_store.ts";
import type { ClosedTopic } from "./outbox/withheld_pages.ts";
import { recordAppend, recordDrop } from "./children.ts";
import { emptyRecord, type JobRecord, measured } from "./job_record.ts";
import type { EntrySteps } from "./step_batch.ts";
import {
  hasSteps,
  isUnfinished,
  ownerOf,
  type StepContext,
  type StepState,
} from "./step_context.ts";

export function recordFrom(sharePartition: number, saved: SavedRecord): JobRecord {
  const { offset, signals, signalRequests, link, cancelledBy } = saved;
  // A delivery is a log index, which means something else in the new log.
  const steps = saved.steps.map((step) => ({
    ...step,
    suspendedDelivery: 0,
    lastSave: null,
    // The restore adds the chunks later. Without them, the value reads as lost.
    largeValue: step.largeValue ? { ...step.largeValue, bounds: [] } : null,
  }));
  const { interruptedAfter, hasReportedDeath } = saved;
  const fields = { steps, signals, signalRequests, link, cancelledBy };
  return measured({
    ...emptyRecord(sharePartition, offset),
    ...fields,
    interruptedAfter,
    hasReportedDeath,
    lifetime: saved.lifetime ? { ...saved.lifetime, restartedDelivery: 0 } : null,
  });
}

/** Restores a page, and is idempotent. Without a page, it only records that the topic is closed. */
export function restoreSteps(
  state: StepState,
  topic: ClosedTopic,
  page: StepsPage | null,
  level: number,
): void {
  if (!state.outbox.withheld.add(topic, page) || !page || !hasSteps(state, page.group)) return;
  for (const saved of page.records) {
    const { partition, offset, cancelledBy } = saved;
    const owner = ownerOf(state, { ...page, partition });
    if (owner === undefined || state.records.get(owner.number, offset) !== undefined) continue;
    if (isUnfinished(owner, offset)) {
      // The lost cluster may have run the next steps after the backup.
      const isInterrupted = level >= RESTORED_INTERRUPTIONS_LEVEL ||
        state.group(page.group)!.settings.workflow;
      const interruptedAfter = isInterrupted ? saved.steps.length : saved.interruptedAfter;
      state.records.set(recordFrom(owner.number, { ...saved, interruptedAfter }));
    } else if (offset >= owner.table.next && cancelledBy !== null) {
      // The scan will find the link of a job that it has yet to admit, but not its cancellation.
      state.records.set({ ...emptyRecord(owner.number, offset), cancelledBy });
    }
  }
}

/** Sends what was withheld for the topics that a restore has opened, and discards it for the others. */
export function releaseTopics(context: StepContext, topics: EntrySteps["released"]): void {
  const { state, state: { outbox } } = context;
  const released = topics.flatMap((one) => {
    const pages = outbox.withheld.release(one);
    return pages === null ? [] : [{ ...one, pages }];
  });
  for (const one of released) if (!one.isOpen) discardRecords(state, one.raftGroupId);
  for (const { topic, isOpen, pages } of released) {
    const messages = pages.flatMap(({ group: sender, messages }) =>
      messages.map((message) => ({ ...message, sender, topic }))
    );
    if (isOpen) outbox.prepend(messages, pages.flatMap(({ notices }) => notices));
    const unsent = isOpen ? [] : messages.map(({ child }) => ({ child, position: null }));
    for (const { child, position } of [...pages.flatMap(({ children }) => children), ...unsent]) {
      if (child === null) continue;
      if (isOpen && position !== null) {
        recordAppend(context, { topic, child }, position.partition, position.offset);
      } else if (!outbox.withheld.topics.has(child.link.parent.topic)) {
        // A parent whose topic is still closed belongs to a later restore.
        recordDrop(context, { child });
      }
    }
  }
}

/** Deletes the records of a deleted topic, without the notices that could reach a later restore. */
function discardRecords(state: StepState, raftGroupId: string): void {
  const isOfTopic = isInSameTopic(raftGroupId);
  for (const number of [...state.records.sharePartitions()]) {
    if (isOfTopic(state.sharePartition(number)!.raftGroupId)) state.records.deleteAll(number);
  }
}
