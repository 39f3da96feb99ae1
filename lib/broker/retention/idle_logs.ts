/**
 * Every backup appends a pin and its release to the log of a queue, even of an idle one. Such a log
 * would take weeks to fill a segment, and every start would replay it. It is therefore rolled early.
 */

import type { ServedPartition } from "../served_partition.ts";

/** This many pins and releases take about 64 KiB. */
const MAX_IDLE_ENTRIES = 512;

/** Requests a checkpoint if a start would replay many entries without messages. */
export function checkpointIdleLog({ replica, machine }: ServedPartition): void {
  const { checkpoints } = replica;
  const entries = replica.appliedIndex - checkpoints.newestIndex;
  if (entries < MAX_IDLE_ENTRIES) return;
  const messages = machine.messagesFrom(machine.offsetFrom(checkpoints.newestIndex + 1));
  // A checkpoint that is larger than the log before it would save a start nothing.
  const isWorthwhile = checkpoints.replayedBytes > checkpoints.newestBytes;
  if (entries - messages >= MAX_IDLE_ENTRIES && isWorthwhile) replica.checkpointSoon();
}

/** Returns whether at least half of a log consists of closed segments that follow its last message. */
export function hasLongIdleTail({ replica: { store }, machine }: ServedPartition): boolean {
  const lastCompacted = [...machine.compactedBatches].reduce(
    (last, { index }) => Math.max(last, index),
    0,
  );
  const idleBytes = store.segmentStarts().slice(0, -1)
    .filter(({ first }) => first > lastCompacted && machine.offsetFrom(first) === machine.endOffset)
    .reduce((sum, { bytes }) => sum + bytes, 0);
  return 2 * idleBytes >= store.bytes();
}
