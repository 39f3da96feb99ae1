/**
 * This module batches the commands or queries that arrive within one event-loop turn. Each request
 * is settled individually, with its own response or error.
 */

import type { Clock } from "../../base/time/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import { oncePerTurn } from "../../base/async/periodic.ts";

/** The outcome of one command or query: the state machine's response, or an error. */
export type Outcome = Packable | TrilogError;

/**
 * Sends one batch, with the monotonic deadline `endMs`. If it rejects, every request in the batch
 * fails with that error.
 */
type SendBatch = (contents: readonly Uint8Array[], endMs: number) => Promise<readonly Outcome[]>;

/** One call that added requests to a batch. */
type Caller =
  | { readonly count: number; settle(outcomes: readonly Outcome[]): void }
  | PromiseWithResolvers<Packable>;

interface Batch {
  readonly contents: Uint8Array[];
  /** The callers, in the order of their requests. */
  readonly callers: Caller[];
  bytes: number;
  /** The earliest deadline of the batch's requests. */
  endMs: number;
}

export interface BatchLimits {
  /** The maximum size of a batch. A larger request gets a batch of its own. */
  readonly bytes: number;
  readonly count: number;
  /**
   * A batch with at least this many callers delivers its responses in two halves, if no other batch
   * is in flight. Callers that send their next request on each response would otherwise move in
   * lockstep, so that client and node wait for each other. With two halves, both sides work at
   * once. By default batches are never halved.
   */
  readonly minCallersToSplit?: number;
}

/** Requests share a batch if their deadlines fall into the same interval of this length. */
const DEADLINE_BUCKET_MS = 128;

export class TurnBatches {
  /** The batches that still accept requests, by deadline interval. */
  private openBatches = new Map<number, Batch>();
  private fullBatches: Batch[] = [];
  private readonly flushSoon: () => void;
  /** The number of batches that were sent and have no outcomes yet. */
  private inFlight = 0;

  constructor(
    private readonly clock: Clock,
    private readonly limits: BatchLimits,
    private readonly run: SendBatch,
  ) {
    this.flushSoon = oncePerTurn(clock, () => this.flush());
  }

  /**
   * Adds requests and resolves with their outcomes in the same order. Never rejects. `endMs` is the
   * monotonic deadline.
   */
  add(contents: readonly Uint8Array[], endMs: number): Promise<readonly Outcome[]> {
    if (contents.length === 0) return Promise.resolve([]);
    const first = this.addSlice(contents, 0, endMs);
    if (first.end === contents.length) return first.outcomes;
    const parts = [first.outcomes];
    for (let at = first.end; at < contents.length;) {
      const { end, outcomes } = this.addSlice(contents, at, endMs);
      parts.push(outcomes);
      at = end;
    }
    return Promise.all(parts).then((all) => all.flat());
  }

  /** Adds one request. Resolves with its response or rejects with its error. */
  addOne(content: Uint8Array, endMs: number): Promise<Packable> {
    const batch = this.batchFor(content, endMs);
    const caller = Promise.withResolvers<Packable>();
    appendToBatch(batch, content);
    batch.callers.push(caller);
    return caller.promise;
  }

  /** Adds as many requests from index `start` as fit into the open batch. */
  private addSlice(
    contents: readonly Uint8Array[],
    start: number,
    endMs: number,
  ): { end: number; outcomes: Promise<readonly Outcome[]> } {
    const batch = this.batchFor(contents[start], endMs);
    let end = start;
    while (end < contents.length && this.hasCapacity(batch, contents[end])) {
      appendToBatch(batch, contents[end++]);
    }
    const outcomes = new Promise<readonly Outcome[]>((settle) => {
      batch.callers.push({ count: end - start, settle });
    });
    return { end, outcomes };
  }

  private hasCapacity({ contents: { length }, bytes }: Batch, content: Uint8Array): boolean {
    return length === 0 ||
      (length < this.limits.count && bytes + content.length <= this.limits.bytes);
  }

  /**
   * Returns an open batch that has capacity for `content`, with a deadline no later than `endMs`.
   */
  private batchFor(content: Uint8Array, endMs: number): Batch {
    const bucket = Math.floor(endMs / DEADLINE_BUCKET_MS);
    let batch = this.openBatches.get(bucket);
    if (batch === undefined || !this.hasCapacity(batch, content)) {
      if (batch !== undefined) this.fullBatches.push(batch);
      batch = { contents: [], callers: [], bytes: 0, endMs };
      this.openBatches.delete(bucket);
      this.openBatches.set(bucket, batch);
    }
    batch.endMs = Math.min(batch.endMs, endMs);
    this.flushSoon();
    return batch;
  }

  private flush(): void {
    const batches = [...this.fullBatches, ...this.openBatches.values()];
    this.fullBatches = [];
    // A new map is used because, after `clear()`, V8's young-generation collector could no longer
    // free anything that is later added to the long-lived map.
    this.openBatches = new Map();
    for (const batch of batches) void this.send(batch);
  }

  private async send({ contents, callers, endMs }: Batch): Promise<void> {
    let outcomes: readonly Outcome[];
    this.inFlight += 1;
    try {
      outcomes = await this.run(contents, endMs);
    } catch (thrown) {
      const error = toTrilogError(thrown);
      outcomes = contents.map(() => error);
    }
    this.inFlight -= 1;
    const { minCallersToSplit = Infinity } = this.limits;
    const isSplit = this.inFlight === 0 && callers.length >= minCallersToSplit;
    let at = 0;
    for (const caller of callers) {
      if (isSplit && caller === callers[callers.length >> 1]) await this.afterNextFlush();
      if ("count" in caller) caller.settle(outcomes.slice(at, at += caller.count));
      else {
        const outcome = outcomes[at++];
        if (outcome instanceof TrilogError) caller.reject(outcome);
        else caller.resolve(outcome);
      }
    }
  }

  /**
   * Waits two event-loop turns, so that the next requests of the callers that were just settled are
   * sent first. Those callers schedule their flush only after this method has started to wait for
   * the first turn.
   */
  private afterNextFlush(): Promise<void> {
    return new Promise((resolve) => this.clock.nextTurn(() => this.clock.nextTurn(resolve)));
  }
}

function appendToBatch(batch: Batch, content: Uint8Array): void {
  batch.contents.push(content);
  batch.bytes += content.length;
}

/** Returns the response to a single request, or throws its error. */
export function responseOf([outcome]: readonly Outcome[]): Packable {
  if (outcome instanceof TrilogError) throw outcome;
  return outcome;
}
