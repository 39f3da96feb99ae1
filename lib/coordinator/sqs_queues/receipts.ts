/**
 * PURE. This module decides whether an SQS receipt handle allows its holder to delete a message or
 * to change its visibility. It runs while the coordinator builds the log entry of a dispatch round,
 * so a message's state cannot be changed by another entry between the check and the change.
 */

import type { MessageChange, ReceiptResult } from "../../protocol/sqs/sqs.ts";
import type { WorkGroup } from "../jobs/table/work_group.ts";
import type { Round } from "../jobs/dispatch/round.ts";
import type { Completion } from "../jobs/results/result_batch.ts";
import type { JobChanges } from "../jobs/table/changes.ts";

/**
 * The longest time for which one receive may hide a message. It is Amazon's twelve hours, and a
 * second more so that a consumer can ask for all of them directly after the receive.
 */
const MAX_HIDDEN_MS = 12 * 3_600_000 + 1_000;

interface CompletionRecorder {
  complete(group: string, completion: Omit<Completion, "isOmitted">, changes: JobChanges): void;
}

/** Records the deletion of a message or the change of its visibility, if its receipt allows that. */
export function applyReceipt(
  group: WorkGroup | undefined,
  { receipt: { partitionId, offset, attempt, receivedAtMs }, visibilityMs }: MessageChange,
  { changes, nowMs }: Round,
  results: CompletionRecorder,
): ReceiptResult {
  const sharePartition = group?.sharePartitions.get(partitionId);
  const job = sharePartition?.table.at(offset);
  if (!group || !sharePartition || !job || job.state === "finished" || job.state === "copied") {
    return visibilityMs === null ? "done" : "missing";
  }
  const isLatest = job.attempts === attempt;
  const isInvisible = isLatest && job.state === "invisible";
  // A FIFO queue accepts a receipt only while its message is hidden. Once the message is visible,
  // this round may deliver it again together with the rest of its message group.
  if (group.settings.ordered && !(isInvisible && job.dueAtMs > nowMs)) {
    // A request to make a message visible may be a retry of one that has succeeded.
    return isLatest && visibilityMs === 0 ? "done" : "expired";
  }
  if (visibilityMs === null) {
    if (!job.wasDelivered) return "expired";
    changes.add(sharePartition.number, "finish", offset, offset + 1);
    // The receipts of a move task have no time.
    const runMs = receivedAtMs === 0 ? null : Math.max(0, Math.round(nowMs - receivedAtMs));
    const completion = { sharePartition: sharePartition.number, offset, runMs };
    results.complete(group.name, { ...completion, enqueuedAtMs: null, value: null }, changes);
    return "done";
  }
  if (!isInvisible) return "expired";
  if (visibilityMs > 0 && nowMs + visibilityMs > receivedAtMs + MAX_HIDDEN_MS) return "too_long";
  const details = { delivery: attempt, untilMs: nowMs + visibilityMs };
  changes.add(sharePartition.number, "extend", offset, offset + 1, details);
  return "done";
}
