/**
 * This module counts and purges the messages of an SQS queue. The caller must first have created or
 * updated the queue's work group with `QueueGroups.prepare`.
 */

import { TrilogError } from "../../base/errors.ts";
import { type MessageCounts, type QueueSettings, sqsGroupOf } from "../../protocol/sqs/sqs.ts";
import type { SharePartition } from "../jobs/table/work_group.ts";
import type { JobChanges } from "../jobs/table/changes.ts";
import { queuePartitions } from "./sqs_dispatcher.ts";
import type { QueueContext } from "./queue_groups.ts";

/** The maximum number of offset ranges that one log entry marks as expired. */
const MAX_EXPIRED_RANGES = 2_000;

/** A message counts as in flight until its dead letter is stored, so that it is never in no queue. */
export async function countMessages(
  context: QueueContext,
  queue: QueueSettings,
): Promise<MessageCounts> {
  const counts = await countReceivable(context, queue);
  const group = context.partition.machine.group(sqsGroupOf(queue.name));
  const leaving = group?.settings.deadLetters ? queuePartitions(group, queue.name) : [];
  const inFlight = leaving.reduce((sum, { table }) => sum + table.count("dead"), counts.inFlight);
  return { ...counts, inFlight };
}

/** Counts the messages, without those that are on their way to the dead-letter queue. */
export async function countReceivable(
  context: QueueContext,
  { name, retentionMs }: QueueSettings,
): Promise<MessageCounts> {
  const { coordinator, partition: { machine } } = context;
  const groupName = sqsGroupOf(name);
  await coordinator.catchUp(groupName);
  const group = machine.group(groupName);
  for (const sharePartition of group && retentionMs > 0 ? queuePartitions(group, name) : []) {
    await expireOldMessages(context, sharePartition, retentionMs);
  }
  if (machine.group(groupName) === undefined) throw deletedError(name);
  const { ready, blocked, unscanned, running, delayed } = coordinator.countsOf(groupName).counts;
  return { visible: ready + blocked + unscanned, inFlight: running, delayed };
}

/**
 * Deletes the messages before an offset in each partition, including those that the coordinator has
 * not scanned yet. Messages that are on their way to the dead-letter queue are spared.
 */
export async function purgeMessages(
  { coordinator, partition: { machine } }: QueueContext,
  name: string,
  partitionIds: readonly string[],
  endOffsets: readonly number[],
): Promise<void> {
  const group = sqsGroupOf(name);
  // The scan catches up first, because the group's count of cancelled jobs includes only scanned
  // messages.
  await coordinator.catchUp(group);
  const unsent = await coordinator.deadLetters.flush(machine.sharePartitionsOf(group));
  // Without a dead-letter queue, dead jobs would return to this queue after the purge.
  const isQueueMissing = unsent.some(({ state }) => state === "missing");
  await coordinator.changeInRound((changes) => {
    const sparesDeadJobs = Boolean(machine.group(group)?.settings.deadLetters) && !isQueueMissing;
    for (const [at, end] of endOffsets.entries()) {
      const sharePartition = machine.group(group)?.sharePartitions.get(partitionIds[at]);
      if (sharePartition === undefined) continue;
      const { number, table, table: { next } } = sharePartition;
      let from = table.first;
      for (const dead of sparesDeadJobs ? table.listIn(["dead"], from, end) : []) {
        if (dead.from > from) changes.add(number, "cancel", from, dead.from);
        from = dead.to;
      }
      if (end > from) changes.add(number, "cancel", from, end);
      if (end > next) changes.add(number, "pass", next, end);
    }
  });
}

/** Expires the messages that are too old, without reading them. Hidden messages expire later. */
async function expireOldMessages(
  { client, coordinator, partition: { replica } }: QueueContext,
  { topic, partition, number, table }: SharePartition,
  retentionMs: number,
): Promise<void> {
  const nowMs = replica.logTimeMs();
  const limitMs = replica.time.trustedMs() - retentionMs;
  if (limitMs <= 0 || table.earliestMs() > nowMs) return;
  const end = await client.offset(topic, partition, "time", limitMs + 1);
  // A message without a timestamp may seem too old. A message that was never delivered therefore
  // expires only if its due time is also older than the retention time.
  const expired = (from: number) =>
    table.listIn(["waiting", "blocked", "invisible"], from, end, nowMs)
      .filter(({ wasDelivered, dueAtMs }) => wasDelivered || dueAtMs <= nowMs - retentionMs);
  let from = 0;
  const expirePage = (changes: JobChanges) => {
    for (const jobs of expired(from).take(MAX_EXPIRED_RANGES)) {
      changes.add(number, "expire", jobs.from, jobs.to);
      from = jobs.to;
    }
  };
  while (!expired(from).next().done) await coordinator.changeInRound(expirePage);
}

function deletedError(name: string): TrilogError {
  return new TrilogError("topic_replaced", `Cannot count the messages of ${name}: it was deleted`);
}
