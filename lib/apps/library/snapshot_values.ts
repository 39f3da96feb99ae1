/**
 * A snapshot of format 3 keeps the values that JSON would change. Each becomes a placeholder in its
 * item's JSON, and a patch beside the JSON says how to turn the placeholder back. A user's string can
 * therefore never be mistaken for a placeholder, and keys keep their order.
 */

import { Buffer } from "node:buffer";
import { isDeepStrictEqual } from "node:util";
import { TrilogError } from "../../base/errors.ts";
import { isClassInstance, MAX_DEPTH, requireSize, TOO_DEEP } from "./values.ts";

/** The kinds of patches are stored, so never reuse a number. */
const Kind = {
  undefined: 0,
  /** An index that a sparse array lacks. */
  hole: 1,
  /** `NaN`, an infinity or `-0`. */
  number: 2,
  bigint: 3,
  bytes: 4,
  buffer: 5,
  withoutPrototype: 6,
} as const;

type Key = string | number;
/** The path begins with the item's position in its frame. */
type Patch = readonly [kind: number, ...path: Key[]];
type Container = Record<Key, unknown>;

/** The shortest form of a hole is its placeholder, a separator and its patch. */
const MIN_HOLE_BYTES = "null,[1,0,0]".length;
/** From this length on, listing an array's keys costs much more than comparing it with a copy. */
const LONG_ARRAY_LENGTH = 1_000;

export interface EncodedItem {
  readonly text: string;
  /** The JSON of the item's patches, separated by commas. It is empty for plain JSON. */
  readonly patches: string;
}

/** Throws a `TypeError` for a value that cannot be kept, or a `RangeError` above `maxBytes`. */
export function encodeItem(item: unknown, position: number, maxBytes: number): EncodedItem {
  const encoder = new ItemEncoder(position, maxBytes);
  const text = JSON.stringify(encoder.toJson(item));
  const patches = encoder.patches.join();
  requireSize(text + patches, "an item", maxBytes);
  return { text, patches };
}

class ItemEncoder {
  /** The JSON of each patch. */
  readonly patches: string[] = [];
  private readonly path: Key[];
  /** A lower bound of the item's size so far, with which the limit also bounds the encoder's memory. */
  private minBytes = 0;

  constructor(position: number, private readonly maxBytes: number) {
    this.path = [position];
  }

  /** Returns the value itself if JSON keeps it, and otherwise a copy with placeholders. */
  toJson(value: unknown): unknown {
    this.count(typeof value === "string" ? value.length : 1);
    switch (typeof value) {
      case "string":
      case "boolean":
        return value;
      case "number":
        if (Object.is(value, -0)) return this.patched(Kind.number, "-0");
        return Number.isFinite(value) ? value : this.patched(Kind.number, `${value}`);
      case "undefined":
        return this.patched(Kind.undefined, null);
      case "bigint":
        return this.patched(Kind.bigint, `${value}`);
      case "object":
        return value === null ? null : this.objectToJson(value);
      default:
        throw this.refusal(`is a ${typeof value}`);
    }
  }

  private objectToJson(value: object): unknown {
    if (this.path.length > MAX_DEPTH + 1) throw new TypeError(`an item${TOO_DEEP}`);
    if (Array.isArray(value)) return this.arrayToJson(value);
    if (isClassInstance(value)) return this.instanceToJson(value);
    const parent = Object.getPrototypeOf(value);
    if (parent === null) this.patched(Kind.withoutPrototype, null);
    else if (parent !== Object.prototype && Object.keys(parent).length > 0) {
      throw this.refusal(`inherits the property ${Object.keys(parent)[0]}`);
    }
    this.requireNoSymbolKey(value);
    let copy: Container | null = null;
    for (const key in value) {
      const field = (value as Container)[key];
      this.path.push(key);
      const json = this.toJson(field);
      this.path.pop();
      if (json !== field) (copy ??= { ...value })[key] = json;
    }
    return copy ?? value;
  }

  private arrayToJson(array: readonly unknown[]): readonly unknown[] {
    this.requirePlainArray(array);
    let copy: unknown[] | null = null;
    for (let at = 0; at < array.length; at += 1) {
      const element = array[at];
      this.path.push(at);
      const isHole = element === undefined && !(at in array);
      const json = isHole ? this.patched(Kind.hole, null) : this.toJson(element);
      this.path.pop();
      if (json !== element) (copy ??= [...array])[at] = json;
    }
    return copy ?? array;
  }

  private requirePlainArray(array: readonly unknown[]): void {
    // In every realm, `Array.prototype` is itself an array, and the prototype of a subclass is not.
    if (!Array.isArray(Object.getPrototypeOf(array))) {
      throw this.refusal(`is an instance of ${array.constructor?.name}`);
    }
    if (array.length >= LONG_ARRAY_LENGTH && hasOnlyDefinedElements(array)) return;
    this.requireNoSymbolKey(array);
    const keys = Object.keys(array);
    // The indexes precede all other keys.
    const last = keys.at(-1);
    if (last !== undefined && !isIndexOf(array, last)) {
      throw this.refusal(`is an array with the named property ${last}`);
    }
    const holes = array.length - keys.length;
    if (this.minBytes + holes * MIN_HOLE_BYTES <= this.maxBytes) return;
    throw new RangeError(
      `${this.place()} is a sparse array with ${holes} holes, which exceed the item's limit of ` +
        `${this.maxBytes} bytes. Use an object, or make each element an item`,
    );
  }

  private requireNoSymbolKey(value: object): void {
    for (const key of Object.getOwnPropertySymbols(value)) {
      if (Object.prototype.propertyIsEnumerable.call(value, key)) {
        throw this.refusal(`has the symbol key ${String(key)}`);
      }
    }
  }

  /** Classes are recognised by their names, because each realm has its own. */
  private instanceToJson(value: object): string {
    const name = value.constructor?.name;
    if (!ArrayBuffer.isView(value) || (name !== "Uint8Array" && name !== "Buffer")) {
      throw this.refusal(`is an instance of ${name}`);
    }
    const base64 = Buffer.from(value.buffer, value.byteOffset, value.byteLength).toString("base64");
    return this.patched(name === "Buffer" ? Kind.buffer : Kind.bytes, base64);
  }

  private patched<Placeholder>(kind: number, placeholder: Placeholder): Placeholder {
    const patch = JSON.stringify([kind, ...this.path] satisfies Patch);
    this.count(patch.length + (typeof placeholder === "string" ? placeholder.length : 1));
    this.patches.push(patch);
    return placeholder;
  }

  private count(bytes: number): void {
    this.minBytes += bytes;
    if (this.minBytes <= this.maxBytes) return;
    throw new RangeError(
      `an item has at least ${this.minBytes} bytes as JSON, and the limit is ${this.maxBytes}. Split it`,
    );
  }

  private place(): string {
    const path = this.path.slice(1).map((key) => typeof key === "number" ? `[${key}]` : `.${key}`);
    return `an item${path.join("")}`;
  }

  private refusal(problem: string): TypeError {
    const advice = "Use plain objects, arrays, bytes and primitive values other than symbols";
    return new TypeError(`${this.place()} ${problem}. ${advice}`);
  }
}

/** A copy lacks named properties and symbol keys. The array's own keys may hide its methods. */
function hasOnlyDefinedElements(array: readonly unknown[]): boolean {
  const { includes, slice } = Array.prototype;
  return !includes.call(array, undefined) && isDeepStrictEqual(array, slice.call(array));
}

function isIndexOf(array: readonly unknown[], key: string): boolean {
  const index = Number(key) >>> 0;
  return index < array.length && `${index}` === key;
}

/** Turns the placeholders in a frame's items back into their values. `patches` is a JSON array. */
export function applyPatches(items: unknown[], patches: string): void {
  for (const patch of JSON.parse(patches) as Patch[]) {
    let parent = items as unknown as Container;
    for (let at = 1; at < patch.length - 1; at += 1) parent = parent[patch[at]] as Container;
    const [kind, key] = [patch[0], patch[patch.length - 1]];
    if (kind === Kind.hole) delete parent[key];
    else parent[key] = valueOf(kind, parent[key]);
  }
}

function valueOf(kind: number, placeholder: unknown): unknown {
  switch (kind) {
    case Kind.undefined:
      return undefined;
    case Kind.number:
      return Number(placeholder);
    case Kind.bigint:
      return BigInt(placeholder as string);
    case Kind.bytes:
      return new Uint8Array(Buffer.from(placeholder as string, "base64"));
    case Kind.buffer:
      return Buffer.from(placeholder as string, "base64");
    case Kind.withoutPrototype:
      return Object.setPrototypeOf(placeholder, null);
    default:
      throw new TrilogError("malformed", `Cannot restore a state: it has a value of kind ${kind}`);
  }
}
