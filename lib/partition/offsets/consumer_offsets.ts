/**
 * This module stores the offsets of HTTP consumers in one partition. One replicated step both
 * selects the next message and advances the consumer, so a crash neither loses nor repeats a
 * message. The last request of each consumer is stored with its response, so a retry gets the same
 * message, or the same empty result.
 */

import * as t from "../../base/encoding/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import type { CommandOf, DequeueResult } from "../commands.ts";
import { refusal } from "../../base/refusals/refusal.ts";

/** The range of offsets in a partition. */
export interface OffsetBounds {
  readonly startOffset: number;
  readonly endOffset: number;
  /** Returns the batch of the first message at or after an offset, or null if there is none. */
  locate(offset: number): { readonly baseOffset: number } | null;
}

const consumerStateCodec = t.record({
  consumer: t.whole,
  nextOffset: t.whole,
  /** The id of the last request, or null if it had none. */
  requestId: t.nullable(t.text),
  /** The sequence number, which counts answered requests, excluding retries. */
  sequence: t.whole,
  /** This field and the next are the response to the last request. */
  offset: t.nullable(t.whole),
  skipped: t.whole,
});
type ConsumerState = t.Decoded<typeof consumerStateCodec>;
const consumerStatesCodec = t.list(consumerStateCodec);

export class ConsumerTable {
  private consumers = new Map<number, ConsumerState>();

  /** Returns the offsets of all consumers, sorted by id. */
  list(): Pick<ConsumerState, "consumer" | "nextOffset">[] {
    return this.sorted().map(({ consumer, nextOffset }) => ({ consumer, nextOffset }));
  }

  ids(): Iterable<number> {
    return this.consumers.keys();
  }

  get size(): number {
    return this.consumers.size;
  }

  /** Returns a consumer's next offset, or null if it has never read this partition. */
  next(consumer: number): number | null {
    return this.consumers.get(consumer)?.nextOffset ?? null;
  }

  /** Returns the number of a consumer's answered requests, excluding retries. */
  sequence(consumer: number): number {
    return this.consumers.get(consumer)?.sequence ?? 0;
  }

  /**
   * Selects the consumer's next message. A new consumer starts at the first retained message. If
   * the message of a retried request has been deleted, the retry gets the next message, but only if
   * the retry has the current sequence number. A delayed earlier attempt has an older number, and
   * so consumes nothing.
   */
  dequeue({ consumer, requestId, turn }: CommandOf<"dequeue">, index: OffsetBounds): DequeueResult {
    const state = this.consumers.get(consumer);
    const current = this.sequence(consumer);
    const retried = requestId !== null && state?.requestId === requestId ? state : null;
    const previousOffset = retried?.offset ?? null;
    // Retention or compaction may have deleted the message.
    const isDeleted = previousOffset !== null &&
      (previousOffset < index.startOffset ||
        (index.locate(previousOffset)?.baseOffset ?? previousOffset) > previousOffset);
    if (retried !== null && !(isDeleted && turn === current)) {
      return { offset: previousOffset, skipped: retried.skipped };
    }
    if (turn !== null && turn !== current) throw staleSequenceError(consumer, turn, current);
    if (state === undefined) this.checkCapacity(consumer);
    const requested = retried?.offset ?? state?.nextOffset ?? index.startOffset;
    const found = index.locate(requested);
    const offset = found === null ? null : Math.max(requested, found.baseOffset, index.startOffset);
    const reached = offset ?? Math.max(requested, index.endOffset);
    const skipped = reached - requested;
    const nextOffset = offset === null ? reached : offset + 1;
    const moved = { consumer, nextOffset, requestId, sequence: current + 1, offset, skipped };
    this.consumers.set(consumer, moved);
    return { offset, skipped };
  }

  /** Deletes a consumer and returns whether it existed. */
  delete(consumer: number): boolean {
    return this.consumers.delete(consumer);
  }

  /** Encodes the consumers that `isIncluded` selects, as a list sorted by id. */
  store(isIncluded: (consumer: number) => boolean = () => true): readonly Packable[] {
    const requested = this.sorted().filter(({ consumer }) => isIncluded(consumer));
    return consumerStatesCodec.encode(requested) as readonly Packable[];
  }

  /** Adds the consumers in a list from `store`, or in a part of it. Throws `malformed`. */
  add(packed: Packable): void {
    for (const state of consumerStatesCodec.decode(packed, "consumers")) {
      this.consumers.set(state.consumer, state);
    }
  }

  /** Decodes the result of `store`. Throws `malformed`. */
  static restore(packed: Packable): ConsumerTable {
    const table = new ConsumerTable();
    table.add(packed);
    return table;
  }

  private sorted(): ConsumerState[] {
    return [...this.consumers.values()].sort((left, right) => left.consumer - right.consumer);
  }

  private checkCapacity(consumer: number): void {
    if (this.consumers.size < limits.partitionConsumers) return;
    throw refusal("too_many_consumers", { consumer });
  }
}

/** In the message, "turn" is the sequence number, and "taken" counts the answered requests. */
function staleSequenceError(consumer: number, sequence: number, current: number): TrilogError {
  return refusal("stale_turn", { consumer, turn: sequence, taken: current });
}
