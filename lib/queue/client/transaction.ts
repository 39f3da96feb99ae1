/**
 * Messages for any partitions, and what a consumer has handed out, that count together or not at all.
 * Nothing is sent before a batch is full or the program is done: most transactions take one question to
 * the coordinator, one request for each partition, and the coordinator's decision.
 *
 * Every request leaves through `request`, which sends nothing once the transaction is aborted: a later
 * transaction may have the same producer epoch, and would commit what this one sent late.
 */

import { errorFromWire, toTrilogError, TrilogError, type WireError } from "../../base/errors.ts";
import { stateOf } from "../../base/failures.ts";
import { BatchBuilder } from "../batch/batch_writer.ts";
import type { Compression } from "../batch/compression.ts";
import {
  HOMES_TOPIC,
  keepOffsetsMethod,
  type Method,
  produceMethod,
  type ProducerIdentity,
  takePartMethod,
  type TransactionalOffset,
} from "../protocol/mod.ts";
import type { PartitionPin, PartitionRequest, TransactionAccess } from "./access.ts";
import { homeOf } from "./homes.ts";
import {
  type EncodedMessage,
  encodeMessage,
  type OutgoingMessage,
  withOwnBytes,
} from "./outgoing.ts";
import type { Partitioner } from "./partitioner.ts";

/** What a transaction needs of those who coordinate it. */
export interface TransactionOwner {
  readonly client: TransactionAccess;
  readonly partitioner: Partitioner;
  /** The transactional id. */
  readonly id: string;
  readonly compression: Compression;
}

/** Offsets of a consumer group. */
export interface GroupOffsets {
  readonly group: string;
  readonly offsets: readonly TransactionalOffset[];
}

const BATCH_BYTES = 64 * 1024;
/** Each request is repeated for so long. */
const REQUEST_MS = 30_000;

interface Outlet {
  readonly topic: string;
  readonly partition: number;
  readonly pin: PartitionPin;
  builder: BatchBuilder;
  /** Sequence number of the next batch. */
  sequence: number;
  /** The coordinator knows that it takes part. */
  takesPart: boolean;
  /** The batch that is under way. */
  sending: Promise<void>;
}

/** One transaction; `client.transaction` makes it, and ends it when its function has resolved. */
export interface Transaction {
  /**
   * Adds a message, which readers see when the transaction is committed. Resolves when there is room for
   * the next one. A message that cannot be sent fails the whole transaction, whether or not the call is
   * awaited. An invalid message is not added: the call throws at once.
   */
  produce(topic: string, message: OutgoingMessage): Promise<void>;
}

export class OpenTransaction implements Transaction {
  private readonly outlets = new Map<string, Outlet>();
  /** All that was produced up to now, in this order. */
  private produced: Promise<void> = Promise.resolve();
  /** It takes no more messages. */
  private isOver = false;
  private readonly aborted = new AbortController();
  private readonly inFlight = new Set<Promise<unknown>>();
  /** Whether a request was sent, so that the coordinator may know of the transaction. */
  hasBegun = false;

  constructor(
    private readonly owner: TransactionOwner,
    private readonly producer: ProducerIdentity,
  ) {}

  produce(topic: string, message: OutgoingMessage): Promise<void> {
    if (this.isOver) {
      const state = "its function has ended; await what it produces";
      throw new TrilogError("invalid_argument", `Cannot add to transaction: ${state}`);
    }
    const encoded = withOwnBytes(encodeMessage(message));
    const { partition } = message;
    this.produced = this.produced.then(() => this.add(topic, partition, encoded))
      .catch((thrown) => {
        // After an abort nobody may be left to handle a rejection, which would end the process.
        if (!this.aborted.signal.aborted) throw thrown;
      });
    this.produced.catch(() => {});
    return this.produced;
  }

  /** Sends all that is left, and offsets that are to count with it; then it can be committed. */
  async finish(ofGroup: GroupOffsets | null): Promise<void> {
    this.isOver = true;
    await this.produced;
    const outlets = [...this.outlets.values()];
    await this.takePart(outlets, ofGroup === null ? [] : [ofGroup.group]);
    const work = outlets.map((outlet) => this.send(outlet).then(() => outlet.sending));
    if (ofGroup !== null) work.push(this.keep(ofGroup));
    await Promise.all(work);
  }

  /** Drops the messages that were not sent, and resolves when no request is in flight. */
  async abort(): Promise<void> {
    this.isOver = true;
    this.aborted.abort();
    await Promise.allSettled(this.inFlight);
  }

  /** Puts a message into its partition's batch; a full one is sent before. */
  private async add(
    topic: string,
    wanted: number | undefined,
    message: EncodedMessage,
  ): Promise<void> {
    if (this.aborted.signal.aborted) return;
    const { client, partitioner } = this.owner;
    const { partitions } = await client.topic(topic);
    const partition = wanted ?? partitioner.choose(topic, partitions.length, message.key);
    const outlet = this.outletOf(topic, partition);
    const { builder } = outlet;
    const isFull = builder.count > 0 &&
      (builder.sizeBytes >= BATCH_BYTES || !builder.hasRoomFor(message.sizeBytes));
    if (isFull) {
      await this.takePart([outlet], []);
      await this.send(outlet);
    }
    const timestampMs = message.timestampMs ?? client.clock.wallMs();
    outlet.builder.add(message.key, message.value, timestampMs, message.headers);
  }

  /** What goes to a partition. */
  private outletOf(topic: string, partition: number): Outlet {
    const key = `${topic}/${partition}`;
    const outlet = this.outlets.get(key) ?? {
      topic,
      partition,
      pin: { groupId: null },
      builder: new BatchBuilder(),
      sequence: 0,
      takesPart: false,
      sending: Promise.resolve(),
    };
    this.outlets.set(key, outlet);
    return outlet;
  }

  /** Has the coordinator know of these, where it does not yet. */
  private async takePart(outlets: readonly Outlet[], groups: readonly string[]): Promise<void> {
    const added = outlets.filter(({ takesPart }) => !takesPart);
    if (added.length === 0 && groups.length === 0) return;
    const partitions = added.map(({ topic, partition }) => ({ topic, partition }));
    const { id } = this.owner;
    const request = { asker: null, id, ...this.producer, partitions, groups };
    await this.request(HOMES_TOPIC, homeOf(id), takePartMethod, request);
    for (const outlet of added) outlet.takesPart = true;
  }

  /** Sends what a partition has, behind the batch before: resolves when that one is stored. */
  private async send(outlet: Outlet): Promise<void> {
    const { builder, sequence, topic, partition, pin } = outlet;
    if (builder.count === 0) return;
    const { compression } = this.owner;
    const batch = builder.finish({
      ...this.producer,
      baseSequence: sequence,
      isTransactional: true,
      compression,
    });
    outlet.builder = new BatchBuilder();
    outlet.sequence += builder.count;
    await outlet.sending;
    const request = { batch, acks: "quorum" as const };
    outlet.sending = this.request(topic, partition, produceMethod, request, pin).then(() => {});
    outlet.sending.catch(() => {});
  }

  /** Has the group's home keep offsets until the transaction has ended. */
  private async keep({ group, offsets }: GroupOffsets): Promise<void> {
    const request = { asker: null, ...this.producer, group, offsets };
    const answer = await this.request(HOMES_TOPIC, homeOf(group), keepOffsetsMethod, request);
    const refusal = answer.errors.find((wire) => wire !== null);
    if (refusal !== undefined) throw errorFromWire(refusal as unknown as WireError);
  }

  private async request<Request extends PartitionRequest, Answer>(
    topic: string,
    partition: number,
    method: Method<Request, Answer>,
    request: Omit<Request, keyof PartitionRequest>,
    pin?: PartitionPin,
  ): Promise<Answer> {
    const { signal } = this.aborted;
    signal.throwIfAborted();
    this.hasBegun = true;
    const bounds = { deadlineMs: REQUEST_MS, signal, pin };
    const answer = this.owner.client.partitionRequest(topic, partition, method, request, bounds);
    this.inFlight.add(answer);
    try {
      return await answer;
    } catch (thrown) {
      throw beforeCommit(thrown);
    } finally {
      this.inFlight.delete(answer);
    }
  }
}

/**
 * The error for a request that failed before the commit. Whatever became of that request, the transaction
 * is not committed, so the program must not be told that the outcome is unknown.
 */
export function beforeCommit(thrown: unknown): unknown {
  const error = toTrilogError(thrown);
  if (error.code !== "outcome_unknown") return thrown;
  const message = `Cannot complete transaction: ${stateOf(error)}; nothing was committed`;
  return new TrilogError("unavailable", message, { cause: error });
}
