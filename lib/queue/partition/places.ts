/**
 * Compaction by key appends the live messages of the oldest entries again, under their old offsets.
 * This is where they are now: one place for each batch, in the order of the offsets. Entries that no
 * place names hold nothing any more.
 *
 * A round goes over all messages from the first on. Only one that has come to its end counts: before
 * `judgedTo` each key has one message at most. So the next round looks for newer messages of a key from
 * there on.
 *
 * A tombstone says that its key is gone. A reader that had seen an older message of the key before that
 * went must still come to it. So tombstones go only when a round had ended behind them some time before.
 */

import { firstPlace } from "../../base/binary_search.ts";
import * as t from "../../base/codec.ts";
import { mixOf } from "../../base/mix.ts";
import type { Packable } from "../../base/msgpack.ts";
import { readBatchHeader } from "../batch/batch_header.ts";

const place = t.record({
  /** The offsets [from, to): those without a message were superseded. */
  from: t.whole,
  to: t.whole,
  /** Entry with the batch. */
  index: t.whole,
  sizeBytes: t.whole,
  /** Latest of the producers' timestamps, milliseconds since 1970; at least 0. */
  maxTimestampMs: t.whole,
  /** Stamp of its newest message when that was first in the log. */
  newestMs: t.whole,
});
export type Place = t.Decoded<typeof place>;

/** That of a batch, with its offsets, in entry `index`. */
export function placeOf(batch: Uint8Array, index: number, newestMs: number): Place {
  const { baseOffset: from, offsets, sizeBytes, maxTimestampMs } = readBatchHeader(batch);
  const latestMs = Math.max(0, maxTimestampMs);
  return { from, to: from + offsets, index, sizeBytes, maxTimestampMs: latestMs, newestMs };
}

const round = t.record({
  /** It has judged all messages before this offset. */
  to: t.whole,
  /** Stamp of its end. */
  timeMs: t.whole,
  /** How many messages it has removed. */
  dropped: t.whole,
});
export type CompactionRound = t.Decoded<typeof round>;

const storedPlaces = t.record({
  list: t.list(place),
  last: t.nullable(round),
  ripening: t.nullable(round),
});

export class Places {
  private list: Place[] = [];
  /** The last round. */
  last: CompactionRound | null = null;
  /** The round that tombstones wait for: some time after it they may go. */
  ripening: CompactionRound | null = null;
  /** Over all places: any order of changes that leads to the same ones gives the same sum. */
  private sum = 0;
  sizeBytes = 0;

  /** Whether no batch is placed now. */
  get isEmpty(): boolean {
    return this.list.length === 0;
  }

  /** Whether there never was a round. */
  get isBlank(): boolean {
    return this.isEmpty && this.last === null;
  }

  /** Before it each key has one message at most. */
  get judgedTo(): number {
    return this.last?.to ?? 0;
  }

  get first(): Place | undefined {
    return this.list[0];
  }

  /** The offset behind all places; 0 without one. */
  get end(): number {
    return this.list.at(-1)?.to ?? 0;
  }

  [Symbol.iterator](): Iterator<Place> {
    return this.list[Symbol.iterator]();
  }

  /** The first place that ends beyond `offset`. */
  at(offset: number): Place | undefined {
    return this.list[this.numberOf(offset)];
  }

  /** Takes the place of all that lies within its offsets. */
  put(place: Place): void {
    const first = this.numberOf(place.from);
    let end = first;
    while (end < this.list.length && this.list[end].from < place.to) end += 1;
    this.count(this.list.splice(first, end - first, place), -1);
    this.count([place], 1);
  }

  /** `deletedTo`: tombstones before it are gone. */
  endRound(round: CompactionRound, deletedTo: number): void {
    this.last = round;
    if (this.ripening === null || this.ripening.to <= deletedTo) this.ripening = this.last;
  }

  /** Forgets what lies before `offset`. */
  dropBefore(offset: number): void {
    this.count(this.list.splice(0, this.numberOf(offset)), -1);
  }

  /** Forgets what entries before `index` hold. */
  lose(index: number): void {
    this.count(this.list.filter((place) => place.index < index), -1);
    this.list = this.list.filter((place) => place.index >= index);
  }

  /** The lowest entry that is needed; `Infinity` without one. */
  lowestIndex(): number {
    return this.list.reduce((lowest, { index }) => Math.min(lowest, index), Infinity);
  }

  checksum(): number {
    return mixOf(this.sum, this.list.length, this.judgedTo, this.ripening?.to ?? 0);
  }

  store(): Packable {
    const { list, last, ripening } = this;
    return storedPlaces.encode({ list, last, ripening });
  }

  /** The places that `store` described; throws `malformed`. */
  static restore(packed: Packable): Places {
    const { list, last, ripening } = storedPlaces.decode(packed, "places");
    const places = new Places();
    places.list = [...list];
    places.count(list, 1);
    places.last = last;
    places.ripening = ripening;
    return places;
  }

  private numberOf(offset: number): number {
    return firstPlace(0, this.list.length, (at) => this.list[at].to > offset);
  }

  private count(places: readonly Place[], sign: 1 | -1): void {
    for (const { from, to, index, sizeBytes } of places) {
      this.sum = (this.sum + sign * mixOf(from, to, index)) >>> 0;
      this.sizeBytes += sign * sizeBytes;
    }
  }
}
