/**
 * One producer's way to one partition. Batches leave in order, at most five beyond the oldest that
 * is not acknowledged (`limits.producerInflight`: of so many the partition recognises repeats). When
 * one fails, nothing new leaves until all that are out are settled; then what is left goes again in
 * the same order, with the same sequence numbers.
 *
 * A partition forgets a producer that was idle for long, or after a recovery with loss. It then
 * refuses the oldest open batch as out of order. Where no attempt at that batch is in doubt, all
 * that is open goes again under a new producer id; a batch in doubt ends as `outcome_unknown`.
 */

import { assert } from "../../base/assert.ts";
import type { Timer } from "../../base/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { stateOf } from "../../base/failures.ts";
import { limits } from "../../base/limits.ts";
import { oncePerTurn } from "../../base/periodic.ts";
import type { Random } from "../../base/prng.ts";
import { gaveUp } from "../../base/retry.ts";
import { renumberBatch } from "../batch/batch_header.ts";
import { BatchBuilder } from "../batch/batch_writer.ts";
import type { PartitionAccess } from "./access.ts";
import type { EncodedMessage } from "./outgoing.ts";
import type { Pacing } from "./pacing.ts";
import type { Delivered, DeliveryCallback, ProducerOptions } from "./producer_options.ts";
import { type ProduceAnswer, produceMethod } from "../protocol/mod.ts";
import { type Route, ROUTE_PAUSE_MS } from "./routing.ts";

interface AccumulatorEvents {
  /** Bytes taken (above zero) or settled (below). */
  buffered(bytes: number): void;
  batchClosed(): void;
}

interface Batch {
  /** Position in the order of this accumulator. */
  readonly ordinal: number;
  readonly bytes: Uint8Array;
  /** One for each message. */
  readonly callbacks: readonly DeliveryCallback[];
  readonly bufferedBytes: number;
  /** Monotonic time at which it fails if it is not acknowledged. */
  readonly deadlineMs: number;
  /** Monotonic time of its first attempt; null before that. */
  firstSentMs: number | null;
  /** An attempt at it may have had an effect. */
  mayHaveHappened: boolean;
  /** Acknowledged, and waiting for those before it: callbacks are called in order. */
  answer: ProduceAnswer | null;
  /** Sequence number that its bytes get before it is sent; null: they have it. */
  newSequence: number | null;
}

/** A caller that waits until all batches up to one are settled. */
interface Flush {
  /** Ordinal of that batch. */
  readonly through: number;
  readonly resolve: () => void;
}

/** One attempt must not outlast a leader that died without closing its connections. */
const ATTEMPT_MS = 3_000;
/** A batch of this part of the usual size may leave beside one that is under way. */
const WORTHY_PART = 1 / 4;
/** A batch that cannot leave grows to so many times the usual size. */
const GROWN_TIMES = 4;
/** A batch gets so much more room than the last one had: it need not be moved when it is larger. */
const ROOM = 1.25;
/** A batch lingers so many times longer beside several others: they are soon answered. */
const LOADED_TIMES = 10;
/** The same beside so many that partitions take turns. */
const BUSY_TIMES = 20;
/** Messages share a batch while their deadlines differ by at most this part of the delivery time. */
const SHARED_PART = 1 / 10;
/** Sequence numbers wrap as in the batch format. */
const SEQUENCE_MODULUS = 2 ** 31;

/** The offset of a message that only the leader has acknowledged: it is decided later. */
export const UNKNOWN_OFFSET = -1;

export class PartitionAccumulator {
  private producerId: number;
  private nextSequence = 0;
  private builder: BatchBuilder | null = null;
  private callbacks: DeliveryCallback[] = [];
  private openedAtMs = 0;
  /** Since when its oldest message has waited: the time to deliver it counts from there. */
  private takenAtMs = 0;
  /** Bytes to set aside for the next batch: about what the last one had. */
  private usualBytes: number | undefined;
  private lastOrdinal = 0;
  /** Closed batches in order, until their callers have heard. */
  private readonly queue: Batch[] = [];
  /** How many at the head of the queue were sent since the last recovery. */
  private sent = 0;
  /** Attempts under way. */
  private inFlight = 0;
  /** A batch failed: wait until nothing is out, then for this long, then go again. */
  private recoveryPauseMs: number | null = null;
  /** Why the last attempt failed; null where it did not. */
  private trouble: TrilogError | null = null;
  /** A batch was given up, which leaves a gap in the sequence. */
  private identityBroken = false;
  /** The group that batches of this producer id go to: another one is another topic's. */
  private groupId: string | null = null;
  /** The partition has forgotten the producer id, and no batch before the refused one is open. */
  private identityForgotten = false;
  private lingerTimer: Timer | null = null;
  private readonly sendAfterTurn: () => void;
  private readonly sendBatch = () => {
    this.closeBatch();
    this.sendMore();
  };
  /** In the order of their batches. */
  private readonly flushing: Flush[] = [];

  constructor(
    private readonly client: PartitionAccess,
    private readonly topic: string,
    private readonly partition: number,
    private readonly settings: Required<ProducerOptions>,
    private readonly events: AccumulatorEvents,
    private readonly pacing: Pacing,
  ) {
    this.producerId = newProducerId(client.random);
    this.sendAfterTurn = oncePerTurn(client.clock, () => this.sendWhatIsDue());
  }

  /**
   * Takes a message, which always fits into an empty batch. `takenAtMs`: monotonic time since which
   * it has waited for its partition to be known; null: it has not.
   */
  add(message: EncodedMessage, delivered: DeliveryCallback, takenAtMs: number | null = null): void {
    const apartMs = Math.abs((takenAtMs ?? this.openedAtMs) - this.takenAtMs);
    const fits = this.builder?.hasRoomFor(message.sizeBytes) &&
      apartMs <= this.settings.deliveryMs * SHARED_PART;
    if (this.builder !== null && !fits) this.sendBatch();
    // All that the batch gives back when it is settled, its header included.
    const before = this.builder?.sizeBytes ?? 0;
    const builder = this.builder ?? this.openBatch();
    if (takenAtMs !== null) this.takenAtMs = Math.min(this.takenAtMs, takenAtMs);
    const timestampMs = message.timestampMs ?? this.client.clock.wallMs();
    builder.add(message.key, message.value, timestampMs, message.headers);
    this.builder = builder;
    this.callbacks.push(delivered);
    this.events.buffered(builder.sizeBytes - before);
    if (builder.sizeBytes >= this.fullBytes) this.sendBatch();
    else if (this.callbacks.length === 1) this.sendAfterTurn();
  }

  /** Sends everything now; resolves when all that was added before is settled. */
  flush(): Promise<void> {
    if (this.builder !== null) this.closeBatch();
    this.sendMore();
    if (this.queue.length === 0) return Promise.resolve();
    const through = this.lastOrdinal;
    return new Promise((resolve) => this.flushing.push({ through, resolve }));
  }

  private openBatch(): BatchBuilder {
    this.openedAtMs = this.takenAtMs = this.client.clock.monotonicMs();
    return new BatchBuilder(this.usualBytes);
  }

  /**
   * Size at which a batch is closed. While no more may be under way it grows on: fewer and larger
   * batches cost less, and their messages do not wait for those of others.
   */
  private get fullBytes(): number {
    const { batchBytes } = this.settings;
    return this.queue.length < limits.producerInflight ? batchBytes : batchBytes * GROWN_TIMES;
  }

  /**
   * With nothing under way a batch leaves at the end of the turn, and with one under way if it is
   * large enough to be worth its costs: one batch alone would leave the servers idle in between.
   * Others leave when they are full, when the one before is answered, or when they have lingered.
   * Where the producer has many batches under way, a partition that has none waits for its turn (see
   * `Pacing`).
   */
  private sendWhatIsDue(): void {
    const { builder, queue, pacing } = this;
    if (builder === null || this.callbacks.length === 0) return;
    const { isBusy, isLoaded } = pacing;
    const lingerMs = this.settings.lingerMs * (isBusy ? BUSY_TIMES : isLoaded ? LOADED_TIMES : 1);
    const waitMs = this.openedAtMs + lingerMs - this.client.clock.monotonicMs();
    const isWorthIt = queue.length === 1 &&
      builder.sizeBytes >= this.settings.batchBytes * WORTHY_PART;
    const isFree = queue.length === 0 && !isBusy;
    if (isFree || isWorthIt || waitMs <= 0 || builder.sizeBytes >= this.fullBytes) {
      this.sendBatch();
      return;
    }
    if (isBusy && queue.length === 0) pacing.wait(this.sendBatch);
    this.lingerTimer?.cancel();
    this.lingerTimer = this.client.clock.after(waitMs, () => this.sendWhatIsDue());
  }

  /**
   * A batch that only the leader has may be lost without an error; with sequence numbers, all that
   * follow it would then be refused as out of order.
   */
  private get isNumbered(): boolean {
    return this.settings.acks === "quorum";
  }

  private closeBatch(): void {
    const builder = this.builder;
    assert(builder !== null, "there is a batch to close");
    const bufferedBytes = builder.sizeBytes;
    this.usualBytes = Math.ceil(bufferedBytes * ROOM);
    const numbered = { producerId: this.producerId, baseSequence: this.nextSequence };
    const bytes = builder.finish({
      ...(this.isNumbered ? { producerEpoch: 0, ...numbered } : {}),
      compression: this.settings.compression,
    });
    this.nextSequence = (this.nextSequence + builder.count) % SEQUENCE_MODULUS;
    this.queue.push({
      ordinal: ++this.lastOrdinal,
      bytes,
      callbacks: this.callbacks,
      bufferedBytes,
      deadlineMs: this.takenAtMs + this.settings.deliveryMs,
      firstSentMs: null,
      mayHaveHappened: false,
      answer: null,
      newSequence: null,
    });
    this.builder = null;
    this.callbacks = [];
    this.lingerTimer?.cancel();
    this.pacing.leave(this.sendBatch);
    this.events.batchClosed();
  }

  private sendMore(): void {
    if (this.recoveryPauseMs !== null) return;
    while (this.sent < this.queue.length) {
      const batch = this.queue[this.sent];
      // The partition remembers only so many: the oldest one out must stay recognisable.
      if (batch.ordinal >= this.queue[0].ordinal + limits.producerInflight) return;
      this.sent += 1;
      if (batch.answer !== null) continue;
      this.renumber(batch);
      this.inFlight += 1;
      void this.attempt(batch);
    }
  }

  /** Not earlier: a new identity would cost the checksums of all that wait, each time. */
  private renumber(batch: Batch): void {
    if (batch.newSequence === null) return;
    renumberBatch(batch.bytes, this.producerId, batch.newSequence);
    batch.newSequence = null;
  }

  private async attempt(batch: Batch): Promise<void> {
    let failure: TrilogError | null = null;
    const underWay = this.pacing.started();
    batch.firstSentMs ??= this.client.clock.monotonicMs();
    try {
      batch.answer = await this.ask(batch);
      this.trouble = null;
      this.settleHead();
    } catch (thrown) {
      failure = this.trouble = toTrilogError(thrown);
      batch.mayHaveHappened ||= failure.outcomeUnknown;
    }
    this.inFlight -= 1;
    if (failure !== null) this.failed(batch, failure);
    this.pacing.ended(underWay);
    if (this.recoveryPauseMs !== null && this.inFlight === 0) this.recover();
    else this.continueSending();
  }

  private async ask(batch: Batch): Promise<ProduceAnswer> {
    // Those behind a batch whose time is over may not wait for the managers in vain, one by one.
    this.timeLeftMs(batch);
    const route = await this.findRoute();
    this.noticeReplacement(route.groupId);
    const leftMs = this.timeLeftMs(batch);
    const request = { batch: batch.bytes, acks: this.settings.acks };
    try {
      const attemptMs = Math.min(leftMs, ATTEMPT_MS);
      return await this.client.askLeader(route, produceMethod, request, attemptMs);
    } catch (thrown) {
      const error = toTrilogError(thrown);
      const pauseMs = this.client.noteFailure(route, error);
      if (pauseMs !== null) this.pause(pauseMs);
      throw error;
    }
  }

  /** Milliseconds for an attempt at a batch; throws where its time is over: it is not sent then. */
  private timeLeftMs(batch: Batch): number {
    const leftMs = lastRetryMs(batch) - this.client.clock.monotonicMs();
    if (leftMs > 0) return leftMs;
    const state = this.trouble === null ? "others were sent before it" : stateOf(this.trouble);
    const text = `Cannot send to ${this.topic}/${this.partition}: ${state}`;
    throw new TrilogError("unavailable", text);
  }

  private async findRoute(): Promise<Route> {
    try {
      return await this.client.route(this.topic, this.partition);
    } catch (thrown) {
      if (toTrilogError(thrown).retryable) this.pause(ROUTE_PAUSE_MS);
      throw thrown;
    }
  }

  /** The next attempts are made no sooner than after this time. */
  private pause(pauseMs: number): void {
    this.recoveryPauseMs = Math.max(this.recoveryPauseMs ?? 0, pauseMs);
  }

  /**
   * The topic was deleted and made again: the new one has never heard of this producer, and what
   * the old one may have had is gone with it. So everything open goes under a new identity. Until
   * then nothing goes to the new one, since a batch with the first sequence number would be taken.
   */
  private noticeReplacement(groupId: string): void {
    this.groupId ??= groupId;
    if (this.groupId === groupId) return;
    this.identityForgotten = true;
    const label = `${this.topic}/${this.partition}`;
    throw new TrilogError("unavailable", `Cannot send to ${label}: its topic was made again`);
  }

  /** Calls back for the oldest batches, as far as all before them are acknowledged. */
  private settleHead(): void {
    for (let batch = this.queue[0]; batch?.answer; batch = this.queue[0]) {
      const { baseOffset } = batch.answer;
      this.remove(batch);
      for (let at = 0; at < batch.callbacks.length; at += 1) {
        const offset = baseOffset === null ? UNKNOWN_OFFSET : baseOffset + at;
        this.report(batch.callbacks[at], null, { partition: this.partition, offset });
      }
    }
  }

  private failed(batch: Batch, error: TrilogError): void {
    const overdue = this.client.clock.monotonicMs() >= lastRetryMs(batch);
    const outOfOrder = error.code === "out_of_order_sequence";
    // Refused only because one before it failed: that one decides.
    const followsFailure = outOfOrder &&
      this.queue.some((other) => other.ordinal < batch.ordinal && other.answer === null);
    const forgotten = outOfOrder && !followsFailure && !batch.mayHaveHappened;
    const isRefused = !error.retryable && !followsFailure && !forgotten;
    if (!isRefused && !overdue) {
      this.recoveryPauseMs ??= 0;
      this.identityForgotten ||= forgotten;
      return;
    }
    const isCertain = isRefused && !batch.mayHaveHappened;
    this.giveUp(batch, isCertain ? error : gaveUp(error, batch.mayHaveHappened));
  }

  /** A batch is lost: those behind it would leave a gap, so they go on under a new producer id. */
  private giveUp(batch: Batch, error: TrilogError): void {
    this.remove(batch);
    for (const callback of batch.callbacks) this.report(callback, error, null);
    this.settleHead();
    this.recoveryPauseMs ??= 0;
    this.identityBroken = true;
  }

  private recover(): void {
    this.client.clock.after(this.recoveryPauseMs ?? 0, () => {
      if (this.identityForgotten) this.clearDoubts();
      if (this.identityBroken || this.identityForgotten) this.startNewIdentity();
      this.sent = 0;
      this.recoveryPauseMs = null;
      this.continueSending();
    });
  }

  /**
   * The oldest open batch was refused as out of order and left no trace. Those behind it follow it
   * in the sequence, so the partition can have accepted none of them, and it never will.
   */
  private clearDoubts(): void {
    for (const batch of this.queue) if (batch.answer === null) batch.mayHaveHappened = false;
  }

  /** Only batches that certainly left no trace may be sent again under another identity. */
  private startNewIdentity(): void {
    const unanswered = this.queue.filter(({ answer }) => answer === null);
    for (const batch of unanswered.filter(({ mayHaveHappened }) => mayHaveHappened)) {
      const state = "one before it could not be delivered";
      const text = `Cannot determine the outcome of message: ${state}`;
      this.giveUp(batch, new TrilogError("outcome_unknown", text));
    }
    this.identityBroken = false;
    this.identityForgotten = false;
    this.producerId = newProducerId(this.client.random);
    this.groupId = null;
    this.nextSequence = 0;
    for (const batch of this.queue.filter(({ answer }) => answer === null)) {
      if (this.isNumbered) batch.newSequence = this.nextSequence;
      this.nextSequence = (this.nextSequence + batch.callbacks.length) % SEQUENCE_MODULUS;
    }
  }

  private remove(batch: Batch): void {
    const at = this.queue.indexOf(batch);
    this.queue.splice(at, 1);
    if (at < this.sent) this.sent -= 1;
    this.events.buffered(-batch.bufferedBytes);
    const oldest = this.queue[0]?.ordinal ?? Infinity;
    while (this.flushing.length > 0 && this.flushing[0].through < oldest) {
      this.flushing.shift()!.resolve();
    }
  }

  /** An error of a callback is its program's: it must not look like a failure to deliver. */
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
    this.sendWhatIsDue();
  }
}

/**
 * Until when a batch may be sent again: after the partition has forgotten the producer, a repeat of
 * its first batch would be stored twice.
 */
function lastRetryMs({ deadlineMs, firstSentMs, mayHaveHappened }: Batch): number {
  if (!mayHaveHappened || firstSentMs === null) return deadlineMs;
  return Math.min(deadlineMs, firstSentMs + limits.producerLeastMemoryMs / 2);
}

/** Ids below `KAFKA_PRODUCERS_FROM` are drawn at random: two producers never meet in practice. */
function newProducerId(random: Random): number {
  return random.below(2 ** 25) * 2 ** 26 + random.below(2 ** 26);
}
