/** PURE. This module finds the parts of a value that `JSON.stringify` loses without an error. */

/** A part of a value that does not arrive. */
export interface JsonLoss {
  /** The place of the part, such as `.items[2].price`. It is empty for the value itself. */
  readonly path: string;
  /** A description that completes "it is". It never contains the program's data. */
  readonly description: string;
}

/** Every loss leaves one of these in the text. */
const TRACE_OF_LOSS = /null|\{\}|\{"0":/;
/** The built-in types whose content is not in their properties. */
const OPAQUE_TYPES =
  /^(Map|Set|WeakMap|WeakSet|RegExp|Promise|Blob|File|FormData|Headers|Request|Response|ReadableStream|DOMException|URLSearchParams|(Shared)?ArrayBuffer|(Async)?Generator|.* Iterator)$/;

/** Returns the first loss in a value that has been serialized as `json`, or null. */
export function findJsonLoss(value: unknown, json: string): JsonLoss | null {
  return TRACE_OF_LOSS.test(json) ? lossIn(value, false) : null;
}

function lossIn(value: unknown, isItem: boolean): JsonLoss | null {
  const description = descriptionOf(value, isItem);
  if (description !== null) return { path: "", description };
  if (typeof value !== "object" || value === null || hasToJson(value)) return null;
  const isArray = Array.isArray(value);
  for (const [key, part] of isArray ? value.entries() : Object.entries(value)) {
    const loss = lossIn(part, isArray);
    if (loss !== null) return { ...loss, path: (isArray ? `[${key}]` : `.${key}`) + loss.path };
  }
  return null;
}

/** An omitted property still reads as undefined, so only an item of an array can lose that. */
function descriptionOf(value: unknown, isItem: boolean): string | null {
  if (typeof value === "number") {
    return Number.isFinite(value) ? null : `${value}, which JSON turns into null`;
  }
  if (typeof value !== "object") {
    const isLost = isItem && ["undefined", "function", "symbol"].includes(typeof value);
    return isLost ? `of type ${typeof value}, which JSON turns into null` : null;
  }
  const type = Object.prototype.toString.call(value).slice("[object ".length, -1);
  if (type === "Date" && Number.isNaN(Number(value))) {
    return "an invalid Date, which JSON turns into null";
  }
  if (value === null || hasToJson(value)) return null;
  const isOpaque = OPAQUE_TYPES.test(type) || ArrayBuffer.isView(value) ||
    (type === "Error" && Object.keys(value).length === 0);
  return isOpaque ? `of type ${type}, which JSON cannot represent` : null;
}

function hasToJson(value: object): boolean {
  return typeof (value as { toJSON?: unknown }).toJSON === "function";
}
