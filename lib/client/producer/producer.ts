/**
 * This module implements the producer. It batches messages per partition, preserves their order,
 * and retries unacknowledged batches. Every batch carries the producer id and a sequence number, so
 * the partition detects duplicates and stores an acknowledged message exactly once.
 */

import { TrilogError } from "../../base/errors.ts";
import { retriesExhaustedError, Retry, withTimeout } from "../../base/async/retry.ts";
import type { PartitionAccess } from "../connection/access.ts";
import { type Deadline, NO_ANSWER, obstacleOf } from "../connection/deadline.ts";
import { PendingAppend } from "../connection/pending_append.ts";
import { repeatedAfterRestore } from "../connection/succession.ts";
import {
  copyMessage,
  type EncodedMessage,
  encodeMessage,
  type OutgoingMessage,
} from "./outgoing.ts";
import { Partitioner } from "./partitioner.ts";
import { Pacing } from "./pacing.ts";
import { PartitionAccumulator, type Recipient } from "./partition_accumulator.ts";
import {
  type Delivered,
  type DeliveryCallback,
  type ProducerOptions,
  producerSettings,
} from "./producer_options.ts";
import { noSuchPartition, ROUTE_RETRY_DELAY_MS } from "../connection/routing.ts";

/** The producer's state for one topic. */
interface TopicState {
  /** One accumulator per partition, for the highest partition count that the topic has had. */
  readonly accumulators: PartitionAccumulator[];
  /** The current number of partitions. */
  count: number;
}

/** A message that is waiting for the metadata of its partition. */
interface WaitingMessage {
  /** The requested partition, or undefined if any partition will do. */
  readonly partition: number | undefined;
  /** The number of buffer bytes that the message occupies. */
  readonly sizeBytes: number;
  readonly add: () => void;
  /** Resolves when the message has been added to a batch or refused. */
  readonly ended: PromiseWithResolvers<void>;
}

/** The memory overhead of a waiting message, in addition to its content. */
const WAITING_OVERHEAD_BYTES = 200;

/** Sends messages and stores each exactly once. Use `client.producer` to create it. */
export class Producer {
  /** The options with defaults applied. */
  readonly settings: Required<ProducerOptions>;
  private readonly partitioner: Partitioner;
  private readonly pacing: Pacing;
  private readonly topics = new Map<string, TopicState>();
  private bufferedBytes = 0;
  /** The callers that are waiting for buffer space. */
  private readonly waitingCallers: (() => void)[] = [];
  private stopping = false;
  /** The messages that are waiting for metadata, by topic, in the order in which they were sent. */
  private readonly waiting = new Map<string, Set<WaitingMessage>>();

  /** @internal */
  constructor(private readonly client: PartitionAccess, options: ProducerOptions) {
    this.settings = producerSettings(options);
    this.partitioner = new Partitioner(client.random);
    this.pacing = new Pacing(client.clock);
  }

  /** Whether `send` can accept a message without exceeding the buffer limit. */
  get canSend(): boolean {
    return !this.stopping && this.bufferedBytes < this.settings.bufferBytes;
  }

  /**
   * Resolves when {@link canSend} is true. Await it before each `send` to limit memory use. It also
   * lets the event loop turn regularly, so that a busy loop's messages are sent while it runs.
   */
  ready(): Promise<void> {
    const turn = this.client.clock.yieldIfBusy?.();
    return turn ? turn.then(() => this.waitForBufferSpace()) : this.waitForBufferSpace();
  }

  /** Resolves when the buffer is below its limit, or when the producer is stopping. */
  private waitForBufferSpace(): Promise<void> {
    if (this.canSend || this.stopping) return Promise.resolve();
    return new Promise((resolve) => this.waitingCallers.push(resolve));
  }

  /**
   * Sends one message and resolves when it is acknowledged. Rejects with `no_such_topic`,
   * `no_such_partition`, `message_too_large`, `invalid_argument` or `invalid_batch`, in which case
   * the message was certainly not stored. After `deliveryMs` it rejects with `unavailable` or
   * `outcome_unknown`.
   */
  async send(topic: string, message: OutgoingMessage): Promise<Delivered> {
    this.refuseWhenStopping();
    return await this.sendEncoded(topic, encodeMessage(message), { partition: message.partition });
  }

  /**
   * Like {@link send}. At its deadline, the message is withdrawn unless it may have been stored.
   *
   * @internal
   */
  sendEncoded(
    topic: string,
    encoded: EncodedMessage,
    { partition, deadline }: { partition?: number | undefined; deadline?: Deadline | undefined },
  ): Promise<Delivered> {
    const { promise, resolve, reject } = Promise.withResolvers<Delivered>();
    const pending = deadline && new PendingAppend(deadline, reject);
    const delivered: Recipient = (error, position) => {
      pending?.end();
      if (position !== null) resolve(position);
      else reject(error);
    };
    if (pending !== undefined) delivered.pending = pending;
    if (this.hasMetadata(topic, partition)) this.add(topic, partition, encoded, delivered);
    else this.addAfterLookup(topic, partition, encoded, delivered);
    return promise;
  }

  /**
   * Fetches a topic's metadata, so that {@link enqueue} can be used for it. Messages that were
   * passed to `send` earlier are stored before those that are enqueued afterwards.
   */
  async prepare(topic: string): Promise<void> {
    if (this.topics.has(topic)) return;
    const { partitions } = await repeatedAfterRestore(this.client, () => this.client.topic(topic));
    if (this.topics.has(topic)) return;
    const accumulators = partitions.map(({ partition }) => this.newAccumulator(topic, partition));
    this.topics.set(topic, { accumulators, count: 0 });
    this.topicState(topic);
  }

  /**
   * Like `send`, but reports the result to a callback, which is faster at high message rates. Call
   * {@link prepare} for the topic first. If the message is refused before sending, this method
   * throws and does not call `delivered`.
   */
  enqueue(topic: string, message: OutgoingMessage, delivered: DeliveryCallback): void {
    this.refuseWhenStopping();
    const encoded = encodeMessage(message);
    this.add(topic, message.partition, encoded, delivered);
  }

  /**
   * Sends all buffered messages without lingering. Resolves when every message that was passed to
   * `send` or `enqueue` before the call has been acknowledged or has failed. It never rejects, and
   * does not wait for messages that are sent later.
   */
  async flush(): Promise<void> {
    const waiting = [...this.waiting.values()].flatMap((topicMessages) => [...topicMessages]);
    await this.flushAccumulators();
    if (waiting.length === 0) return;
    await Promise.all(waiting.map(({ ended }) => ended.promise));
    await this.flushAccumulators();
  }

  /**
   * Stops accepting messages, and resolves when all accepted ones have been acknowledged or have
   * failed.
   */
  async stop(): Promise<void> {
    this.stopping = true;
    this.wakeCallers();
    await this.flush();
  }

  /** Like {@link flush}, but ignores the messages that are waiting for metadata. */
  private async flushAccumulators(): Promise<void> {
    const accumulators = [...this.topics.values()].flatMap(({ accumulators }) => accumulators);
    await Promise.all(accumulators.map((accumulator) => accumulator.flush()));
  }

  /**
   * Adds a message as soon as the metadata of its partition has arrived. {@link flush} also waits
   * for such messages.
   */
  private addAfterLookup(
    topic: string,
    partition: number | undefined,
    message: EncodedMessage,
    delivered: DeliveryCallback,
  ): void {
    const copy = copyMessage(message);
    const acceptedAtMs = this.client.clock.monotonicMs();
    const waiting: WaitingMessage = {
      partition,
      sizeBytes: message.sizeBytes + WAITING_OVERHEAD_BYTES,
      add: () => this.add(topic, partition, copy, delivered, acceptedAtMs),
      ended: Promise.withResolvers(),
    };
    this.waiting.set(topic, (this.waiting.get(topic) ?? new Set()).add(waiting));
    this.changeBuffered(waiting.sizeBytes);
    // A successful lookup adds this message to a batch, together with the other messages that wait
    // for the same metadata.
    this.lookUp(topic, partition).catch((error) => {
      if (this.endWaiting(topic, waiting)) delivered(error, null);
    });
  }

  /** Looks up a partition at the managers, and retries for up to `deliveryMs`. */
  private async lookUp(topic: string, partition: number | undefined): Promise<void> {
    const { clock } = this.client;
    const retry = new Retry(clock, clock.monotonicMs() + this.settings.deliveryMs);
    const find = async () => {
      await this.prepare(topic);
      if (this.hasMetadata(topic, partition)) return;
      // The partition may have been added recently.
      const requested = partition ?? 0;
      await this.client.route(topic, requested);
      if (this.hasMetadata(topic, partition)) return;
      throw noSuchPartition(topic, requested, this.topics.get(topic)!.count);
    };
    // Other messages share the lookup, so it has a timeout of its own.
    const late = () => obstacleOf(this.client.managers?.silence ?? NO_ANSWER);
    const result = await retry.run(
      (remainingMs) => withTimeout(clock, remainingMs, find(), late),
      ({ retryable }) => retryable ? ROUTE_RETRY_DELAY_MS : null,
    );
    if (result.kind === "refused") throw result.error;
    if (result.kind === "expired") throw retriesExhaustedError(result.error!, false);
  }

  /** Removes a waiting message. Returns false if it was already removed. */
  private endWaiting(topic: string, waiting: WaitingMessage): boolean {
    const topicMessages = this.waiting.get(topic);
    if (!topicMessages?.delete(waiting)) return false;
    if (topicMessages.size === 0) this.waiting.delete(topic);
    this.changeBuffered(-waiting.sizeBytes);
    waiting.ended.resolve();
    return true;
  }

  /**
   * Returns whether messages can be added for the partition, or for any partition if it is
   * undefined.
   */
  private hasMetadata(topic: string, partition: number | undefined): boolean {
    const topicState = this.topicState(topic);
    if (topicState === undefined || partition === undefined) return topicState !== undefined;
    return partition < topicState.count && topicState.accumulators[partition] !== undefined;
  }

  /**
   * Returns a topic's state with its current partition count, or undefined if the topic is not
   * prepared.
   */
  private topicState(topic: string): TopicState | undefined {
    const topicState = this.topics.get(topic);
    if (topicState === undefined) return undefined;
    const count = this.client.partitionCount(topic) ?? topicState.accumulators.length;
    if (count !== topicState.count) this.setCount(topic, topicState, count);
    return topicState;
  }

  /**
   * Updates a topic's partition count, and first adds the messages that were waiting for the new
   * partitions.
   */
  private setCount(topic: string, topicState: TopicState, count: number): void {
    const { accumulators } = topicState;
    while (accumulators.length < count) {
      accumulators.push(this.newAccumulator(topic, accumulators.length));
    }
    topicState.count = count;
    for (const waiting of [...this.waiting.get(topic) ?? []]) {
      if (!this.hasMetadata(topic, waiting.partition)) continue;
      waiting.add();
      this.endWaiting(topic, waiting);
    }
  }

  /** Passes a message to its partition's accumulator. */
  private add(
    topic: string,
    partition: number | undefined,
    message: EncodedMessage,
    delivered: DeliveryCallback,
    acceptedAtMs: number | null = null,
  ): void {
    const topicState = this.topicState(topic);
    if (topicState === undefined) {
      throw new TrilogError(
        "invalid_argument",
        `Cannot send to ${topic}: the topic is not prepared. Await producer.prepare(topic) before ` +
          "you call producer.enqueue, or use producer.send, which prepares the topic itself",
      );
    }
    const { accumulators, count } = topicState;
    const chosen = partition ?? this.partitioner.choose(topic, count, message.key);
    const accumulator = accumulators[chosen];
    if (accumulator === undefined || chosen >= count) throw noSuchPartition(topic, chosen, count);
    accumulator.add(message, delivered, acceptedAtMs);
  }

  /** Throws if {@link stop} has been called. */
  private refuseWhenStopping(): void {
    if (!this.stopping) return;
    throw new TrilogError("shutting_down", "Cannot send message: the producer is stopping");
  }

  /** Creates the accumulator for one partition. */
  private newAccumulator(topic: string, partition: number): PartitionAccumulator {
    return new PartitionAccumulator(this.client, topic, partition, this.settings, {
      buffered: (bytes) => this.changeBuffered(bytes),
      batchReady: () => {
        const partitions = this.client.partitionCount(topic) ??
          this.topics.get(topic)?.accumulators.length ?? 1;
        this.partitioner.batchReady(topic, partition, partitions);
      },
    }, this.pacing);
  }

  /** Adjusts the count of buffered bytes by a positive or negative amount. */
  private changeBuffered(bytes: number): void {
    this.bufferedBytes += bytes;
    if (bytes < 0 && this.canSend) this.wakeCallers();
  }

  /** Wakes the callers that are waiting for buffer space. */
  private wakeCallers(): void {
    for (const wake of this.waitingCallers.splice(0)) wake();
  }
}
