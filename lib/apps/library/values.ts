/**
 * PURE. This module turns a user's values into JSON text, and refuses those that JSON would change.
 * The text is made at once, so a later mutation of the value is harmless.
 */

export const MAX_DEPTH = 200;

/** The limit for the text of a command or a result. */
const MAX_VALUE_BYTES = 1024 * 1024;

/**
 * Throws a `TypeError`, or a `RangeError` above the limit, whose message begins with `name`. `undefined`
 * becomes the empty text.
 */
export function toText(value: unknown, name: string, maxBytes: number = MAX_VALUE_BYTES): string {
  if (value === undefined) return "";
  const problem = problemOf(value, 0);
  if (problem !== null) {
    throw new TypeError(
      `${name}${problem.text}. Use plain objects, arrays, strings, numbers, booleans and null`,
    );
  }
  const text = JSON.stringify(value);
  requireSize(text, name, maxBytes);
  return text;
}

/** Like `toText`, with more advice. The refusal of a result is replicated, so its text cannot change. */
export function commandToText(command: unknown): string {
  try {
    return toText(command, "command");
  } catch (thrown) {
    if (!(thrown instanceof TypeError) || !problemOf(command, 0)?.isBytes) throw thrown;
    throw new TypeError(`${thrown.message}. Bytes can be encoded as a string in base64`);
  }
}

/** Throws a `RangeError` whose message begins with `name`. */
export function requireSize(text: string, name: string, maxBytes: number): void {
  // One unit of UTF-16 takes at most three bytes of UTF-8.
  if (3 * text.length <= maxBytes) return;
  const { length } = new TextEncoder().encode(text);
  if (length <= maxBytes) return;
  throw new RangeError(
    `${name} has ${length} bytes as JSON, and the limit is ${maxBytes}. Split it`,
  );
}

export function fromText(text: string): unknown {
  return text === "" ? undefined : JSON.parse(text);
}

export function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as PromiseLike<unknown> | null)?.then === "function";
}

export function isClassInstance(value: object): boolean {
  // The prototype is not compared with `Object.prototype`, which differs between realms.
  const parent = Object.getPrototypeOf(value);
  return parent !== null && Object.getPrototypeOf(parent) !== null;
}

export const TOO_DEEP = ` contains itself, or has more than ${MAX_DEPTH} levels`;

interface Problem {
  /** The path to the value, followed by what it is. */
  readonly text: string;
  readonly isBytes?: boolean;
}

const NESTED_TOO_DEEPLY: Problem = { text: TOO_DEEP };

/** Returns the first value that JSON would change. */
function problemOf(value: unknown, depth: number): Problem | null {
  if (value === null || typeof value === "string" || typeof value === "boolean") return null;
  if (typeof value === "number") return Number.isFinite(value) ? null : { text: ` is ${value}` };
  if (typeof value !== "object") {
    return { text: value === undefined ? " is undefined" : ` is a ${typeof value}` };
  }
  if (depth > MAX_DEPTH) return NESTED_TOO_DEEPLY;
  if (Array.isArray(value)) {
    for (let at = 0; at < value.length; at += 1) {
      const problem = problemOf(value[at], depth + 1);
      if (problem !== null) return within(`[${at}]`, problem);
    }
    return null;
  }
  if (isClassInstance(value)) {
    const isBytes = ArrayBuffer.isView(value) || value instanceof ArrayBuffer;
    return { text: ` is an instance of ${value.constructor?.name}`, isBytes };
  }
  for (const key in value) {
    const field = (value as Record<string, unknown>)[key];
    const problem = field === undefined ? null : problemOf(field, depth + 1);
    if (problem !== null) return within(`.${key}`, problem);
  }
  return null;
}

function within(step: string, problem: Problem): Problem {
  return problem === NESTED_TOO_DEEPLY ? problem : { ...problem, text: step + problem.text };
}
