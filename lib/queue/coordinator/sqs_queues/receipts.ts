/**
 * PURE. This module decides what a receipt allows. It runs within a dispatch round, so the states
 * that it checks are those to which its changes apply.
 */

import type { MessageChange, ReceiptResult } from "../../protocol/sqs.ts";
import type { WorkGroup } from "../machine.ts";
import type { Round } from "../work_groups/round.ts";

/** Records the deletion of a message or the change of its visibility, if its receipt allows that. */
export function applyReceipt(
  group: WorkGroup | undefined,
  { receipt: { partitionId, offset, attempt }, visibilityMs }: MessageChange,
  { changes, nowMs }: Round,
): ReceiptResult {
  const sharePartition = group?.sharePartitions.get(partitionId);
  const job = sharePartition?.table.at(offset);
  if (!group || !sharePartition || !job || job.state === "finished" || job.state === "copied") {
    return visibilityMs === null ? "done" : "missing";
  }
  const isLatest = job.attempts === attempt;
  const isLent = isLatest && job.state === "lent";
  // In a FIFO queue, this round may lend a visible message together with the rest of its group.
  if (group.settings.ordered && !(isLent && job.mark > nowMs)) {
    // A request to reveal a message may be a retry of one that has succeeded.
    return isLatest && visibilityMs === 0 ? "done" : "expired";
  }
  if (visibilityMs === null) {
    if (!job.wasDelivered) return "expired";
    changes.add(sharePartition.number, "finish", offset, offset + 1);
    return "done";
  }
  if (!isLent) return "expired";
  const details = { delivery: attempt, untilMs: nowMs + visibilityMs };
  changes.add(sharePartition.number, "extend", offset, offset + 1, details);
  return "done";
}
