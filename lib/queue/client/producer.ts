/**
 * Sends messages: batches them per partition, keeps their order, and repeats what was not
 * acknowledged. Every batch carries the producer's id and a sequence number, so that a repeat is
 * recognised by the partition and an acknowledged message is in the log exactly once.
 */

import { deferred } from "../../base/deferred.ts";
import { TrilogError } from "../../base/errors.ts";
import { gaveUp, Retry } from "../../base/retry.ts";
import type { PartitionAccess } from "./access.ts";
import {
  type EncodedMessage,
  encodeMessage,
  type OutgoingMessage,
  withOwnBytes,
} from "./outgoing.ts";
import { Partitioner } from "./partitioner.ts";
import { Pacing } from "./pacing.ts";
import { PartitionAccumulator } from "./partition_accumulator.ts";
import {
  type Delivered,
  type DeliveryCallback,
  type ProducerOptions,
  producerSettings,
} from "./producer_options.ts";
import { noSuchPartition, ROUTE_PAUSE_MS } from "./routing.ts";

/** A topic as this producer knows it. */
interface KnownTopic {
  /** By partition: of the most partitions that it ever had. */
  readonly accumulators: PartitionAccumulator[];
  /** How many partitions it has. */
  count: number;
}

/** A message that waits until its partition is known. */
interface Waiting {
  /** Undefined: any one serves. */
  readonly partition: number | undefined;
  /** Bytes of the buffer that it takes. */
  readonly sizeBytes: number;
  readonly add: () => void;
  /** Resolves when it is added, or refused. */
  readonly ended: PromiseWithResolvers<void>;
}

/** Memory that a message takes while it waits, beside its content. */
const WAITING_BYTES = 200;

/** Sends messages, each exactly once; made by `client.producer`. */
export class Producer {
  /** The options, with their defaults. */
  readonly settings: Required<ProducerOptions>;
  private readonly partitioner: Partitioner;
  private readonly pacing: Pacing;
  private readonly topics = new Map<string, KnownTopic>();
  private bufferedBytes = 0;
  /** Callers that wait for room. */
  private readonly waitingCallers: (() => void)[] = [];
  private stopping = false;
  /** By topic, in the order in which they were sent. */
  private readonly waiting = new Map<string, Set<Waiting>>();

  /** @internal */
  constructor(private readonly client: PartitionAccess, options: ProducerOptions) {
    this.settings = producerSettings(options);
    this.partitioner = new Partitioner(client.random);
    this.pacing = new Pacing(client.clock);
  }

  /** Whether `send` would take a message without growing the buffer beyond its limit. */
  get canSend(): boolean {
    return !this.stopping && this.bufferedBytes < this.settings.bufferBytes;
  }

  /** Resolves when {@link canSend} holds: await it before each `send` to bound the memory. */
  ready(): Promise<void> {
    if (this.canSend || this.stopping) return Promise.resolve();
    return new Promise((resolve) => this.waitingCallers.push(resolve));
  }

  /**
   * Sends one message; resolves when it is acknowledged. Rejects with `no_such_topic`,
   * `no_such_partition`, `message_too_large`, `invalid_argument` or `invalid_batch` (certainly not
   * sent), or with `unavailable` or `outcome_unknown` after the delivery time.
   */
  async send(topic: string, message: OutgoingMessage): Promise<Delivered> {
    this.refuseWhenStopping();
    const encoded = encodeMessage(message);
    const { partition } = message;
    const { promise, resolve, reject } = deferred<Delivered>();
    const delivered: DeliveryCallback = (error, place) => {
      if (place !== null) resolve(place);
      else reject(error);
    };
    if (this.isKnown(topic, partition)) this.add(topic, partition, encoded, delivered);
    else this.addWhenKnown(topic, partition, encoded, delivered);
    return await promise;
  }

  /**
   * Learns a topic's partitions, so that {@link enqueue} can be used for it. Messages that were sent
   * before then come before those that are enqueued.
   */
  async prepare(topic: string): Promise<void> {
    if (this.topics.has(topic)) return;
    const { partitions } = await this.client.topic(topic);
    if (this.topics.has(topic)) return;
    const accumulators = partitions.map(({ partition }) => this.newAccumulator(topic, partition));
    this.topics.set(topic, { accumulators, count: 0 });
    this.known(topic);
  }

  /**
   * The same as `send` without a promise, for many messages a second; the topic must be prepared.
   * Throws where `send` would reject before anything is sent: `delivered` is not called then.
   */
  enqueue(topic: string, message: OutgoingMessage, delivered: DeliveryCallback): void {
    this.refuseWhenStopping();
    const encoded = encodeMessage(message);
    this.add(topic, message.partition, encoded, delivered);
  }

  /**
   * Sends what waits without lingering. Resolves when every message that was given to `send` or
   * `enqueue` before is settled, whether it was acknowledged or failed; never rejects. Messages
   * that are sent meanwhile are not waited for.
   */
  async flush(): Promise<void> {
    const waiting = [...this.waiting.values()].flatMap((ofTopic) => [...ofTopic]);
    await this.flushKnown();
    if (waiting.length === 0) return;
    await Promise.all(waiting.map(({ ended }) => ended.promise));
    await this.flushKnown();
  }

  /** Takes no more messages and resolves when all that were taken are settled. */
  async stop(): Promise<void> {
    this.stopping = true;
    this.wakeCallers();
    await this.flush();
  }

  /** The same as {@link flush} without the messages that wait until their partition is known. */
  private async flushKnown(): Promise<void> {
    const accumulators = [...this.topics.values()].flatMap(({ accumulators }) => accumulators);
    await Promise.all(accumulators.map((accumulator) => accumulator.flush()));
  }

  /** Adds a message once its partition is known; {@link flush} waits for that. */
  private addWhenKnown(
    topic: string,
    partition: number | undefined,
    message: EncodedMessage,
    delivered: DeliveryCallback,
  ): void {
    const own = withOwnBytes(message);
    const takenAtMs = this.client.clock.monotonicMs();
    const waiting: Waiting = {
      partition,
      sizeBytes: message.sizeBytes + WAITING_BYTES,
      add: () => this.add(topic, partition, own, delivered, takenAtMs),
      ended: deferred(),
    };
    this.waiting.set(topic, (this.waiting.get(topic) ?? new Set()).add(waiting));
    this.changeBuffered(waiting.sizeBytes);
    // Where the answer is news, the message is added together with the others that wait for it.
    this.lookUp(topic, partition).catch((error) => {
      if (this.endWaiting(topic, waiting)) delivered(error, null);
    });
  }

  /** Asks the managers for a partition until they answer, for as long as a delivery may take. */
  private async lookUp(topic: string, partition: number | undefined): Promise<void> {
    const { clock } = this.client;
    const retry = new Retry(clock, clock.monotonicMs() + this.settings.deliveryMs);
    const ending = await retry.run(async () => {
      await this.prepare(topic);
      if (this.isKnown(topic, partition)) return;
      // It may have been added lately.
      const wanted = partition ?? 0;
      await this.client.route(topic, wanted);
      if (this.isKnown(topic, partition)) return;
      throw noSuchPartition(topic, wanted, this.topics.get(topic)!.count);
    }, ({ retryable }) => retryable ? ROUTE_PAUSE_MS : null);
    if (ending.kind === "refused") throw ending.error;
    if (ending.kind === "expired") throw gaveUp(ending.error!, false);
  }

  /** Ends the wait of a message; false where it has ended before. */
  private endWaiting(topic: string, waiting: Waiting): boolean {
    const ofTopic = this.waiting.get(topic);
    if (!ofTopic?.delete(waiting)) return false;
    if (ofTopic.size === 0) this.waiting.delete(topic);
    this.changeBuffered(-waiting.sizeBytes);
    waiting.ended.resolve();
    return true;
  }

  /** Whether messages for the partition can be added; undefined: for any one. */
  private isKnown(topic: string, partition: number | undefined): boolean {
    const known = this.known(topic);
    if (known === undefined || partition === undefined) return known !== undefined;
    return partition < known.count && known.accumulators[partition] !== undefined;
  }

  /** A topic with the partitions that it has now; undefined before it is prepared. */
  private known(topic: string): KnownTopic | undefined {
    const known = this.topics.get(topic);
    if (known === undefined) return undefined;
    const count = this.client.partitionCount(topic) ?? known.accumulators.length;
    if (count !== known.count) this.setCount(topic, known, count);
    return known;
  }

  /** A topic has so many partitions now: messages that waited for one of them come first there. */
  private setCount(topic: string, known: KnownTopic, count: number): void {
    const { accumulators } = known;
    while (accumulators.length < count) {
      accumulators.push(this.newAccumulator(topic, accumulators.length));
    }
    known.count = count;
    for (const waiting of [...this.waiting.get(topic) ?? []]) {
      if (!this.isKnown(topic, waiting.partition)) continue;
      waiting.add();
      this.endWaiting(topic, waiting);
    }
  }

  /** Hands a message to its partition's accumulator. */
  private add(
    topic: string,
    partition: number | undefined,
    message: EncodedMessage,
    delivered: DeliveryCallback,
    takenAtMs: number | null = null,
  ): void {
    const known = this.known(topic);
    if (known === undefined) {
      throw new TrilogError("invalid_argument", `Cannot send to ${topic}: it is not prepared`);
    }
    const { accumulators, count } = known;
    const chosen = partition ?? this.partitioner.choose(topic, count, message.key);
    const accumulator = accumulators[chosen];
    if (accumulator === undefined || chosen >= count) throw noSuchPartition(topic, chosen, count);
    accumulator.add(message, delivered, takenAtMs);
  }

  /** Refuses what comes after {@link stop}. */
  private refuseWhenStopping(): void {
    if (!this.stopping) return;
    throw new TrilogError("shutting_down", "Cannot send message: the producer is stopping");
  }

  /** What sends to one partition. */
  private newAccumulator(topic: string, partition: number): PartitionAccumulator {
    return new PartitionAccumulator(this.client, topic, partition, this.settings, {
      buffered: (bytes) => this.changeBuffered(bytes),
      batchClosed: () => {
        const partitions = this.client.partitionCount(topic) ??
          this.topics.get(topic)?.accumulators.length ?? 1;
        this.partitioner.batchClosed(topic, partition, partitions);
      },
    }, this.pacing);
  }

  /** Bytes were taken (above zero) or settled (below). */
  private changeBuffered(bytes: number): void {
    this.bufferedBytes += bytes;
    if (bytes < 0 && this.canSend) this.wakeCallers();
  }

  /** Callers that wait for room check again. */
  private wakeCallers(): void {
    for (const wake of this.waitingCallers.splice(0)) wake();
  }
}
