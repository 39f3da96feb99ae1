/**
 * This module keeps the values and messages of jobs with steps out of the part of a full disk's spare
 * file that job outcomes and cleanup need. They cannot be omitted, so their senders have to wait.
 * Other results can, but only if no other broker has room for them.
 */

import { bytesOfAllSent, type WorkRequest } from "../../../protocol/mod.ts";
import type { CoordinatorPartition } from "../../coordinator_partition.ts";
import { mayOmitValue } from "../step_context.ts";

/** A bound for what a step, an outcome or a notice stores besides its value and its messages. */
export const FIELD_BYTES = 400;

/** The size of the writes that have been admitted, and that the disks may not show yet. */
const admittedBytes = new WeakMap<CoordinatorPartition, number>();
const admittedResultBytes = new WeakMap<CoordinatorPartition, number>();

/**
 * Makes a write of `bytes`, or throws `disk_full`. One that sends messages leaves a part of the margin,
 * because the outbox frees its space only after it has stored them a second time.
 */
export async function withSpace<Result>(
  partition: CoordinatorPartition,
  bytes: number,
  write: () => Promise<Result>,
  sendsMessages = false,
): Promise<Result> {
  if (bytes === 0) return await write();
  if (sendsMessages && partition.space.keepsMargin()) {
    partition.requireSpace("store the messages of jobs in", bytes, "steps");
  }
  const totalBytes = (admittedBytes.get(partition) ?? 0) + bytes;
  if (totalBytes > partition.space.optionalRoomBytes()) {
    partition.requireSpace("store the values of jobs in", totalBytes, "transit");
  }
  admittedBytes.set(partition, totalBytes);
  try {
    return await write();
  } finally {
    admittedBytes.set(partition, admittedBytes.get(partition)! - bytes);
  }
}

/**
 * Serves a request whose results the coordinator would omit for lack of space. If another broker
 * could store them, it throws `disk_full` instead, and the worker repeats the request there.
 */
async function withSpaceForResults<Result>(
  partition: CoordinatorPartition,
  bytes: number,
  write: () => Promise<Result>,
): Promise<Result> {
  const totalBytes = (admittedResultBytes.get(partition) ?? 0) + bytes;
  partition.space.requireBestLeader("store the results of jobs in", totalBytes);
  admittedResultBytes.set(partition, totalBytes);
  try {
    return await write();
  } finally {
    admittedResultBytes.set(partition, admittedResultBytes.get(partition)! - bytes);
  }
}

/** Serves a worker's request, or throws `disk_full` if it must be repeated later or elsewhere. */
export function withSpaceForReports<Result>(
  partition: CoordinatorPartition,
  request: WorkRequest,
  serve: () => Promise<Result>,
): Promise<Result> {
  const bytes = bytesOfCompletions(partition, request);
  if (bytes > 0) {
    const sends = request.results.some(({ completion }) =>
      bytesOfAllSent(completion?.messages) > 0
    );
    return withSpace(partition, bytes, serve, sends);
  }
  const valueBytes = request.results
    .reduce((sum, { completion }) => sum + bytesOfValue(completion?.value), 0);
  const isStored = valueBytes > 0 && partition.machine.keepsValues(request.group);
  return isStored ? withSpaceForResults(partition, valueBytes, serve) : serve();
}

/** The local disk may fill up after a request was admitted, and the others then commit the entry. */
export function roomForResults({ space }: CoordinatorPartition): number {
  return Math.max(space.optionalRoomBytes(), space.othersRoomBytes());
}

export function bytesOfValue(value: string | null | undefined): number {
  // A UTF-16 code unit takes at most three bytes.
  return 3 * (value?.length ?? 0);
}

/** Returns the size of what the completions in a worker's request add and cannot omit. */
function bytesOfCompletions(
  { machine }: CoordinatorPartition,
  { group, results }: WorkRequest,
): number {
  const settings = machine.group(group)?.settings;
  if (!settings?.steps) return 0;
  const outcomeBytes = settings.outcomes === null ? 0 : FIELD_BYTES;
  return results.filter(({ outcome }) => outcome === "done").reduce((sum, result) => {
    const { value, messages } = result.completion ?? {};
    const isKept = value != null && !mayOmitValue(machine, group, result);
    return sum + outcomeBytes + (isKept ? bytesOfValue(value) : 0) + bytesOfAllSent(messages);
  }, 0);
}
