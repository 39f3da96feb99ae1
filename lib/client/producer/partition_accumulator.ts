/**
 * This module batches and sends one producer's messages for one partition. Batches are sent in
 * order. Only the five oldest unacknowledged batches (`limits.producerInflight`) may be in flight,
 * because the partition detects duplicates only among that many. After a failure, nothing new is
 * sent until all batches in flight have completed. The remaining batches are then resent in the
 * same order, with the same sequence numbers.
 *
 * A partition forgets a producer after a long idle time or an unclean recovery. It then refuses the
 * oldest pending batch as out of order. If no earlier attempt can have stored that batch, all
 * pending batches are resent under a new producer id. Otherwise the batch fails with
 * `outcome_unknown`.
 *
 * A message whose caller has given up is removed from its batch, unless that may have been stored.
 */

import { assert } from "../../base/assert.ts";
import { Backoff } from "../../base/async/backoff.ts";
import type { Timer } from "../../base/time/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { errorReason } from "../../base/async/failures.ts";
import { limits } from "../../base/limits.ts";
import { oncePerTurn } from "../../base/async/periodic.ts";
import type { Random } from "../../base/prng.ts";
import { retriesExhaustedError, unwrapDiskFull } from "../../base/async/retry.ts";
import { sentence } from "../../base/text/sentence.ts";
import { partitionNoun } from "../../protocol/nouns.ts";
import { renumberBatch } from "../../protocol/batch/batch_header.ts";
import { recordsOf } from "../../protocol/batch/batch_reader.ts";
import { BatchBuilder } from "../../protocol/batch/batch_writer.ts";
import type { PartitionAccess } from "../connection/access.ts";
import { AttemptTimes, CONGESTION_BACKOFF, needsBackoff } from "../connection/attempt_times.ts";
import { Congestion, costOf } from "../connection/congestion.ts";
import { obstacleOf } from "../connection/deadline.ts";
import type { PendingAppend } from "../connection/pending_append.ts";
import type { EncodedMessage } from "./outgoing.ts";
import type { Pacing } from "./pacing.ts";
import type { Delivered, DeliveryCallback, ProducerSettings } from "./producer_options.ts";
import { produceMethod, type ProduceResponse } from "../../protocol/mod.ts";
import { type Route, ROUTE_RETRY_DELAY_MS } from "../connection/routing.ts";

interface AccumulatorEvents {
  /**
   * Called with the change in buffered bytes, which is positive for new messages and negative for
   * completed ones.
   */
  buffered(bytes: number): void;
  /** Called when the open batch is due to be sent, even if it has to wait. */
  batchReady(): void;
}

/** The callback of a message, with `pending` if the message has a deadline of its own. */
export type Recipient = DeliveryCallback & { pending?: PendingAppend };

interface Batch {
  /** The position of this batch among all batches of the accumulator. */
  readonly ordinal: number;
  bytes: Uint8Array;
  /** One callback per message. */
  callbacks: readonly Recipient[];
  /** The messages that have their own deadlines. */
  appends: readonly PendingAppend[];
  readonly bufferedBytes: number;
  /** Whether the batch holds a large message. No other batch is in flight together with it. */
  readonly isLarge: boolean;
  /** The monotonic time at which the batch fails unless it has been acknowledged. */
  readonly deadlineMs: number;
  /** The monotonic time of the first attempt, or null before that. */
  firstSentMs: number | null;
  /** Whether an earlier attempt may have stored the batch. */
  mayBeStored: boolean;
  /**
   * The acknowledgement. It is kept until all earlier batches have completed, so that callbacks run
   * in order.
   */
  response: ProduceResponse | null;
  baseSequence: number;
  /** Whether `bytes` still has an earlier producer id or sequence number. */
  needsRenumbering: boolean;
}

/** A caller that waits until all batches up to a given one have completed. */
interface Flush {
  /** The ordinal of the last batch to wait for. */
  readonly lastOrdinal: number;
  readonly resolve: () => void;
}

/** A large batch may have to wait at the broker for the large batches of other producers. */
const LARGE_ATTEMPT_TIMEOUT_MS = 20_000;
/**
 * A batch that has reached this fraction of `batchBytes` may be sent while another one is in
 * flight.
 */
const MIN_PIPELINED_FRACTION = 1 / 4;
/** A batch that cannot be sent yet may grow to this multiple of `batchBytes`. */
const MAX_GROWTH_FACTOR = 4;
/**
 * A new buffer is this much larger than the previous batch, so that it rarely has to be
 * reallocated.
 */
const BUFFER_HEADROOM = 1.25;
/**
 * The factor by which the linger time grows when several batches are in flight, because their
 * responses will arrive soon.
 */
const LOADED_LINGER_FACTOR = 10;
/**
 * The factor by which the linger time grows when so many batches are in flight that partitions must
 * queue.
 */
const BUSY_LINGER_FACTOR = 20;
/**
 * Messages share a batch only if their deadlines differ by at most this fraction of `deliveryMs`.
 */
const MAX_DEADLINE_SPREAD = 1 / 10;
/** Sequence numbers wrap as in the batch format. */
const SEQUENCE_MODULUS = 2 ** 31;

/**
 * The offset that is reported for a message that only the leader has acknowledged, because its real
 * offset is decided later.
 */
export const UNKNOWN_OFFSET = -1;

export class PartitionAccumulator {
  private producerId: number;
  private nextSequence = 0;
  private builder: BatchBuilder | null = null;
  private callbacks: Recipient[] = [];
  private appends: PendingAppend[] = [];
  private openedAtMs = 0;
  /** Whether the open batch is past its linger time, and waits only for an earlier batch to end. */
  private isBlocked = false;
  /**
   * The time at which the oldest message of the open batch was accepted. The delivery timeout
   * starts then.
   */
  private acceptedAtMs = 0;
  /** The buffer size for the next batch, based on the size of the previous one. */
  private nextBufferBytes: number | undefined;
  private lastOrdinal = 0;
  /** The closed batches whose callbacks have not run yet, in order. */
  private readonly queue: Batch[] = [];
  /**
   * The number of batches at the head of the queue that were sent since sending last restarted
   * after a failure.
   */
  private sentCount = 0;
  /** The number of attempts in flight. */
  private inFlight = 0;
  /** The cost of the attempts in flight. */
  private load = 0;
  private readonly congestion = new Congestion();
  private readonly times = new AttemptTimes();
  private readonly backoff: Backoff;
  /** Whether the next retry follows a timeout or `overloaded`. */
  private isCongested = false;
  /**
   * After a failure, the delay between the end of all attempts in flight and the retry. It is null
   * otherwise.
   */
  private retryDelayMs: number | null = null;
  /** The error of the last attempt, or null if it succeeded. */
  lastError: TrilogError | null = null;
  /** Whether a batch was abandoned, which leaves a gap in the sequence numbers. */
  private hasSequenceGap = false;
  /**
   * The id of the Raft group to which batches with this producer id go. If the route names another
   * Raft group, the topic was deleted and created again.
   */
  private raftGroupId: string | null = null;
  /**
   * Whether the partition has forgotten the producer id and therefore refused a batch, and no
   * earlier batch is pending.
   */
  private isProducerForgotten = false;
  private lingerTimer: Timer | null = null;
  private readonly sendAfterTurn: () => void;
  private readonly sendBatch = () => {
    this.closeBatch();
    this.sendMore();
  };
  /** The pending flushes, in the order of their batches. */
  private readonly flushing: Flush[] = [];

  constructor(
    private readonly client: PartitionAccess,
    private readonly topic: string,
    private readonly partition: number,
    private readonly settings: ProducerSettings,
    private readonly events: AccumulatorEvents,
    private readonly pacing: Pacing,
  ) {
    this.producerId = newProducerId(client.random);
    this.backoff = new Backoff(client.random, CONGESTION_BACKOFF);
    this.sendAfterTurn = oncePerTurn(client.clock, () => this.sendIfReady());
  }

  /**
   * Adds a message, which must fit into an empty batch. `acceptedAtMs` is the monotonic time since
   * which the message has been waiting for metadata, or null if it has not waited.
   */
  add(
    message: EncodedMessage,
    delivered: Recipient,
    acceptedAtMs: number | null = null,
  ): void {
    // Only a blocked batch stays open long enough to justify reading the clock for each message.
    const nowMs = this.isBlocked ? this.client.clock.monotonicMs() : this.openedAtMs;
    const deadlineSpreadMs = Math.abs((acceptedAtMs ?? nowMs) - this.acceptedAtMs);
    const fits = this.builder?.hasCapacityFor(message.sizeBytes) &&
      deadlineSpreadMs <= this.settings.deliveryMs * MAX_DEADLINE_SPREAD;
    if (this.builder !== null && !fits) this.sendBatch();
    // Count the batch header too, because the whole batch is subtracted when it completes.
    const before = this.builder?.sizeBytes ?? 0;
    const builder = this.builder ?? this.openBatch();
    if (acceptedAtMs !== null) this.acceptedAtMs = Math.min(this.acceptedAtMs, acceptedAtMs);
    const timestampMs = message.timestampMs ?? this.client.clock.wallMs();
    builder.add(message.key, message.value, timestampMs, message.headers);
    this.builder = builder;
    this.callbacks.push(delivered);
    if (delivered.pending !== undefined) {
      delivered.pending.sender = this;
      this.appends.push(delivered.pending);
    }
    this.events.buffered(builder.sizeBytes - before);
    if (builder.sizeBytes >= this.fullBytes) this.sendBatch();
    else if (this.callbacks.length === 1 || this.isBlocked) this.sendAfterTurn();
  }

  /**
   * Sends all buffered messages now. Resolves when all messages that were added before the call
   * have completed.
   */
  flush(): Promise<void> {
    if (this.builder !== null) this.closeBatch();
    this.sendMore();
    if (this.queue.length === 0) return Promise.resolve();
    const lastOrdinal = this.lastOrdinal;
    return new Promise((resolve) => this.flushing.push({ lastOrdinal, resolve }));
  }

  private openBatch(): BatchBuilder {
    this.openedAtMs = this.acceptedAtMs = this.client.clock.monotonicMs();
    return new BatchBuilder(this.nextBufferBytes);
  }

  /**
   * The size at which a batch is closed. It is larger while the limit of batches in flight has been
   * reached, because the batch cannot be sent yet anyway, and a few large batches are cheaper than
   * many small ones.
   */
  private get fullBytes(): number {
    const { batchBytes } = this.settings;
    return this.queue.length < limits.producerInflight
      ? batchBytes
      : batchBytes * MAX_GROWTH_FACTOR;
  }

  /**
   * Sends the open batch if it is ready. With nothing in flight, it is sent at the end of the
   * event-loop turn. With one batch in flight, it is sent if it is large enough, so that the
   * servers do not idle between batches. Otherwise it is sent when it is full, when the previous
   * batch is acknowledged, or after the linger time. If the producer has many batches in flight, a
   * partition that has none queues up (see `Pacing`).
   */
  private sendIfReady(): void {
    const { builder, queue, pacing } = this;
    if (builder === null || this.callbacks.length === 0) return;
    const { isBusy, isLoaded } = pacing;
    const lingerMs = this.settings.lingerMs *
      (isBusy ? BUSY_LINGER_FACTOR : isLoaded ? LOADED_LINGER_FACTOR : 1);
    const waitMs = this.openedAtMs + lingerMs - this.client.clock.monotonicMs();
    if (waitMs <= 0 && queue.length >= limits.producerInflight) {
      // Closing the batch would not send it sooner, and small batches could then accumulate faster
      // than they are acknowledged.
      this.isBlocked = true;
      return this.events.batchReady();
    }
    const isLargeEnough = queue.length === 1 &&
      builder.sizeBytes >= this.settings.batchBytes * MIN_PIPELINED_FRACTION;
    const isFree = queue.length === 0 && !isBusy;
    if (isFree || isLargeEnough || waitMs <= 0 || builder.sizeBytes >= this.fullBytes) {
      this.sendBatch();
      return;
    }
    if (isBusy && queue.length === 0) pacing.wait(this.sendBatch);
    this.lingerTimer?.cancel();
    this.lingerTimer = this.client.clock.after(waitMs, () => this.sendIfReady());
  }

  /**
   * Whether batches carry sequence numbers. With leader-only acknowledgements they do not, because
   * a batch can then be lost silently, and all later ones would be refused as out of order.
   */
  private get usesSequenceNumbers(): boolean {
    return this.settings.acks === "quorum";
  }

  private closeBatch(): void {
    const builder = this.builder;
    assert(builder !== null, "there is a batch to close");
    const bufferedBytes = builder.sizeBytes;
    this.nextBufferBytes = builder.isLarge ? undefined : Math.ceil(bufferedBytes * BUFFER_HEADROOM);
    const baseSequence = this.nextSequence;
    const bytes = this.finish(builder, baseSequence);
    this.nextSequence = (this.nextSequence + builder.count) % SEQUENCE_MODULUS;
    this.queue.push({
      ordinal: ++this.lastOrdinal,
      bytes,
      callbacks: this.callbacks,
      appends: this.appends,
      bufferedBytes,
      isLarge: builder.isLarge,
      deadlineMs: this.appends.reduce(
        (latest, { deadline: { endMs } }) => endMs < Infinity ? Math.max(latest, endMs) : latest,
        this.acceptedAtMs + this.settings.deliveryMs,
      ),
      firstSentMs: null,
      mayBeStored: false,
      response: null,
      baseSequence,
      needsRenumbering: false,
    });
    this.builder = null;
    this.isBlocked = false;
    this.callbacks = [];
    this.appends = [];
    this.lingerTimer?.cancel();
    this.pacing.cancelWait(this.sendBatch);
    this.events.batchReady();
  }

  private finish(builder: BatchBuilder, baseSequence: number): Uint8Array {
    const { producerId, settings: { compression } } = this;
    return builder.finish(
      this.usesSequenceNumbers
        ? { compression, producerId, producerEpoch: 0, baseSequence }
        : { compression },
    );
  }

  private sendMore(): void {
    if (this.retryDelayMs !== null) return;
    while (this.sentCount < this.queue.length) {
      const batch = this.queue[this.sentCount];
      // The partition remembers only a few batches, and must still detect a duplicate of the oldest
      // one in flight.
      if (batch.ordinal >= this.queue[0].ordinal + limits.producerInflight) return;
      // A broker needs many turns to validate a large batch, so a later one could overtake it.
      if (this.sentCount > 0 && (batch.isLarge || this.queue[0].isLarge)) return;
      if (this.load >= this.congestion.window) return;
      if (batch.firstSentMs === null && this.dropIfLate(batch)) continue;
      if (needsWithdrawal(batch)) {
        // A new producer id has to wait until the earlier batches are acknowledged.
        if (batch.firstSentMs !== null && this.sentCount > 0) return;
        this.withdrawFrom(batch);
        continue;
      }
      this.sentCount += 1;
      if (batch.response !== null) continue;
      this.renumber(batch);
      this.inFlight += 1;
      void this.attempt(batch);
    }
  }

  /**
   * Fails the messages of an unsent batch that have too little time left, and returns whether the batch
   * is gone. In a lasting backlog, every batch would otherwise be sent just before its deadline.
   */
  private dropIfLate(batch: Batch): boolean {
    const { times, settings } = this;
    // In an outage, slow attempts say nothing about the next one, so messages keep their whole time.
    const mayDrop = this.queue.length > limits.producerInflight || this.lastError === null;
    for (const append of batch.appends) {
      const { deadline } = append;
      if (deadline.isOver || (mayDrop && times.isTooLate(deadline))) append.giveUp();
    }
    if (!mayDrop) return false;
    const remainingMs = batch.deadlineMs - this.client.clock.monotonicMs();
    if (!times.isTooLate({ remainingMs, timeoutMs: settings.deliveryMs })) return false;
    const error = retriesExhaustedError(this.timeoutError(), false);
    this.remove(batch);
    this.numberFrom(batch.baseSequence, this.queue.slice(this.sentCount));
    for (const callback of batch.callbacks) this.report(callback, error, null);
    return true;
  }

  /** Removes the ended messages from the next batch to send, which is certainly not stored. */
  private withdrawFrom(batch: Batch): void {
    const isKept = batch.callbacks.map(({ pending }) => !pending?.hasEnded);
    batch.callbacks = batch.callbacks.filter((_, at) => isKept[at]);
    batch.appends = batch.appends.filter((append) => !append.hasEnded);
    if (batch.callbacks.length === 0) this.remove(batch);
    else {
      const builder = new BatchBuilder();
      for (const [at, record] of [...recordsOf(batch.bytes)].entries()) {
        if (isKept[at]) builder.add(record.key, record.value, record.timestampMs, record.headers);
      }
      batch.bytes = this.finish(builder, batch.baseSequence);
    }
    if (batch.firstSentMs === null) {
      return this.numberFrom(batch.baseSequence, this.queue.slice(this.sentCount));
    }
    // A later batch may still be on its way, so its sequence numbers cannot be reused.
    this.markNotStored();
    this.switchProducerId();
  }

  private numberFrom(sequence: number, batches: readonly Batch[]): void {
    this.nextSequence = sequence;
    for (const batch of batches) {
      batch.baseSequence = this.nextSequence;
      batch.needsRenumbering = this.usesSequenceNumbers;
      this.nextSequence = (this.nextSequence + batch.callbacks.length) % SEQUENCE_MODULUS;
    }
  }

  /**
   * Renumbers a batch just before it is sent. Doing so earlier would recompute the checksums of all
   * queued batches for every new producer id.
   */
  private renumber(batch: Batch): void {
    if (!batch.needsRenumbering) return;
    renumberBatch(batch.bytes, this.producerId, batch.baseSequence);
    batch.needsRenumbering = false;
  }

  private async attempt(batch: Batch): Promise<void> {
    let failure: TrilogError | null = null;
    const pacedBatch = this.pacing.started();
    const { congestion, client: { clock } } = this;
    const startMs = clock.monotonicMs();
    const cost = costOf({ bytes: batch.bytes.length, entries: 1 });
    const load = this.load += cost;
    const end = () => {
      const tookMs = clock.monotonicMs() - startMs;
      this.times.record(tookMs);
      return { cost, load, tookMs };
    };
    batch.firstSentMs ??= startMs;
    for (const append of batch.appends) append.hasSlot = true;
    try {
      batch.response = await this.sendProduce(batch);
      this.lastError = null;
      congestion.recordResponse(end());
      this.backoff.reset();
      this.completeAcknowledged();
    } catch (thrown) {
      failure = this.lastError = toTrilogError(thrown);
      batch.mayBeStored ||= failure.outcomeUnknown;
      for (const append of batch.appends) append.attemptEnded(failure);
      const attempt = end();
      congestion.recordFailure(attempt, failure);
      if (needsBackoff(failure, attempt.tookMs)) this.isCongested = true;
    }
    this.load -= cost;
    this.inFlight -= 1;
    if (failure !== null) this.handleFailure(batch, failure);
    this.pacing.ended(pacedBatch);
    if (this.retryDelayMs !== null && this.inFlight === 0) this.recover();
    else this.continueSending();
  }

  private async sendProduce(batch: Batch): Promise<ProduceResponse> {
    // Fail an expired batch first, so that expired batches do not each wait for the managers.
    this.timeLeftMs(batch);
    const route = await this.findRoute();
    this.checkTopicReplaced(route.raftGroupId);
    const remainingMs = this.timeLeftMs(batch);
    if (needsWithdrawal(batch)) throw obstacleOf("the partition's leader was not found in time");
    const nowMs = this.client.clock.monotonicMs();
    for (const append of batch.appends) append.attemptStarted(nowMs);
    const request = { batch: batch.bytes, acks: this.settings.acks };
    try {
      const attemptMs = Math.min(
        remainingMs,
        batch.isLarge ? LARGE_ATTEMPT_TIMEOUT_MS : this.times.timeoutMs,
      );
      const latestMs = this.settings.isDeliveryStrict ? nowMs + remainingMs : undefined;
      return await this.client.askLeader(
        route,
        produceMethod,
        request,
        attemptMs,
        undefined,
        latestMs,
      );
    } catch (thrown) {
      const error = toTrilogError(thrown);
      const delayMs = this.client.noteFailure(route, error);
      if (delayMs !== null) this.delayRetry(delayMs);
      throw error;
    }
  }

  /**
   * Returns the time that is left for sending a batch, in milliseconds. Throws if the batch has
   * expired.
   */
  private timeLeftMs(batch: Batch): number {
    const remainingMs = lastRetryMs(batch) - this.client.clock.monotonicMs();
    if (remainingMs > 0) return remainingMs;
    throw this.timeoutError();
  }

  private timeoutError(): TrilogError {
    const reason = this.lastError === null
      ? "the message timed out while earlier messages were being sent"
      : errorReason(this.lastError);
    const label = partitionNoun(`${this.topic}/${this.partition}`);
    const text = sentence`Cannot send to ${label}: ${reason}`;
    const cause = this.lastError === null ? undefined : unwrapDiskFull(this.lastError);
    return new TrilogError("unavailable", text, cause?.code === "disk_full" ? { cause } : {});
  }

  private async findRoute(): Promise<Route> {
    try {
      return await this.client.route(this.topic, this.partition);
    } catch (thrown) {
      const error = toTrilogError(thrown);
      if (!error.retryable) throw error;
      this.delayRetry(ROUTE_RETRY_DELAY_MS);
      // A lost lookup has stored nothing.
      throw error.outcomeUnknown ? retriesExhaustedError(error, false) : error;
    }
  }

  /** Delays the next attempts by at least the given time. */
  private delayRetry(delayMs: number): void {
    this.retryDelayMs = Math.max(this.retryDelayMs ?? 0, delayMs);
  }

  /**
   * Throws if the topic was deleted and created again. The new topic does not know this producer,
   * and anything that the old topic stored is gone, so all pending batches are resent under a new
   * producer id. No batch may be sent until the id has changed, because the new topic would accept
   * a batch of the old id that has sequence number 0.
   */
  private checkTopicReplaced(raftGroupId: string): void {
    this.raftGroupId ??= raftGroupId;
    if (this.raftGroupId === raftGroupId) return;
    this.isProducerForgotten = true;
    const label = `${this.topic}/${this.partition}`;
    throw new TrilogError(
      "unavailable",
      sentence`Cannot send to ${partitionNoun(label)}: the topic was deleted and created again`,
    );
  }

  /** Runs the callbacks of the acknowledged batches at the head of the queue. */
  private completeAcknowledged(): void {
    for (let batch = this.queue[0]; batch?.response; batch = this.queue[0]) {
      const { baseOffset } = batch.response;
      this.remove(batch);
      for (let index = 0; index < batch.callbacks.length; index += 1) {
        const offset = baseOffset === null ? UNKNOWN_OFFSET : baseOffset + index;
        this.report(batch.callbacks[index], null, { partition: this.partition, offset });
      }
    }
  }

  private handleFailure(batch: Batch, error: TrilogError): void {
    const overdue = this.client.clock.monotonicMs() >= lastRetryMs(batch);
    const outOfOrder = error.code === "out_of_order_sequence";
    // If the batch was refused only because an earlier one failed, the earlier batch determines
    // what happens.
    const followsFailure = outOfOrder &&
      this.queue.some((other) => other.ordinal < batch.ordinal && other.response === null);
    const forgotten = outOfOrder && !followsFailure && !batch.mayBeStored;
    const isRefused = !error.retryable && !followsFailure && !forgotten;
    if (!isRefused && !overdue) {
      this.retryDelayMs ??= 0;
      this.isProducerForgotten ||= forgotten;
      return;
    }
    const isCertain = isRefused && !batch.mayBeStored;
    this.abandonBatch(
      batch,
      isCertain ? error : retriesExhaustedError(error, batch.mayBeStored),
    );
  }

  /**
   * Fails a batch permanently. That leaves a gap in the sequence numbers, so later batches need a
   * new producer id.
   */
  private abandonBatch(batch: Batch, error: TrilogError): void {
    this.remove(batch);
    for (const callback of batch.callbacks) this.report(callback, error, null);
    this.completeAcknowledged();
    this.retryDelayMs ??= 0;
    this.hasSequenceGap = true;
  }

  private recover(): void {
    if (this.isCongested) this.delayRetry(this.backoff.next());
    this.isCongested = false;
    this.client.clock.after(this.retryDelayMs ?? 0, () => {
      // Abandoning a batch that may be stored abandons all such batches, so none may have a caller.
      const uncertain = this.queue.filter(({ mayBeStored }) => mayBeStored);
      this.hasSequenceGap ||= uncertain.length > 0 && uncertain.every(hasNoCaller);
      if (this.isProducerForgotten) this.markNotStored();
      if (this.hasSequenceGap || this.isProducerForgotten) this.switchProducerId();
      this.sentCount = 0;
      this.retryDelayMs = null;
      this.continueSending();
    });
  }

  /**
   * Marks all unacknowledged batches as certainly not stored. The oldest batch was refused as out
   * of order or is withdrawn, and was never stored. The other batches have later sequence numbers, so
   * the partition cannot have accepted them and never will.
   */
  private markNotStored(): void {
    for (const batch of this.queue) if (batch.response === null) batch.mayBeStored = false;
  }

  /**
   * Switches to a new producer id. Only batches that were certainly not stored may be resent under
   * it.
   */
  private switchProducerId(): void {
    const unanswered = this.queue.filter(({ response }) => response === null);
    for (const batch of unanswered.filter(({ mayBeStored }) => mayBeStored)) {
      const reason =
        "the server has not confirmed it, and it cannot be retried because an earlier message " +
        "failed. It may have been stored, so sending it again can create a duplicate";
      const text = `Cannot determine the outcome of message: ${reason}`;
      this.abandonBatch(batch, new TrilogError("outcome_unknown", text));
    }
    this.hasSequenceGap = false;
    this.isProducerForgotten = false;
    this.producerId = newProducerId(this.client.random);
    this.raftGroupId = null;
    this.numberFrom(0, this.queue.filter(({ response }) => response === null));
  }

  private remove(batch: Batch): void {
    const index = this.queue.indexOf(batch);
    this.queue.splice(index, 1);
    if (index < this.sentCount) this.sentCount -= 1;
    this.events.buffered(-batch.bufferedBytes);
    const oldest = this.queue[0]?.ordinal ?? Infinity;
    while (this.flushing.length > 0 && this.flushing[0].lastOrdinal < oldest) {
      this.flushing.shift()!.resolve();
    }
  }

  /**
   * Runs a callback. An exception is rethrown later, so that it is not mistaken for a delivery
   * failure.
   */
  private report(
    callback: DeliveryCallback,
    error: TrilogError | null,
    delivered: Delivered | null,
  ): void {
    try {
      callback(error, delivered);
    } catch (thrown) {
      this.client.clock.nextTurn(() => {
        throw thrown;
      });
    }
  }

  private continueSending(): void {
    this.sendMore();
    this.sendIfReady();
  }
}

function needsWithdrawal({ response, mayBeStored, appends }: Batch): boolean {
  return response === null && !mayBeStored && appends.some(({ hasEnded }) => hasEnded);
}

function hasNoCaller({ callbacks }: Batch): boolean {
  return callbacks.every(({ pending }) => pending?.hasEnded);
}

/**
 * Returns the last time at which a batch may be resent. A batch that may have been stored must be
 * resent while the partition still remembers the producer, because the partition could not detect
 * the duplicate later.
 */
function lastRetryMs({ deadlineMs, firstSentMs, mayBeStored }: Batch): number {
  if (!mayBeStored || firstSentMs === null) return deadlineMs;
  return Math.min(deadlineMs, firstSentMs + limits.minProducerMemoryMs / 2);
}

/**
 * Returns a random producer id below `FIRST_KAFKA_PRODUCER_ID`. The range is so large that collisions
 * do not occur in practice.
 */
function newProducerId(random: Random): number {
  return random.below(2 ** 25) * 2 ** 26 + random.below(2 ** 26);
}
