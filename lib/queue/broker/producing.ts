/** Takes record batches into a partition's log. Per batch, never per message. */

import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import {
  type BatchHeader,
  correctMaxTimestamp,
  NO_PRODUCER,
  readBatchHeader,
} from "../batch/batch_header.ts";
import type { Call } from "../../consensus/net/rpc.ts";
import { recordsAsStored, validateBatch, validateStored } from "../batch/batch_reader.ts";
import type { AnswerOf, RequestOf } from "../protocol/method.ts";
import type { advanceMethod, produceMethod, restoreMethod } from "../protocol/mod.ts";
import { produceAnswer } from "../partition/commands.ts";
import { type BatchTicket, requireAcknowledgeable, requireTicket } from "./batch_tickets.ts";
import { changeBounds, type PartitionHandler, type ServedPartition } from "./served_partition.ts";

/** Appends one batch; resolves when it is committed, or with `acks: "leader"` when it is logged. */
export async function produce(
  partition: ServedPartition,
  request: RequestOf<typeof produceMethod>,
  call?: Pick<Call, "caller" | "from">,
): Promise<AnswerOf<typeof produceMethod>> {
  const header = checkBatch(partition, request.batch);
  if (call !== undefined) partition.trace.sent(header.producerId, call.caller.name, call.from);
  return await appendChecked(partition, request, header);
}

/** The header of a batch that the partition may take; throws where it may not. */
export function checkBatch(partition: ServedPartition, batch: Uint8Array): BatchHeader {
  partition.requireLeader("produce to");
  partition.requireOpen("produce to");
  if (batch.length > limits.batchBytes) {
    throw new TrilogError(
      "message_too_large",
      `Cannot produce to ${partition.label}: the batch has ${batch.length} bytes and the limit is ` +
        `${limits.batchBytes}`,
    );
  }
  const header = validateBatch(batch);
  // A search by time relies on it.
  if (readBatchHeader(batch).maxTimestampMs !== header.maxTimestampMs) {
    correctMaxTimestamp(batch, header.maxTimestampMs);
  }
  requireKeys(partition, batch);
  return header;
}

/** A partition that keeps the last message of each key takes none without one. */
export function requireKeys({ compaction, label }: ServedPartition, batch: Uint8Array): void {
  if (compaction() === null) return;
  const places: number[] = [];
  let at = 0;
  for (const { key } of recordsAsStored(batch)) {
    if (key === null) places.push(at);
    at += 1;
  }
  if (places.length > 0) throw new WithoutKeys(label, places);
}

export class WithoutKeys extends TrilogError {
  /** `places`: of those messages in their batch. */
  constructor(label: string, readonly places: readonly number[]) {
    const state = "a message has no key, and its topic is compacted by key (cleanup.policy)";
    super("invalid_batch", `Cannot produce to ${label}: ${state}`);
  }
}

/** Appends a batch whose records are known to be right, as {@link produce} does. */
export async function appendChecked(
  partition: ServedPartition,
  request: Pick<RequestOf<typeof produceMethod>, "batch" | "acks">,
  header: BatchHeader,
  ticket: BatchTicket | null = null,
): Promise<AnswerOf<typeof produceMethod>> {
  const own = ownBytes(request.batch);
  if (request.acks === "leader") {
    // One that is lost would make all that follow it out of order, without an error.
    if (header.producerId !== NO_PRODUCER) throw numbered(partition);
    await partition.replica.proposeLogged(own);
    return { baseOffset: null, timeMs: 0, duplicate: false };
  }
  const admission = partition.participation.admit(header);
  // Without a wait batches are proposed in the turn in which they came.
  if (admission !== null) {
    await admission;
    requireTicket(partition, header, ticket);
  }
  const timeMs = partition.replica.stampMs();
  partition.machine.requireRoom(header, timeMs);
  const { answer } = await partition.replica.propose(own, timeMs);
  const result = produceAnswer.decode(answer);
  if (result.duplicate && header.isTransactional) {
    requireAcknowledgeable(partition, own, header, result.baseOffset, ticket);
  }
  return result;
}

/** Leaves offsets out: the next message gets the one that is asked for. */
export const advance: PartitionHandler<typeof advanceMethod> = async (partition, { offset }) => {
  partition.requireLeader("advance");
  partition.requireOpen("advance");
  return await changeBounds(partition, { kind: "advance", offset });
};

/** Takes a batch of a backup, whose offsets stay. */
export const restore: PartitionHandler<typeof restoreMethod> = async (partition, { batch }) => {
  partition.requireLeader("restore");
  partition.requireOpen("restore");
  validateStored(batch);
  return await changeBounds(partition, { kind: "restore", batch });
};

/** A small view of a connection's chunk would keep all of that alive as long as the log's cache. */
function ownBytes(batch: Uint8Array): Uint8Array {
  return batch.buffer.byteLength > batch.length * LARGEST_BUFFER ? batch.slice() : batch;
}

/** A buffer may be so many times as large as the batch that keeps it alive. */
const LARGEST_BUFFER = 4;

function numbered({ label }: ServedPartition): TrilogError {
  return new TrilogError(
    "invalid_argument",
    `Cannot produce to ${label}: a batch that only the leader acknowledges has no sequence number`,
  );
}
