/**
 * PURE. This module processes the items of a request, such as its partitions or batches, with
 * limited concurrency and for a limited time in each event-loop turn. One request can list hundreds
 * of thousands of items. Processing them without a break would block all other work on the broker.
 */

import { type Clock, TIME_SLICE_MS, yieldToEventLoop } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";

const MAX_CONCURRENT_ITEMS = 64;
/**
 * A connection's time slice is renewed only after it has used this much, because scheduling the
 * renewal costs a turn of the event loop.
 */
const MIN_RENEWED_MS = 1;

type TurnClock = Pick<Clock, "monotonicMs" | "nextTurn">;

/**
 * Limits how long the work for one request runs in each event-loop turn.
 */
export class TimeSlice {
  private endMs: number;
  private pendingYield: Promise<void> | null = null;

  constructor(private readonly clock: TurnClock) {
    this.endMs = clock.monotonicMs() + TIME_SLICE_MS;
  }

  /** The time that remains in this event-loop turn. When it is used up, call {@link yieldTurn}. */
  get remainingMs(): number {
    return this.endMs - this.clock.monotonicMs();
  }

  /**
   * Resolves in the next event-loop turn and starts a new time slice. Concurrent callers share one
   * promise.
   */
  yieldTurn(): Promise<void> {
    return this.pendingYield ??= yieldToEventLoop(this.clock).then(() => {
      this.pendingYield = null;
      this.endMs = this.clock.monotonicMs() + TIME_SLICE_MS;
    });
  }
}

/**
 * Calls `run` for each item and returns the results in order. Rejects with the first failure.
 * `clockOrTimeSlice` is a clock, or the time slice that the whole request shares. Read requests pass `signal`,
 * so that they stop when the client disconnects.
 */
export async function mapInSlices<Item, Result>(
  clockOrTimeSlice: TurnClock | TimeSlice,
  items: readonly Item[],
  run: (item: Item) => Promise<Result> | Result,
  signal?: AbortSignal,
): Promise<Result[]> {
  const timeSlice = clockOrTimeSlice instanceof TimeSlice
    ? clockOrTimeSlice
    : new TimeSlice(clockOrTimeSlice);
  const results: Result[] = [];
  let nextIndex = 0;
  const runWorker = async () => {
    for (let index = nextIndex++; index < items.length; index = nextIndex++) {
      while (timeSlice.remainingMs <= 0) await timeSlice.yieldTurn();
      if (signal?.aborted) throw clientDisconnected("answer the request");
      results[index] = await run(items[index]);
    }
  };
  await Promise.all(
    Array.from({ length: Math.min(MAX_CONCURRENT_ITEMS, items.length) }, runWorker),
  );
  return results;
}

/**
 * Calls `run` for each partition of each topic, like {@link mapInSlices}, with one shared time slice.
 * Returns the topics with their partitions replaced by the results.
 */
export function mapPartitions<Topic extends { readonly partitions: readonly unknown[] }, Result>(
  clock: TurnClock,
  topics: readonly Topic[],
  run: (partition: Topic["partitions"][number], topic: Topic) => Promise<Result> | Result,
  signal?: AbortSignal,
): Promise<(Omit<Topic, "partitions"> & { readonly partitions: Result[] })[]> {
  const timeSlice = new TimeSlice(clock);
  return mapInSlices(timeSlice, topics, async (topic) => ({
    ...topic,
    partitions: await mapInSlices(timeSlice, topic.partitions, (item) => run(item, topic), signal),
  }), signal);
}

/**
 * Starts the batches of one connection in the order in which they arrived. A request can contain
 * thousands of batches that each take milliseconds to validate, such as 1 MiB of zeros compressed
 * to 50 bytes. This class therefore yields to the event loop between batches when its time slice is
 * used up.
 */
export class ProduceOrder {
  /**
   * Settles when all batches of the last request have started. It is null if all of them have
   * already started.
   */
  allStarted: Promise<void> | null = null;
  /** The time that remains in this event-loop turn. */
  private remainingMs = TIME_SLICE_MS;
  private isRenewalScheduled = false;

  /** `signal` is aborted when the connection closes. */
  constructor(private readonly clock: TurnClock, private readonly signal: AbortSignal) {}

  /**
   * Calls each function in `starters`, and returns null if all calls have happened. If they exceed
   * the time slice or must wait for `precondition`, it returns a promise, and the next request must
   * wait for {@link allStarted}. Throws or rejects if the connection closes first.
   */
  run(
    starters: readonly (() => void)[],
    precondition: Promise<void> | null = null,
  ): Promise<void> | null {
    if (precondition !== null) return this.runLater(starters, 0, precondition);
    const next = this.runInSlice(starters, 0);
    return next === starters.length ? null : this.runLater(starters, next, null);
  }

  private async runLater(
    starters: readonly (() => void)[],
    first: number,
    precondition: Promise<void> | null,
  ): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.allStarted = promise;
    try {
      if (precondition !== null) await precondition;
      for (let next = first; next < starters.length; next = this.runInSlice(starters, next)) {
        if (this.remainingMs > 0) continue;
        await yieldToEventLoop(this.clock);
        this.remainingMs = TIME_SLICE_MS;
      }
    } finally {
      this.allStarted = null;
      resolve();
    }
  }

  /** Calls the functions from `first` on while time remains. Returns the index of the next one. */
  private runInSlice(starters: readonly (() => void)[], first: number): number {
    const { clock } = this;
    const endMs = clock.monotonicMs() + this.remainingMs;
    let next = first;
    for (; next < starters.length && this.remainingMs > 0; next += 1) {
      if (this.signal.aborted) throw clientDisconnected("produce");
      starters[next]();
      this.remainingMs = endMs - clock.monotonicMs();
    }
    if (this.remainingMs <= TIME_SLICE_MS - MIN_RENEWED_MS && !this.isRenewalScheduled) {
      this.isRenewalScheduled = true;
      clock.nextTurn(() => {
        this.isRenewalScheduled = false;
        this.remainingMs = TIME_SLICE_MS;
      });
    }
    return next;
  }
}

export function clientDisconnected(action: string): TrilogError {
  return new TrilogError("connection_closed", `Cannot ${action}: the client disconnected`);
}
