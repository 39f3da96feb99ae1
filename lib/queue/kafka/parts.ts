/**
 * PURE. Works on the parts of a request, such as its partitions or batches, a few at a time, and briefly
 * in each turn of the event loop. A client may name hundreds of thousands in one request: at a stretch, they
 * would keep the broker from all other work.
 */

import { type Clock, giveWay, STRETCH_MS } from "../../base/clock.ts";
import { deferred } from "../../base/deferred.ts";
import { TrilogError } from "../../base/errors.ts";

const AT_ONCE = 64;

type TurnClock = Pick<Clock, "monotonicMs" | "nextTurn">;

/** Divides the work on one request, or on those of one connection, into turns of the event loop. */
export class Stretch {
  private endMs: number;
  private pausing: Promise<void> | null = null;

  /** `leftMs`: time for the work before the first pause. */
  constructor(private readonly clock: TurnClock, leftMs: number = STRETCH_MS) {
    this.endMs = clock.monotonicMs() + leftMs;
  }

  /** Time for more work in this turn; where none is left, {@link pause}. */
  get leftMs(): number {
    return this.endMs - this.clock.monotonicMs();
  }

  /** Resolves in the next turn, for all that wait for it at the same time. */
  pause(): Promise<void> {
    return this.pausing ??= giveWay(this.clock).then(() => {
      this.pausing = null;
      this.endMs = this.clock.monotonicMs() + STRETCH_MS;
    });
  }
}

/**
 * The results in the order of the items; rejects with the first failure. `time`: a clock, or the stretch of
 * the whole request. `signal`: given for reads, which need no answer once the client has gone.
 */
export async function forParts<Item, Result>(
  time: TurnClock | Stretch,
  items: readonly Item[],
  run: (item: Item) => Promise<Result> | Result,
  signal?: AbortSignal,
): Promise<Result[]> {
  const stretch = time instanceof Stretch ? time : new Stretch(time);
  const results: Result[] = [];
  let next = 0;
  const work = async () => {
    for (let at = next++; at < items.length; at = next++) {
      while (stretch.leftMs <= 0) await stretch.pause();
      if (signal?.aborted) throw clientLeft("answer request");
      results[at] = await run(items[at]);
    }
  };
  await Promise.all(Array.from({ length: Math.min(AT_ONCE, items.length) }, work));
  return results;
}

/** The same for the partitions of topics, in one stretch; each topic gets their results instead. */
export function forPartitions<Topic extends { readonly partitions: readonly unknown[] }, Result>(
  clock: TurnClock,
  topics: readonly Topic[],
  run: (partition: Topic["partitions"][number], topic: Topic) => Promise<Result> | Result,
  signal?: AbortSignal,
): Promise<(Omit<Topic, "partitions"> & { readonly partitions: Result[] })[]> {
  const stretch = new Stretch(clock);
  return forParts(stretch, topics, async (topic) => ({
    ...topic,
    partitions: await forParts(stretch, topic.partitions, (one) => run(one, topic), signal),
  }), signal);
}

/**
 * Begins to store what one connection produces, in its order. A request may hold thousands of batches that
 * take milliseconds each, such as a mebibyte of zeros in 50 bytes: other work goes on in between.
 */
export class ProduceOrder {
  /** Settled when all batches of the last request are begun; null where they are. */
  unbegun: Promise<void> | null = null;
  /** Time for more work in this turn; undefined: as much as there is. */
  private leftMs: number | undefined;

  /** `signal`: aborted when the connection is closed. */
  constructor(private readonly clock: TurnClock, private readonly signal: AbortSignal) {}

  /**
   * Calls each of `begin`: all before this returns, unless they take long or come after `first`. The next
   * request is to wait for {@link unbegun}. Rejects where the connection is closed before.
   */
  async run(begin: readonly (() => void)[], first: Promise<void> | null = null): Promise<void> {
    const { promise, resolve } = deferred<void>();
    this.unbegun = promise;
    try {
      if (first !== null) await first;
      const stretch = new Stretch(this.clock, this.leftMs);
      for (const one of begin) {
        if (stretch.leftMs <= 0) await stretch.pause();
        if (this.signal.aborted) throw clientLeft("produce");
        one();
      }
      if (this.leftMs === undefined) this.clock.nextTurn(() => this.leftMs = undefined);
      this.leftMs = stretch.leftMs;
    } finally {
      this.unbegun = null;
      resolve();
    }
  }
}

export function clientLeft(act: string): TrilogError {
  return new TrilogError("connection_closed", `Cannot ${act}: the client left`);
}
