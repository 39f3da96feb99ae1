/**
 * PURE. A handler or a step that returns a promise in a list, a generator or a function has returned
 * work that will never be awaited or run.
 */

import { TrilogError } from "../../base/errors.ts";
import { printable } from "../../base/text/visible.ts";
import { hasToJson, isClassInstance, isPlainData } from "./plain_data.ts";

/** `map.set` returns its whole map, which a handler may return for each of a million messages. */
const MAX_COLLECTION_ITEMS = 100;

interface Part {
  readonly value: unknown;
  readonly path: string;
  readonly isInInstance: boolean;
}

const ADVICE = {
  "a promise": "Await it. For a list of promises, await Promise.all(list)",
  "a generator or an iterator":
    "Run it to its end with a loop, and await its promises with Promise.all",
  "a function": "Call it and await its result, with Promise.all if there are several",
};
type Kind = keyof typeof ADVICE;

/** Throws `invalid_argument`. `action` completes "Cannot …". */
export function requireFinishedWork(returned: unknown, action: string): void {
  if (isPlainData(returned)) return;
  const found = findWork(returned);
  if (found === null) return;
  const reason = `${printable(`the returned value${found.path}`)} is ${found.kind}, whose work ` +
    `may not have run. ${ADVICE[found.kind]}`;
  throw new TrilogError("invalid_argument", `Cannot ${action}: ${reason}`);
}

/**
 * The response of an SDK refers to its client, its socket and its callbacks, and none of them is work
 * of the handler. So the search enters no instance of a class within another, and a function counts
 * only if the value has no such instance at all.
 */
function findWork(returned: unknown): { path: string; kind: Kind } | null {
  const parts: Part[] = [{ value: returned, path: "", isInInstance: false }];
  const seen = new Set<object>();
  let functionPath: string | null = null;
  let hasInstance = false;
  for (const { value, path, isInInstance } of parts) {
    if (typeof value === "function") functionPath ??= path;
    if (typeof value !== "object" || value === null || seen.has(value)) continue;
    seen.add(value);
    const kind = kindOf(value);
    if (kind !== null) return { path, kind };
    if (hasToJson(value) || ArrayBuffer.isView(value)) continue;
    const isInstance = isClassInstance(value) && !isCollection(value);
    hasInstance ||= isInstance;
    if (isInstance && isInInstance) continue;
    for (const [step, part] of partsOf(value)) {
      if (Object(part) !== part) continue;
      parts.push({ value: part, path: path + step, isInInstance: isInInstance || isInstance });
    }
  }
  return functionPath === null || hasInstance ? null : { path: functionPath, kind: "a function" };
}

/** The queries of some database libraries are thenables, which run only when they are awaited. */
function kindOf(value: object): Kind | null {
  const hasMethod = (name: PropertyKey) => typeof Reflect.get(value, name) === "function";
  if (hasMethod("then")) return "a promise";
  const isIterator = hasMethod("next") &&
    (hasMethod(Symbol.iterator) || hasMethod(Symbol.asyncIterator));
  return isIterator ? "a generator or an iterator" : null;
}

function isCollection(value: object): value is Map<unknown, unknown> | Set<unknown> {
  return value instanceof Map || value instanceof Set;
}

/** No getter is called, because it may throw or have an effect. */
function partsOf(value: object): Iterable<[string, unknown]> {
  const item = (part: unknown, at: number): [string, unknown] => [`[${at}]`, part];
  if (Array.isArray(value)) return value.values().map(item);
  if (isCollection(value)) return value.values().take(MAX_COLLECTION_ITEMS).map(item);
  return Object.keys(value).map((key) => [
    `.${key}`,
    Object.getOwnPropertyDescriptor(value, key)?.value,
  ]);
}
