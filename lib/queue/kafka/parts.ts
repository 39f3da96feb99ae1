/**
 * PURE. Works on the parts of a request, such as its partitions, for a few at a time, and for a short time
 * in each turn of the event loop. A client may name hundreds of thousands in one request: at a stretch, they
 * would keep the broker from all other work.
 */

import { type Clock, giveWay } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";

const AT_ONCE = 64;
/** Other work must not wait for longer than this for a client's requests. */
const STRETCH_MS = 10;

/** Divides the work on one request, or on those of one connection, into turns of the event loop. */
export class Stretch {
  private endMs: number;
  private pausing: Promise<void> | null = null;

  /** `leftMs`: time for the work before the first pause. */
  constructor(
    private readonly clock: Pick<Clock, "monotonicMs" | "nextTurn">,
    leftMs: number = STRETCH_MS,
  ) {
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
 * The results in the order of the items; rejects with the first failure. `stretch`: that of the whole
 * request. `signal`: given for questions, which need no answer once the client has gone.
 */
export async function forParts<Item, Result>(
  stretch: Stretch,
  items: readonly Item[],
  run: (item: Item) => Promise<Result>,
  signal?: AbortSignal,
): Promise<Result[]> {
  const results: Result[] = [];
  let next = 0;
  const work = async () => {
    for (let at = next++; at < items.length; at = next++) {
      while (stretch.leftMs <= 0) await stretch.pause();
      if (signal?.aborted) {
        throw new TrilogError("connection_closed", "Cannot answer request: the client left");
      }
      results[at] = await run(items[at]);
    }
  };
  await Promise.all(Array.from({ length: Math.min(AT_ONCE, items.length) }, work));
  return results;
}

/** The same for the partitions of topics, in one stretch; each topic gets their results instead. */
export function forPartitions<Topic extends { readonly partitions: readonly unknown[] }, Result>(
  clock: Pick<Clock, "monotonicMs" | "nextTurn">,
  topics: readonly Topic[],
  run: (partition: Topic["partitions"][number], topic: Topic) => Promise<Result>,
  signal?: AbortSignal,
): Promise<(Omit<Topic, "partitions"> & { readonly partitions: Result[] })[]> {
  const stretch = new Stretch(clock);
  return forParts(stretch, topics, async (topic) => ({
    ...topic,
    partitions: await forParts(stretch, topic.partitions, (one) => run(one, topic), signal),
  }), signal);
}
