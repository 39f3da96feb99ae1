/**
 * Commands or questions that one turn of the event loop brings, handed on together. Each is settled
 * by itself: with its answer, or with its own error.
 */

import type { Clock } from "../../base/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import type { Packable } from "../../base/msgpack.ts";
import { oncePerTurn } from "../../base/periodic.ts";

/** What became of one command or question: the machine's answer, or why there is none. */
export type Outcome = Packable | TrilogError;

/** Sends one batch until `endMs`, in monotonic milliseconds; a rejection is that of each content. */
type Run = (contents: readonly Uint8Array[], endMs: number) => Promise<readonly Outcome[]>;

/** One call that added contents, as far as they lie in one batch. */
type Caller =
  | { readonly count: number; settle(outcomes: readonly Outcome[]): void }
  | PromiseWithResolvers<Packable>;

interface Batch {
  readonly contents: Uint8Array[];
  /** In the order of their contents. */
  readonly callers: Caller[];
  bytes: number;
  /** When the first of its contents must be answered. */
  endMs: number;
}

export interface BatchLimits {
  /** A content that is larger makes a batch of its own. */
  readonly bytes: number;
  readonly count: number;
  /**
   * Callers that ask again when they are answered move as one batch, so that a client and its node
   * wait for each other. Of so many or more, with no other batch under way, the first half asks again
   * before the second is answered: then both sides work at once. Default: never.
   */
  readonly halvedCallers?: number;
}

/** Contents whose deadlines lie in the same stretch of this length share a batch. */
const DEADLINE_STRETCH_MS = 128;

export class TurnBatches {
  /** The batches that still take more, by the stretch of their deadlines. */
  private open = new Map<number, Batch>();
  private full: Batch[] = [];
  private readonly flushSoon: () => void;
  /** Batches that were sent and have no outcomes yet. */
  private underWay = 0;

  constructor(
    private readonly clock: Clock,
    private readonly limits: BatchLimits,
    private readonly run: Run,
  ) {
    this.flushSoon = oncePerTurn(clock, () => this.flush());
  }

  /** The outcomes in the order of `contents`; never rejects. `endMs`: monotonic milliseconds. */
  add(contents: readonly Uint8Array[], endMs: number): Promise<readonly Outcome[]> {
    if (contents.length === 0) return Promise.resolve([]);
    const first = this.take(contents, 0, endMs);
    if (first.end === contents.length) return first.outcomes;
    const parts = [first.outcomes];
    for (let at = first.end; at < contents.length;) {
      const { end, outcomes } = this.take(contents, at, endMs);
      parts.push(outcomes);
      at = end;
    }
    return Promise.all(parts).then((all) => all.flat());
  }

  /** The answer to a single content; rejects with its error. */
  addOne(content: Uint8Array, endMs: number): Promise<Packable> {
    const batch = this.batchFor(content, endMs);
    const caller = Promise.withResolvers<Packable>();
    put(batch, content);
    batch.callers.push(caller);
    return caller.promise;
  }

  /** Puts contents from `start` on into the open batch, as many as it has room for. */
  private take(
    contents: readonly Uint8Array[],
    start: number,
    endMs: number,
  ): { end: number; outcomes: Promise<readonly Outcome[]> } {
    const batch = this.batchFor(contents[start], endMs);
    let end = start;
    while (end < contents.length && this.hasRoom(batch, contents[end])) put(batch, contents[end++]);
    const outcomes = new Promise<readonly Outcome[]>((settle) => {
      batch.callers.push({ count: end - start, settle });
    });
    return { end, outcomes };
  }

  private hasRoom({ contents: { length }, bytes }: Batch, content: Uint8Array): boolean {
    return length === 0 ||
      (length < this.limits.count && bytes + content.length <= this.limits.bytes);
  }

  /** An open batch that has room for `content`, and ends no later than it. */
  private batchFor(content: Uint8Array, endMs: number): Batch {
    const stretch = Math.floor(endMs / DEADLINE_STRETCH_MS);
    let batch = this.open.get(stretch);
    if (batch === undefined || !this.hasRoom(batch, content)) {
      if (batch !== undefined) this.full.push(batch);
      batch = { contents: [], callers: [], bytes: 0, endMs };
      this.open.delete(stretch);
      this.open.set(stretch, batch);
    }
    batch.endMs = Math.min(batch.endMs, endMs);
    this.flushSoon();
    return batch;
  }

  private flush(): void {
    const batches = [...this.full, ...this.open.values()];
    this.full = [];
    // A map that is cleared keeps all its later contents from V8's collector of young objects.
    this.open = new Map();
    for (const batch of batches) void this.send(batch);
  }

  private async send({ contents, callers, endMs }: Batch): Promise<void> {
    let outcomes: readonly Outcome[];
    this.underWay += 1;
    try {
      outcomes = await this.run(contents, endMs);
    } catch (thrown) {
      const error = toTrilogError(thrown);
      outcomes = contents.map(() => error);
    }
    this.underWay -= 1;
    const { halvedCallers = Infinity } = this.limits;
    const isHalved = this.underWay === 0 && callers.length >= halvedCallers;
    let at = 0;
    for (const caller of callers) {
      if (isHalved && caller === callers[callers.length >> 1]) await this.afterNextFlush();
      if ("count" in caller) caller.settle(outcomes.slice(at, at += caller.count));
      else {
        const outcome = outcomes[at++];
        if (outcome instanceof TrilogError) caller.reject(outcome);
        else caller.resolve(outcome);
      }
    }
  }

  /** Two turns: callers that were just answered schedule their flush behind the first. */
  private afterNextFlush(): Promise<void> {
    return new Promise((resolve) => this.clock.nextTurn(() => this.clock.nextTurn(resolve)));
  }
}

function put(batch: Batch, content: Uint8Array): void {
  batch.contents.push(content);
  batch.bytes += content.length;
}

/** The answer of a single content; throws its error. */
export function answerOf([outcome]: readonly Outcome[]): Packable {
  if (outcome instanceof TrilogError) throw outcome;
  return outcome;
}
