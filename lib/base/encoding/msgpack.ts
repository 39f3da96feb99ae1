/**
 * This module implements the subset of MessagePack that trilog uses: null, booleans, numbers,
 * strings, binary, arrays, and maps with string keys. The decoder validates while it decodes, so
 * that hostile input takes bounded memory. A declared length must not exceed the remaining bytes,
 * nesting is limited, and strings must be UTF-8. Extension types, the key `__proto__` and integers
 * that a double cannot represent exactly are refused.
 *
 * The decoder of `@msgpack/msgpack` rounds large numbers, accepts invalid UTF-8 and allocates
 * memory according to declared counts. It would need a separate validation pass, and a single pass
 * is a third faster.
 */

import { charactersOf, textOf, utf8, viewOf } from "./bytes.ts";
import { TrilogError } from "../errors.ts";
import { limits } from "../limits.ts";

/** A value that a frame or a command may contain. */
export type Packable =
  | null
  | boolean
  | number
  | string
  | Uint8Array
  | readonly Packable[]
  | { readonly [name: string]: Packable };

/** The content of a binary value that was left out of an encoding, and belongs at `position`. */
export interface Omitted {
  readonly position: number;
  readonly bytes: Uint8Array;
}

export interface SharedEncoding {
  readonly bytes: Uint8Array;
  /** In the order of their positions. */
  readonly omitted: readonly Omitted[];
}

const NOTHING_OMITTED: readonly Omitted[] = [];

/** The encoding that {@link shared} currently holds, and the arguments that produced it. */
let packed: (SharedEncoding & { readonly value: Packable; readonly omitFrom: number }) | null =
  null;

/** Encodes a value into a buffer of its own. */
export function pack(value: Packable): Uint8Array {
  packed = null;
  return shared.overwrite(value).slice();
}

/**
 * Encodes a value and returns a view of a shared buffer. The view is valid only until the next
 * value is encoded, so the caller must copy it at once. Passing the same object again returns the
 * cached bytes, so that a frame for several peers is encoded only once. The object must not change
 * between those calls. Binary values of at least `omitFrom` bytes are listed instead of copied.
 */
export function packShared(value: Packable, omitFrom: number = Infinity): SharedEncoding {
  if (packed?.value === value && packed.omitFrom === omitFrom) return packed;
  packed = null;
  const bytes = shared.overwrite(value, omitFrom);
  packed = { value, omitFrom, bytes, omitted: shared.omitted ?? NOTHING_OMITTED };
  return packed;
}

/** Encodes a value for short-lived use. The result shares its buffer with other results. */
export function packTemporary(value: Packable): Uint8Array {
  return temporary.add(value);
}

/** Returns the header of a list of `count` values. The values can then be encoded one by one. */
export function packListHead(count: number): Uint8Array {
  if (count < 2 ** 4) return new Uint8Array([0x90 | count]);
  if (count < 2 ** 16) return new Uint8Array([0xdc, count >> 8, count & 0xff]);
  const head = new Uint8Array(5);
  head[0] = 0xdd;
  viewOf(head).setUint32(1, count);
  return head;
}

/**
 * Decodes `bytes`. Binary values are views of `bytes`, not copies. Throws `malformed` unless the
 * input is exactly one well-formed value within the nesting limit that contains at most `maxValues`
 * values in total. That limit is needed because an empty array takes one byte on the wire but fifty
 * in memory.
 */
export function unpack(bytes: Uint8Array, maxValues: number = Infinity): Packable {
  const reader = new Reader(bytes, maxValues);
  const value = reader.value(1);
  if (reader.at !== bytes.length) throw malformed("bytes are left over");
  return value;
}

const SMALLEST_BUFFER_BYTES = 64 * 1024;
/** The size of a type byte plus the longest number. */
const HEAD_BYTES = 9;
/**
 * ASCII strings up to this length are copied character by character, which is faster than
 * `TextEncoder`.
 */
const COPIED_STRING_BYTES = 255;

/**
 * Writes each value in its shortest form. The output is identical to that of `@msgpack/msgpack`,
 * which earlier releases used. That library scans each string twice, checks each list against its
 * extensions, and cannot write a value directly into its final buffer.
 */
class Writer {
  private bytes = new Uint8Array(0);
  private view = viewOf(this.bytes);
  /** The start position of the value that is being written. */
  private start = 0;
  private at = 0;
  private omitFrom = Infinity;
  /** What the last call of {@link overwrite} has left out, if anything. */
  omitted: Omitted[] | null = null;

  /** Appends a value after the earlier ones and returns a view of its bytes. */
  add(value: Packable): Uint8Array {
    this.start = this.at;
    this.append(value, 1);
    return this.bytes.subarray(this.start, this.at);
  }

  /** Writes a value at the start of the buffer, which invalidates the views of earlier values. */
  overwrite(value: Packable, omitFrom: number = Infinity): Uint8Array {
    this.at = 0;
    this.omitFrom = omitFrom;
    this.omitted = null;
    return this.add(value);
  }

  private append(value: Packable, depth: number): void {
    if (depth > limits.nestingDepth) throw new RangeError("Cannot pack value: it is too deep");
    this.reserve(HEAD_BYTES);
    if (typeof value === "number") this.number(value);
    else if (typeof value === "string") this.text(value);
    else if (Array.isArray(value)) {
      this.count(value.length, 0x90, 0xdc);
      for (let at = 0; at < value.length; at += 1) this.append(value[at], depth + 1);
    } else if (value === null || value === undefined) this.bytes[this.at++] = 0xc0;
    else if (ArrayBuffer.isView(value)) {
      this.unsigned(value.length, 0xc4);
      if (value.length < this.omitFrom) this.copy(value);
      else (this.omitted ??= []).push({ position: this.at - this.start, bytes: value });
    } else if (typeof value === "boolean") this.bytes[this.at++] = value ? 0xc3 : 0xc2;
    else if (typeof value === "object") {
      const entries = Object.entries(value);
      this.count(entries.length, 0x80, 0xde);
      for (const [name, part] of entries) {
        this.text(name);
        this.append(part, depth + 1);
      }
    } else throw new TypeError(`Cannot pack value: it is a ${typeof value}`);
  }

  private number(value: number): void {
    if (value === value >>> 0) {
      if (value < 0x80) this.bytes[this.at++] = value;
      else this.unsigned(value, 0xcc);
    } else if (!Number.isSafeInteger(value)) this.view.setFloat64(this.head(0xcb, 8), value);
    else if (value > 0 || value < -(2 ** 31)) {
      const at = this.head(value > 0 ? 0xcf : 0xd3, 8);
      this.view.setInt32(at, Math.floor(value / 2 ** 32));
      this.view.setInt32(at + 4, value);
    } else if (value < -(2 ** 15)) this.view.setInt32(this.head(0xd2, 4), value);
    else if (value < -(2 ** 7)) this.view.setInt16(this.head(0xd1, 2), value);
    else if (value < -32) this.view.setInt8(this.head(0xd0, 1), value);
    else this.bytes[this.at++] = value;
  }

  private text(value: string): void {
    if (value.length <= COPIED_STRING_BYTES && this.ascii(value)) return;
    const bytes = utf8(value);
    this.reserve(HEAD_BYTES);
    this.textHead(bytes.length);
    this.copy(bytes);
  }

  /**
   * Appends an ASCII string. Returns false and appends nothing if it contains any other character.
   */
  private ascii(value: string): boolean {
    const { length } = value;
    this.reserve(HEAD_BYTES + length);
    const before = this.at;
    this.textHead(length);
    const { bytes, at } = this;
    let combinedBits = 0;
    for (let next = 0; next < length; next += 1) {
      combinedBits |= bytes[at + next] = value.charCodeAt(next);
    }
    this.at = combinedBits < 0x80 ? at + length : before;
    return combinedBits < 0x80;
  }

  private textHead(length: number): void {
    if (length < 32) this.bytes[this.at++] = 0xa0 | length;
    else this.unsigned(length, 0xd9);
  }

  /**
   * Writes the length of a list or map, either inside `shortType`, as 16 bits after `type`, or as
   * 32 bits after `type + 1`.
   */
  private count(count: number, shortType: number, type: number): void {
    if (count < 16) this.bytes[this.at++] = shortType | count;
    else this.wide(count, type);
  }

  /**
   * `type` is the type byte of the 8-bit form. The next two type bytes are the 16-bit and 32-bit
   * forms.
   */
  private unsigned(value: number, type: number): void {
    if (value < 2 ** 8) this.bytes[this.head(type, 1)] = value;
    else this.wide(value, type + 1);
  }

  private wide(value: number, type: number): void {
    if (value < 2 ** 16) this.view.setUint16(this.head(type, 2), value);
    else this.view.setUint32(this.head(type + 1, 4), value);
  }

  /** Writes a type byte and returns the position of the `width` bytes that follow it. */
  private head(type: number, width: number): number {
    this.bytes[this.at] = type;
    this.at += 1 + width;
    return this.at - width;
  }

  private copy(bytes: Uint8Array): void {
    this.reserve(bytes.length);
    this.bytes.set(bytes, this.at);
    this.at += bytes.length;
  }

  private reserve(count: number): void {
    if (count > this.bytes.length - this.at) this.grow(count);
  }

  /** Switches to a new buffer. Views of earlier values keep the old buffer alive. */
  private grow(count: number): void {
    const partialValue = this.bytes.subarray(this.start, this.at);
    this.bytes = new Uint8Array(Math.max(SMALLEST_BUFFER_BYTES, 2 * (partialValue.length + count)));
    this.bytes.set(partialValue);
    this.view = viewOf(this.bytes);
    this.start = 0;
    this.at = partialValue.length;
  }
}

const shared = new Writer();
const temporary = new Writer();

function malformed(reason: string): TrilogError {
  return new TrilogError("malformed", `Cannot decode message: ${reason}`);
}

/** ASCII strings up to this length are built from character codes, which is faster than decoding. */
const SHORT_STRING_BYTES = 64;

/**
 * Lists up to this length are preallocated, because a growing array reserves this many slots
 * anyway.
 */
const FEW_ITEMS = 16;

/** Two views of the input would take many times the memory of the number. */
const floatBytes = new DataView(new ArrayBuffer(8));

class Reader {
  at = 0;

  constructor(private readonly bytes: Uint8Array, private valuesLeft: number) {}

  /** Reads one value. `depth` is 1 for the outermost value. */
  value(depth: number): Packable {
    if (this.at >= this.bytes.length) throw malformed("it ends too early");
    this.valuesLeft -= 1;
    if (this.valuesLeft < 0) throw malformed("it holds too many values");
    const type = this.bytes[this.at];
    this.at += 1;
    if (type <= 0x7f) return type;
    if (type >= 0xe0) return type - 0x100;
    if (type <= 0x8f) return this.map(type & 0x0f, depth);
    if (type <= 0x9f) return this.array(type & 0x0f, depth);
    if (type <= 0xbf) return this.text(type & 0x1f);
    return this.longForm(type, depth);
  }

  private longForm(type: number, depth: number): Packable {
    switch (type) {
      case 0xc0:
        return null;
      case 0xc2:
        return false;
      case 0xc3:
        return true;
      case 0xc4:
        return this.slice(this.unsigned8());
      case 0xc5:
        return this.slice(this.unsigned16());
      case 0xc6:
        return this.slice(this.unsigned32());
      case 0xca:
        return viewOf(this.slice(4)).getFloat32(0);
      case 0xcb:
        return this.float64();
      case 0xcc:
        return this.unsigned8();
      case 0xcd:
        return this.unsigned16();
      case 0xce:
        return this.unsigned32();
      case 0xcf:
        return this.exact(this.unsigned32() * 2 ** 32 + this.unsigned32());
      case 0xd0:
        return this.unsigned8() << 24 >> 24;
      case 0xd1:
        return this.unsigned16() << 16 >> 16;
      case 0xd2:
        return this.unsigned32() | 0;
      case 0xd3:
        return this.exact((this.unsigned32() | 0) * 2 ** 32 + this.unsigned32());
      case 0xd9:
        return this.text(this.unsigned8());
      case 0xda:
        return this.text(this.unsigned16());
      case 0xdb:
        return this.text(this.unsigned32());
      case 0xdc:
        return this.array(this.unsigned16(), depth);
      case 0xdd:
        return this.array(this.unsigned32(), depth);
      case 0xde:
        return this.map(this.unsigned16(), depth);
      case 0xdf:
        return this.map(this.unsigned32(), depth);
      default:
        // The type byte is unused in MessagePack or denotes an extension type, which is unsupported.
        throw malformed(`type 0x${type.toString(16)} is not known here`);
    }
  }

  /** A long array grows as its elements are read. It is never allocated from the declared count. */
  private array(count: number, depth: number): Packable {
    this.enter(count, depth);
    const items = new Array<Packable>(count <= FEW_ITEMS ? count : 0);
    for (let item = 0; item < count; item += 1) items[item] = this.value(depth + 1);
    return items;
  }

  private map(count: number, depth: number): Packable {
    this.enter(count * 2, depth);
    const entries: Record<string, Packable> = {};
    for (let entry = 0; entry < count; entry += 1) {
      const name = this.value(depth + 1);
      if (typeof name !== "string") throw malformed("a map has a key that is not a string");
      if (name === "__proto__") throw malformed("a map has a forbidden key");
      entries[name] = this.value(depth + 1);
    }
    return entries;
  }

  private enter(count: number, depth: number): void {
    if (count > this.bytes.length - this.at) throw malformed("a length goes beyond its end");
    if (count > 0 && depth > limits.nestingDepth) throw malformed("it is nested too deeply");
  }

  private slice(length: number): Uint8Array {
    const start = this.at;
    this.skip(length);
    return this.bytes.subarray(start, this.at);
  }

  private text(length: number): string {
    const start = this.at;
    this.skip(length);
    if (length <= SHORT_STRING_BYTES) {
      let at = start;
      while (at < this.at && this.bytes[at] < 0x80) at += 1;
      if (at === this.at) return charactersOf(this.bytes, start, at);
    }
    try {
      return textOf(this.bytes.subarray(start, this.at));
    } catch {
      throw malformed("a string is not UTF-8");
    }
  }

  private unsigned8(): number {
    this.skip(1);
    return this.bytes[this.at - 1];
  }

  private unsigned16(): number {
    this.skip(2);
    return this.bytes[this.at - 2] << 8 | this.bytes[this.at - 1];
  }

  private unsigned32(): number {
    this.skip(4);
    const { bytes, at } = this;
    return (bytes[at - 4] << 24 | bytes[at - 3] << 16 | bytes[at - 2] << 8 | bytes[at - 1]) >>> 0;
  }

  private float64(): number {
    floatBytes.setUint32(0, this.unsigned32());
    floatBytes.setUint32(4, this.unsigned32());
    return floatBytes.getFloat64(0);
  }

  private exact(value: number): number {
    if (!Number.isSafeInteger(value)) throw malformed("a whole number is beyond 2^53");
    return value;
  }

  private skip(length: number): void {
    if (length > this.bytes.length - this.at) throw malformed("a length goes beyond its end");
    this.at += length;
  }
}
