/**
 * PURE. This module computes an incremental 32-bit checksum of numbers, at about one nanosecond per
 * number. It detects accidental differences and offers no protection against an attacker.
 */

import type { Packable } from "./msgpack.ts";

/**
 * Mixes the integer `value` (up to 2^53) into `sum`. The result depends on the order of the values.
 */
export function mix(sum: number, value: number): number {
  return mixSigned(sum, value) >>> 0;
}

/** V8 allocates memory for half of all unsigned results, but for no signed one. */
function mixSigned(sum: number, value: number): number {
  let mixed = Math.imul(sum ^ value, 0x85ebca6b);
  mixed = Math.imul(mixed ^ (mixed >>> 15) ^ (value / 2 ** 32), 0xc2b2ae35);
  return mixed ^ (mixed >>> 13);
}

/**
 * Mixes a MessagePack value into `sum`. For strings, byte arrays and lists, only the length and a
 * few elements are included.
 */
export function mixValue(sum: number, value: Packable): number {
  if (typeof value === "number") return mix(sum, value);
  if (typeof value === "string") {
    const { length } = value;
    return length === 0 ? mix(sum, 0) : mix(mix(sum, length), value.charCodeAt(length - 1));
  }
  if (value instanceof Uint8Array) {
    const { length } = value;
    return length === 0 ? mix(sum, 0) : mix(mix(sum, length), value[length >> 1]);
  }
  if (!Array.isArray(value)) return mix(sum, value === true ? 1 : 2);
  let mixed = mix(sum, value.length);
  for (let at = 0; at < value.length && at < MAX_ITEMS; at += 1) {
    mixed = mixValue(mixed, value[at]);
  }
  return mixed;
}

const MAX_ITEMS = 8;

/** Returns the checksum of a list of numbers. */
export function mixOf(...values: readonly number[]): number {
  let sum = values.length;
  for (let at = 0; at < values.length; at += 1) sum = mixSigned(sum, values[at]);
  return sum >>> 0;
}
