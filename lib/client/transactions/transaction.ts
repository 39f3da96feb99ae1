/**
 * This module implements one transaction, which commits messages for any partitions and a
 * consumer's offsets atomically. Nothing is sent until a batch is full or the application has
 * finished. Most transactions therefore need one request to register their participants, one
 * request per partition, and one request to commit.
 *
 * All requests go through `request`, which sends nothing after an abort. A later transaction may
 * have the same producer epoch, and would otherwise commit messages that this one sent late.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { errorFromWire, toTrilogError, TrilogError, type WireError } from "../../base/errors.ts";
import { errorReason } from "../../base/async/failures.ts";
import { BatchBuilder } from "../../protocol/batch/batch_writer.ts";
import type { Compression } from "../../protocol/batch/compression.ts";
import {
  addParticipantsMethod,
  COORDINATOR_TOPIC,
  type Method,
  produceMethod,
  type ProducerIdentity,
  type TransactionalOffset,
  transactionOffsetsMethod,
} from "../../protocol/mod.ts";
import type { PartitionPin, PartitionRequest, TransactionAccess } from "../connection/access.ts";
import { coordinatorPartitionOf } from "../connection/coordinators.ts";
import {
  copyMessage,
  type EncodedMessage,
  encodeMessage,
  type OutgoingMessage,
} from "../producer/outgoing.ts";
import type { Partitioner } from "../producer/partitioner.ts";
import { deduplicatedBy } from "../../base/requests/effects.ts";

/** These batches carry no send time, so they never expire. */
const produceInSequence = { ...produceMethod, effect: deduplicatedBy("its sequence number") };

/** The parts of its producer that a transaction uses. */
export interface TransactionOwner {
  readonly client: TransactionAccess;
  readonly partitioner: Partitioner;
  /** The transactional id. */
  readonly id: string;
  readonly compression: Compression;
}

/** The offsets to commit for a consumer group. */
export interface GroupOffsets {
  readonly group: string;
  readonly offsets: readonly TransactionalOffset[];
}

const MAX_BATCH_BYTES = 64 * 1024;
/** How long each request is retried. */
const REQUEST_TIMEOUT_MS = 30_000;

interface PartitionOutput {
  readonly topic: string;
  readonly partition: number;
  readonly pin: PartitionPin;
  builder: BatchBuilder;
  /** The sequence number of the next batch. */
  sequence: number;
  /** Whether the partition is registered with the coordinator as a participant. */
  isRegistered: boolean;
  /** The batch in flight. */
  sending: Promise<void>;
}

/**
 * An open transaction. `client.transaction` creates it, and commits it when the function that you
 * passed has resolved.
 */
export interface Transaction {
  /**
   * Adds a message, which becomes visible to readers when the transaction commits. Resolves when
   * there is buffer space for the next message. If a message cannot be sent, the whole transaction
   * fails, whether or not you await the call. An invalid message is not added, and the call throws
   * immediately.
   */
  produce(topic: string, message: OutgoingMessage): Promise<void>;
}

export class OpenTransaction implements Transaction {
  private readonly outputs = new Map<string, PartitionOutput>();
  /** Resolves when all messages so far have been added to batches, in order. */
  private produced: Promise<void> = Promise.resolve();
  /** Whether the transaction has stopped accepting messages. */
  private isClosed = false;
  private readonly aborted = new AbortController();
  private readonly inFlight = new Set<Promise<unknown>>();
  /** Whether any request was sent, in which case the coordinator may know of the transaction. */
  hasBegun = false;

  constructor(
    private readonly owner: TransactionOwner,
    private readonly producer: ProducerIdentity,
  ) {}

  produce(topic: string, message: OutgoingMessage): Promise<void> {
    if (this.isClosed) {
      const reason =
        "the transaction's function has already returned. Await each produce() in that function";
      throw new TrilogError("invalid_argument", `Cannot add to transaction: ${reason}`);
    }
    const encoded = copyMessage(encodeMessage(message));
    const { partition } = message;
    this.produced = this.produced.then(() => this.add(topic, partition, encoded))
      .catch((thrown) => {
        // After an abort, a rejection may have no handler, and an unhandled rejection would
        // terminate the process.
        if (!this.aborted.signal.aborted) throw thrown;
      });
    this.produced.catch(ignoreBecause("the commit reports it"));
    return this.produced;
  }

  /**
   * Sends the remaining messages and the consumer's offsets. The transaction can be committed
   * afterwards.
   */
  async finish(groupOffsets: GroupOffsets | null): Promise<void> {
    this.isClosed = true;
    await this.produced;
    const outputs = [...this.outputs.values()];
    await this.addParticipants(outputs, groupOffsets === null ? [] : [groupOffsets.group]);
    const pendingSends = outputs.map((output) => this.send(output).then(() => output.sending));
    if (groupOffsets !== null) pendingSends.push(this.sendOffsets(groupOffsets));
    await Promise.all(pendingSends);
  }

  /** Drops the messages that were not sent, and resolves when no request is in flight. */
  async abort(): Promise<void> {
    this.isClosed = true;
    this.aborted.abort();
    await Promise.allSettled(this.inFlight);
  }

  /** Adds a message to its partition's batch, and first sends that batch if it is full. */
  private async add(
    topic: string,
    requestedPartition: number | undefined,
    message: EncodedMessage,
  ): Promise<void> {
    const { client, partitioner } = this.owner;
    const turn = client.clock.yieldIfBusy?.();
    if (turn) await turn;
    if (this.aborted.signal.aborted) return;
    const { partitions } = await client.topic(topic);
    const partition = requestedPartition ??
      partitioner.choose(topic, partitions.length, message.key);
    const output = this.outputFor(topic, partition);
    const { builder } = output;
    const isFull = builder.count > 0 &&
      (builder.sizeBytes >= MAX_BATCH_BYTES || !builder.hasCapacityFor(message.sizeBytes));
    if (isFull) {
      await this.addParticipants([output], []);
      await this.send(output);
    }
    const timestampMs = message.timestampMs ?? client.clock.wallMs();
    output.builder.add(message.key, message.value, timestampMs, message.headers);
  }

  /** Returns the send state of a partition, and creates it if necessary. */
  private outputFor(topic: string, partition: number): PartitionOutput {
    const key = `${topic}/${partition}`;
    const output = this.outputs.get(key) ?? {
      topic,
      partition,
      pin: { raftGroupId: null },
      builder: new BatchBuilder(),
      sequence: 0,
      isRegistered: false,
      sending: Promise.resolve(),
    };
    this.outputs.set(key, output);
    return output;
  }

  /** Registers the partitions and groups that the coordinator does not know yet as participants. */
  private async addParticipants(
    outputs: readonly PartitionOutput[],
    groups: readonly string[],
  ): Promise<void> {
    const added = outputs.filter(({ isRegistered }) => !isRegistered);
    if (added.length === 0 && groups.length === 0) return;
    const partitions = added.map(({ topic, partition }) => ({ topic, partition }));
    const { id } = this.owner;
    const request = { asker: null, id, ...this.producer, partitions, groups };
    await this.request(
      COORDINATOR_TOPIC,
      coordinatorPartitionOf(id),
      addParticipantsMethod,
      request,
    );
    for (const output of added) output.isRegistered = true;
  }

  /**
   * Sends a partition's open batch. Resolves when the previous batch is stored and this one is in
   * flight.
   */
  private async send(output: PartitionOutput): Promise<void> {
    const { builder, sequence, topic, partition, pin } = output;
    if (builder.count === 0) return;
    const { compression } = this.owner;
    const batch = builder.finish({
      ...this.producer,
      baseSequence: sequence,
      isTransactional: true,
      compression,
    });
    output.builder = new BatchBuilder();
    output.sequence += builder.count;
    await output.sending;
    const request = { batch, acks: "quorum" as const };
    output.sending = this.request(topic, partition, produceInSequence, request, pin).then(() => {});
    output.sending.catch(ignoreBecause("the commit reports it"));
  }

  /** Sends offsets to the group's coordinator, which holds them until the transaction ends. */
  private async sendOffsets({ group, offsets }: GroupOffsets): Promise<void> {
    const request = { asker: null, ...this.producer, group, offsets };
    const response = await this.request(
      COORDINATOR_TOPIC,
      coordinatorPartitionOf(group),
      transactionOffsetsMethod,
      request,
    );
    const refusal = response.errors.find((wire) => wire !== null);
    if (refusal !== undefined) throw errorFromWire(refusal as unknown as WireError);
  }

  private async request<Request extends PartitionRequest, Result>(
    topic: string,
    partition: number,
    method: Method<Request, Result>,
    request: Omit<Request, keyof PartitionRequest>,
    pin?: PartitionPin,
  ): Promise<Result> {
    const { signal } = this.aborted;
    signal.throwIfAborted();
    this.hasBegun = true;
    const requestOptions = { deadlineMs: REQUEST_TIMEOUT_MS, signal, pin };
    const response = this.owner.client.partitionRequest(
      topic,
      partition,
      method,
      request,
      requestOptions,
    );
    this.inFlight.add(response);
    try {
      return await response;
    } catch (thrown) {
      throw errorBeforeCommit(thrown);
    } finally {
      this.inFlight.delete(response);
    }
  }
}

/** The server knows only that the producer's epoch has ended, which tells a user nothing. */
export function endedTransactionError(cause: TrilogError): TrilogError {
  const reason = "the transaction took too long, or another program has taken the transactional " +
    "id. Nothing was committed. Run it again, and raise timeoutMs if it needs more time. If it has " +
    "a consumer, fetch a new batch for that, because the consumer delivers these messages again";
  return new TrilogError("producer_fenced", `Cannot commit transaction: ${reason}`, { cause });
}

/**
 * Returns the error for a request that failed before the commit. The transaction is not committed,
 * whatever happened to that request, so the application must not get `outcome_unknown`.
 */
export function errorBeforeCommit(thrown: unknown): unknown {
  const error = toTrilogError(thrown);
  if (error.code === "producer_fenced") return endedTransactionError(error);
  if (error.code !== "outcome_unknown") return thrown;
  const message = `Cannot complete transaction: ${errorReason(error)}; nothing was committed`;
  return new TrilogError("unavailable", message, { cause: error });
}
