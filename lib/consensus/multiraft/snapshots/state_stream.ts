/**
 * PURE. This module encodes the state of a state machine as a byte stream, so that a second copy of
 * the whole state is never in memory. The stream consists of a marker, a version, and frames that
 * hold one value each.
 *
 *     0  u8   0xc1, which starts no MessagePack value (a version 1 snapshot was a single value)
 *     1  u8   version, 2 or higher
 *        u32  frame length, little-endian, then the value as MessagePack; repeated
 *
 * If one state machine wraps another, the frames of the outer one come first, followed by the
 * stream of the inner one.
 */

import { concatBytes, viewOf } from "../../../base/encoding/bytes.ts";
import { TrilogError } from "../../../base/errors.ts";
import { pack, type Packable, unpack } from "../../../base/encoding/msgpack.ts";
import type { StateMachine } from "../state_machine.ts";

const MARK = 0xc1;
const START_BYTES = 2;
const LENGTH_BYTES = 4;
/** The maximum length of a frame. A larger length indicates malformed data. */
const MAX_FRAME_BYTES = 64 * 1024 * 1024;

/** Encodes values as a stream of parts. The values are consumed lazily. */
export function* streamOf(
  version: number,
  values: Iterable<Packable>,
): Generator<Uint8Array, void, void> {
  yield new Uint8Array([MARK, version]);
  for (const value of values) {
    const packed = pack(value);
    const frame = new Uint8Array(LENGTH_BYTES + packed.length);
    viewOf(frame).setUint32(0, packed.length, true);
    frame.set(packed, LENGTH_BYTES);
    yield frame;
  }
}

/** Reads a stream from parts of any size. */
export class StateReader {
  /**
   * The version of the stream. It is null if the data is not a stream, and `remainingParts` then returns all
   * the data.
   */
  readonly version: number | null;
  private readonly parts: Iterator<Uint8Array>;
  /** The unread remainder of the current part. */
  private part: Uint8Array = new Uint8Array(0);

  constructor(
    parts: Iterable<Uint8Array>,
    private readonly maxFrameBytes: number = MAX_FRAME_BYTES,
  ) {
    this.parts = parts[Symbol.iterator]();
    const start = this.take(START_BYTES);
    this.version = start?.[0] === MARK ? start[1] : null;
    if (start !== null && this.version === null) this.part = concatBytes([start, this.part]);
  }

  /** Returns the value of the next frame. Throws `malformed` if there is none. */
  next(): Packable {
    const length = this.take(LENGTH_BYTES);
    if (length === null) throw malformed("it ends too early");
    const size = viewOf(length).getUint32(0, true);
    if (size > this.maxFrameBytes) throw malformed("a frame is too long");
    const frame = this.take(size);
    if (frame === null) throw malformed("it ends too early");
    return unpack(frame);
  }

  /** Yields the values up to the next null, which terminates a list. */
  *list(): Generator<Packable, void, void> {
    for (let value = this.next(); value !== null; value = this.next()) yield value;
  }

  /** Yields the remaining bytes in parts. */
  *remainingParts(): Generator<Uint8Array, void, void> {
    if (this.part.length > 0) yield this.part;
    for (let next = this.parts.next(); !next.done; next = this.parts.next()) yield next.value;
  }

  /** Returns the next `count` bytes in a new array, or null if fewer remain. */
  private take(count: number): Uint8Array | null {
    const bytes = new Uint8Array(count);
    let filled = 0;
    while (filled < count) {
      if (this.part.length === 0) {
        const next = this.parts.next();
        if (next.done) {
          this.part = bytes.slice(0, filled);
          return null;
        }
        this.part = next.value;
        continue;
      }
      const part = this.part.subarray(0, count - filled);
      bytes.set(part, filled);
      filled += part.length;
      this.part = this.part.subarray(part.length);
    }
    return bytes;
  }
}

/**
 * Returns a state machine's current state in parts, in the format of feature level `level`.
 * Commands that are applied later do not affect the result.
 */
export function frozenState(machine: StateMachine, level?: number): Iterable<Uint8Array> {
  return machine.freeze?.(level) ?? [machine.snapshot(level)];
}

/** Replaces a state machine's state with a snapshot given in parts. */
export function restoreState(machine: StateMachine, parts: Iterable<Uint8Array>): void {
  if (machine.restoreParts !== undefined) machine.restoreParts(parts);
  else machine.restore(concatBytes([...parts]));
}

function malformed(reason: string): TrilogError {
  return new TrilogError("malformed", `Cannot restore a state: ${reason}`);
}
