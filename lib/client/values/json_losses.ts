/** PURE. `JSON.stringify` loses some parts of a value without an error. */

import { hasToJson, isClassInstance } from "./plain_data.ts";

/** A part of a value that does not arrive. */
export interface JsonLoss {
  /** The place of the part, such as `.items[2].price`. It is empty for the value itself. */
  readonly path: string;
  /** A description that completes "it is". It never contains the program's data. */
  readonly description: string;
}

/** The built-in types whose content is not in their properties. */
const OPAQUE_TYPES =
  /^(Map|Set|WeakMap|WeakSet|RegExp|Promise|Blob|File|FormData|Headers|Request|Response|ReadableStream|DOMException|URLSearchParams|(Shared)?ArrayBuffer|(Async)?Generator|Iterator Helper|.* Iterator)$/;

/** Returns the first loss in a value that has no cycle, or null. */
export function findJsonLoss(value: unknown, allowsResponses: boolean): JsonLoss | null {
  if (typeof value !== "object") return lossOf(describeScalar(value));
  if (value === null) return null;
  const type = Object.prototype.toString.call(value).slice("[object ".length, -1);
  if (type === "Date" && Number.isNaN(Number(value))) {
    return lossOf("an invalid Date, which JSON turns into null");
  }
  if (hasToJson(value) || (type === "Response" && allowsResponses)) return null;
  const isOpaque = OPAQUE_TYPES.test(type) || ArrayBuffer.isView(value) ||
    (type === "Error" && Object.keys(value).length === 0);
  if (isOpaque) return lossOf(`of type ${type}, which JSON cannot represent`);
  const [isArray, hasMethods] = [Array.isArray(value), isClassInstance(value)];
  for (const [key, part] of isArray ? (value as unknown[]).entries() : Object.entries(value)) {
    const loss = hasMethods && typeof part === "function"
      ? null
      : findJsonLoss(part, allowsResponses);
    if (loss !== null) return { ...loss, path: (isArray ? `[${key}]` : `.${key}`) + loss.path };
  }
  return null;
}

/** `undefined` is no loss, because `Promise.all` puts it into the arrays of harmless code. */
function describeScalar(value: unknown): string | null {
  if (typeof value === "number") {
    return Number.isFinite(value) ? null : `${value}, which JSON turns into null`;
  }
  const isLost = typeof value === "function" || typeof value === "symbol";
  return isLost ? `of type ${typeof value}, which JSON cannot represent` : null;
}

function lossOf(description: string | null): JsonLoss | null {
  return description === null ? null : { path: "", description };
}
