/** PURE. Most values are plain data, which JSON carries unchanged and which needs no further check. */

/** The limit ends the walk of a cycle. A deeper value takes the slow path. */
const MAX_DEPTH = 64;

/** It may be false for a harmless value, such as an object of another realm. */
export function isPlainData(value: unknown, depth = 0): boolean {
  if (typeof value === "string" || typeof value === "boolean" || value == null) return true;
  if (typeof value === "number") return Math.abs(value) <= Number.MAX_SAFE_INTEGER;
  if (typeof value !== "object" || depth === MAX_DEPTH) return false;
  if (Array.isArray(value)) {
    for (let at = 0; at < value.length; at += 1) {
      if (!isPlainData(value[at], depth + 1)) return false;
    }
    return true;
  }
  const prototype = Object.getPrototypeOf(value);
  if (prototype !== Object.prototype) return prototype === Date.prototype && !Number.isNaN(+value);
  for (const key in value) {
    if (!isPlainData((value as Record<string, unknown>)[key], depth + 1)) return false;
  }
  return true;
}

/** Jest runs a program in a realm that has another `Object.prototype`, so that is not compared. */
export function isClassInstance(value: object): boolean {
  const prototype = Object.getPrototypeOf(value);
  return prototype !== null && Object.getPrototypeOf(prototype) !== null && !Array.isArray(value);
}

export function hasToJson(value: object): boolean {
  return typeof (value as { toJSON?: unknown }).toJSON === "function";
}
