/**
 * This module encodes values with `@std/msgpack`, for the server's rare writes. It is separate from
 * `msgpack.ts` because the two libraries must load without an import map.
 */

import { encode, type ValueType } from "@std/msgpack/encode";
import { limits } from "../limits.ts";
import type { Packable } from "./msgpack.ts";

export function packStandard(value: Packable): Uint8Array {
  return encode(toStandardValue(value, 1));
}

/**
 * Adapts a value so that `@std/msgpack` produces the same bytes as `pack`, which request
 * digests and snapshots rely on. The library would write integers beyond 32 bits as floats, reject
 * `undefined`, and accept any nesting depth.
 */
function toStandardValue(value: Packable | undefined, depth: number): ValueType {
  if (depth > limits.nestingDepth) throw new RangeError("Cannot pack value: it is too deep");
  if (typeof value === "number") {
    const isLarge = Number.isSafeInteger(value) && (value >= 2 ** 32 || value < -(2 ** 31));
    return isLarge ? BigInt(value) : value;
  }
  if (typeof value !== "object" || value === null || value instanceof Uint8Array) {
    return value ?? null;
  }
  const adapt = (part: Packable) => toStandardValue(part, depth + 1);
  if (Array.isArray(value)) return Array.from(value, adapt);
  return Object.fromEntries(Object.entries(value).map(([name, part]) => [name, adapt(part)]));
}
