/**
 * This module stores the latest movements (deposits, withdrawals and transfers) of one account in a
 * ring of fixed-size records. A bank keeps up to a million records. As objects they would fill the
 * memory and block the node for a second at each snapshot, whereas bytes can simply be copied.
 *
 * A record has 37 bytes in little-endian order. The index, time in milliseconds, cents and balance
 * are 64-bit floats (integers below 2^53). They are followed by the other account's number in 32
 * bits and the movement type in 8 bits.
 */

import { assert } from "../../base/assert.ts";
import { concatBytes, EMPTY_BYTES, viewOf } from "../../base/encoding/bytes.ts";
import type { Codec } from "../../base/encoding/codec.ts";
import { limits } from "../../base/limits.ts";

/** A movement type is stored as its index in this list, so never reorder it. */
const MOVEMENTS = ["deposit", "withdraw", "transfer_in", "transfer_out"] as const;
export type Movement = typeof MOVEMENTS[number];

export const movement: Codec<Movement> = {
  encode: (value) => MOVEMENTS.indexOf(value),
  decode: (packed) => MOVEMENTS[packed as number],
};

/** A movement as the state machine stores it. */
export interface HistoryRecord {
  /** The index of the log entry that made the movement. It orders the movements of all accounts. */
  readonly index: number;
  /** The log append time, in milliseconds since 1970. */
  readonly timeMs: number;
  readonly movement: Movement;
  readonly cents: number;
  /** The balance of this account after the movement. */
  readonly balanceCents: number;
  /** The number of the other account of a transfer, or 0 for other movements. */
  readonly other: number;
}

export const RECORD_BYTES = 37;
const FIRST_RECORDS = 8;

export class HistoryRing {
  private bytes: Uint8Array = EMPTY_BYTES;
  private view = viewOf(EMPTY_BYTES);
  private count = 0;
  /** The index of the oldest record in the ring. It is 0 until the ring is full. */
  private first = 0;

  /** Whether the next record will overwrite the oldest one. */
  get isFull(): boolean {
    return this.count === limits.historyEntries;
  }

  /** Adds a record, and drops the oldest one if there are more than `limits.historyEntries`. */
  add(record: HistoryRecord): void {
    const full = this.isFull;
    if (!full && this.count * RECORD_BYTES === this.bytes.length) this.grow();
    const ringIndex = full ? this.first : this.count;
    if (full) this.first = (this.first + 1) % limits.historyEntries;
    else this.count += 1;
    const at = ringIndex * RECORD_BYTES;
    this.view.setFloat64(at, record.index, true);
    this.view.setFloat64(at + 8, record.timeMs, true);
    this.view.setFloat64(at + 16, record.cents, true);
    this.view.setFloat64(at + 24, record.balanceCents, true);
    this.view.setUint32(at + 32, record.other, true);
    this.view.setUint8(at + 36, MOVEMENTS.indexOf(record.movement));
  }

  /** Returns all records, oldest first. */
  list(): HistoryRecord[] {
    return Array.from({ length: this.count }, (_, position) => {
      const at = ((this.first + position) % limits.historyEntries) * RECORD_BYTES;
      return {
        index: this.view.getFloat64(at, true),
        timeMs: this.view.getFloat64(at + 8, true),
        cents: this.view.getFloat64(at + 16, true),
        balanceCents: this.view.getFloat64(at + 24, true),
        other: this.view.getUint32(at + 32, true),
        movement: MOVEMENTS[this.view.getUint8(at + 36)],
      };
    });
  }

  get packedBytes(): number {
    return this.count * RECORD_BYTES;
  }

  /** Returns a copy of the records' bytes, oldest first. */
  pack(): Uint8Array {
    const { bytes, packedBytes } = this;
    const split = this.first * RECORD_BYTES;
    return concatBytes([bytes.subarray(split, packedBytes), bytes.subarray(0, split)]);
  }

  /** Creates a ring from the output of `pack`. */
  static unpack(packed: Uint8Array): HistoryRing {
    const count = packed.length / RECORD_BYTES;
    assert(
      Number.isInteger(count) && count <= limits.historyEntries,
      "a packed history is a whole number of records within the limit",
    );
    const ring = new HistoryRing();
    ring.bytes = packed.slice();
    ring.view = viewOf(ring.bytes);
    ring.count = count;
    return ring;
  }

  private grow(): void {
    const records = Math.min(Math.max(FIRST_RECORDS, this.count * 2), limits.historyEntries);
    const grown = new Uint8Array(records * RECORD_BYTES);
    grown.set(this.bytes);
    this.bytes = grown;
    this.view = viewOf(grown);
  }
}
