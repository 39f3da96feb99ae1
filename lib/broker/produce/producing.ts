/**
 * The broker validates record batches here, and appends them to a partition's log. It replicates
 * whole batches, never single messages.
 */

import { int64At } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import {
  type BatchHeader,
  correctMaxTimestamp,
  field,
  NO_PRODUCER,
  producerOf,
} from "../../protocol/batch/batch_header.ts";
import type { Principal } from "../../consensus/net/handshake/credentials.ts";
import type { Call } from "../../consensus/net/rpc.ts";
import { validateBatch } from "../../protocol/batch/batch_reader.ts";
import type { RequestOf, ResponseOf } from "../../protocol/method.ts";
import type { produceMethod } from "../../protocol/mod.ts";
import { encodeCommand, produceResponse } from "../../partition/commands.ts";
import type { BatchTicket } from "./batch_tickets.ts";
import { proposeBatches } from "./earmarking.ts";
import { isTooLarge, type LargeBatchRule } from "./large_batches.ts";
import { MissingKeysError } from "./missing_keys.ts";
import { entriesOfLarge } from "../../partition/pieces.ts";
import type { ServedPartition } from "../served_partition.ts";
import { type RerunCopier, rerunCopierFor } from "./rerun_copies.ts";
import type { Writer } from "../../protocol/cluster/disk_writers.ts";
import { writerOf } from "../space/dead_letter_space.ts";
import { sentence } from "../../base/text/sentence.ts";
import { partitionNoun } from "../../protocol/nouns.ts";

type ProduceRequest = RequestOf<typeof produceMethod> & {
  /**
   * The kind of writer, which decides how much of the disk's reserved space the batch may use. By
   * default, the kind of topic decides.
   */
  readonly writer?: Writer | undefined;
};

type ProduceCall =
  & Pick<Call, "caller" | "from" | "signal">
  & Partial<Pick<Call, "principal" | "received">>;

/**
 * Appends one batch. It resolves when the batch is committed or, with `acks: "leader"`, when it is
 * in the leader's log.
 */
export async function produce(
  partition: ServedPartition,
  request: ProduceRequest,
  call?: ProduceCall,
): Promise<ResponseOf<typeof produceMethod>> {
  // The library sends only one batch of a transaction at a time, so it never has to be asked to
  // retry a batch, and each request can count as a connection of its own.
  const sender = { connection: request, mayAskForRetry: false };
  const append = () => checkAndAppend(partition, request, call);
  return await partition.firstBatches.admit(request.batch, sender, append);
}

async function checkAndAppend(
  partition: ServedPartition,
  request: ProduceRequest,
  call?: ProduceCall,
): Promise<ResponseOf<typeof produceMethod>> {
  const header = checkUnlessLarge(partition, request.batch);
  if (call !== undefined) {
    const producerId = header?.producerId ?? producerOf(request.batch);
    partition.trace.recordSender(producerId, call.caller.name, call.from);
  }
  const sender = call?.principal ?? null;
  // Check the request's age for the last time. Only large batches and transactional batches can
  // still be delayed after this point, and transactional batches never expire.
  call?.received?.requireRecent();
  if (header !== null) return await appendChecked(partition, request, header, sender);
  // Another server only copies stored messages, or sends messages whose size it has already
  // checked.
  const source = call?.principal?.kind === "peer" ? "copy" : "trilog";
  const response = await appendLarge(
    partition,
    request.batch,
    sender,
    source,
    call?.signal ?? null,
    null,
    null,
    call?.received,
  );
  return request.acks === "leader" ? { baseOffset: null, timeMs: 0, duplicate: false } : response;
}

/** Like {@link checkBatch}, but returns null for a large batch if the cluster can store those. */
export function checkUnlessLarge(
  partition: ServedPartition,
  batch: Uint8Array,
): BatchHeader | null {
  try {
    return checkBatch(partition, batch);
  } catch (thrown) {
    if (isTooLarge(thrown) && partition.largeBatches.areSupported) return null;
    throw thrown;
  }
}

/** Validates and appends a large batch, and resolves when it is committed. */
export function appendLarge(
  partition: ServedPartition,
  batch: Uint8Array,
  sender: Principal | null,
  source: "kafka" | "trilog" | "copy",
  signal: AbortSignal | null,
  ticket: BatchTicket | null = null,
  rule: LargeBatchRule | null = null,
  received?: Call["received"],
): Promise<ResponseOf<typeof produceMethod>> {
  const append = (header: BatchHeader, batch: Uint8Array) => {
    received?.requireRecent();
    return appendChecked(
      partition,
      { batch, acks: "quorum", isLarge: true },
      header,
      sender,
      ticket,
    );
  };
  const copier = copierOfQueue(partition, sender);
  return partition.largeBatches.admit(batch, source, signal, append, rule, copier);
}

/**
 * Validates a batch for a single log entry and returns its header. Throws if the partition must not
 * accept the batch.
 */
export function checkBatch(partition: ServedPartition, batch: Uint8Array): BatchHeader {
  partition.requireLeader("produce to");
  partition.requireOpen("produce to");
  if (batch.length > limits.batchBytes) {
    const reason = `the batch has ${batch.length} bytes and the limit is ${limits.batchBytes}`;
    throw new TrilogError(
      "message_too_large",
      sentence`Cannot produce to ${partitionNoun(partition.label)}: ${reason}`,
    );
  }
  const keyless = partition.compaction() === null ? undefined : [];
  const header = validateBatch(batch, keyless);
  // Searches by timestamp rely on a correct maximum timestamp in the header.
  if (int64At(batch, field.maxTimestamp) !== header.maxTimestampMs) {
    correctMaxTimestamp(batch, header.maxTimestampMs);
  }
  if (keyless?.length) throw new MissingKeysError(partition.label, keyless);
  return header;
}

/**
 * Appends a batch that {@link checkBatch} has already validated. It resolves at the same point as
 * {@link produce}.
 */
export async function appendChecked(
  partition: ServedPartition,
  request: Pick<ProduceRequest, "batch" | "acks" | "writer"> & { readonly isLarge?: true },
  header: BatchHeader,
  sender: Principal | null,
  ticket: BatchTicket | null = null,
): Promise<ResponseOf<typeof produceMethod>> {
  const copier = request.isLarge ? null : copierOfQueue(partition, sender);
  const bytes = detachFromBuffer(copier?.convert(request.batch) ?? request.batch);
  if (request.acks === "leader") {
    // A batch that only the leader acknowledges must not have sequence numbers. If such a batch
    // were lost, all later batches would be rejected as out of order, and the producer would get no
    // error.
    if (header.producerId !== NO_PRODUCER) throw sequenceNotAllowed(partition);
    partition.memory.requireRoom("produce to");
    partition.requireSpace("produce to", bytes.length);
    await partition.replica.proposeWithoutCommit(bytes);
    return { baseOffset: null, timeMs: 0, duplicate: false };
  }
  const verification = partition.participant.verify(header);
  // A batch that needs no verification is proposed in the event-loop turn in which it arrived.
  partition.producerOwners.admit(header, sender, verification && await verification);
  if (verification !== null) partition.batchTickets.admit(header, ticket);
  partition.memory.requireRoom("produce to");
  const writer = request.writer ?? writerOf(partition, bytes, sender);
  partition.requireSpace("produce to", bytes.length, writer);
  const timeMs = partition.replica.logTimeMs();
  partition.machine.requireCapacity(header, timeMs);
  const { replica } = partition;
  const kind = partition.firstBatches.check(header, timeMs) ? "append_resumed" : "batch";
  const data = kind === "batch" || request.isLarge ? bytes : encodeCommand({ kind, batch: bytes });
  const [response] = request.isLarge
    ? [(await replica.proposeTogether(entriesOfLarge({ kind, batch: bytes }), timeMs)).response]
    : await proposeBatches(partition, [{ data, batch: bytes }], timeMs);
  return header.isTransactional
    ? partition.batchTickets.resultOf(bytes, header, ticket, response)
    : produceResponse.decode(response);
}

/**
 * Returns null unless a user writes to the topic of a queue. Checking the batches of streams for
 * reruns would mean decompressing them a second time.
 */
function copierOfQueue(partition: ServedPartition, sender: Principal | null): RerunCopier | null {
  return sender?.kind === "user" && partition.isUntilDone()
    ? rerunCopierFor(partition, sender)
    : null;
}

/**
 * Copies a batch if it is a small view of a large network buffer. The log's cache would otherwise
 * keep the whole buffer in memory.
 */
function detachFromBuffer(batch: Uint8Array): Uint8Array {
  return batch.buffer.byteLength > batch.length * MAX_BUFFER_RATIO ? batch.slice() : batch;
}

/** The maximum ratio of a buffer's size to the size of a batch that is kept as a view of it. */
const MAX_BUFFER_RATIO = 4;

function sequenceNotAllowed({ label }: ServedPartition): TrilogError {
  const reason = "a batch that only the leader acknowledges must not have a sequence number";
  return new TrilogError(
    "invalid_argument",
    sentence`Cannot produce to ${partitionNoun(label)}: ${reason}`,
  );
}
