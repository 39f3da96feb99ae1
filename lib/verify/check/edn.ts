/**
 * PURE. This module parses EDN, Clojure's data notation, in which Jepsen records the operations of
 * its clients. Tags, comments and forms discarded by `#_` are skipped. Vectors, lists and sets
 * become lists. Keywords, symbols and characters become strings. A keyword keeps its colon, so that
 * `:ok` differs from the string "ok", unless it is the key of a map.
 */

import { TrilogError } from "../../base/errors.ts";
import { exactNumber } from "../../base/encoding/json.ts";
import type { Value } from "../../apps/history/values.ts";

/** The maximum nesting depth. */
const MAX_DEPTH = 32;

const SPACE = /(?:[\s,]+|;[^\n]*)*/y;
const STRING = /"(?:[^"\\]|\\[\s\S])*"/y;
const WORD = /[^\s,;"()[\]{}]+/y;
/** A character, such as `\\a`, `\\newline` or `\\(`. */
const CHARACTER = /\\(?:\w+|[^])/y;
const NUMBER = /^\+?(-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?)[NM]?$/;

const CLOSING: Readonly<Record<string, string>> = { "[": "]", "(": ")", "{": "}" };
const ESCAPES: Readonly<Record<string, string>> = { n: "\n", t: "\t", r: "\r" };

/** A value in a text. It is parsed when `read` is called, which may throw `malformed`. */
export interface EdnItem {
  /** The line on which the value begins, counted from 1. */
  readonly line: number;
  readonly read: () => Value;
}

/**
 * Yields the top-level values of a text. If a vector or list encloses them, it yields its elements.
 */
export function* ednItems(text: string): Generator<EdnItem, void, void> {
  const reader = new EdnReader(text);
  let line = 1;
  let scannedTo = 0;
  let closing: string | undefined;
  for (;;) {
    const next = reader.peek();
    for (; scannedTo < reader.at; scannedTo += 1) if (text[scannedTo] === "\n") line += 1;
    const isOuter = closing === undefined && (next === "[" || next === "(");
    if (isOuter || (next !== undefined && next === closing)) {
      closing = isOuter ? CLOSING[next!] : undefined;
      reader.at += 1;
    } else if (next !== undefined || closing !== undefined) {
      yield { line, read: () => reader.value(0) };
    } else return;
  }
}

/**
 * Parses the value at the beginning of `text`, and also returns the rest, because log lines end in
 * free text.
 */
export function parseEdnPrefix(
  text: string,
): { readonly value: Value; readonly remainder: string } {
  const reader = new EdnReader(text);
  const value = reader.value(0);
  return { value, remainder: text.slice(reader.at).trim() };
}

class EdnReader {
  at = 0;

  constructor(private readonly text: string) {}

  /** Returns the next significant character, or undefined at the end of the text. */
  peek(depth = 0): string | undefined {
    this.match(SPACE);
    while (this.text.startsWith("#_", this.at)) {
      this.at += 2;
      this.value(depth + 1);
      this.match(SPACE);
    }
    return this.text[this.at];
  }

  value(depth: number): Value {
    if (depth > MAX_DEPTH) {
      throw this.malformed(`values are nested more than ${MAX_DEPTH} levels deep`);
    }
    const first = this.peek(depth);
    if (first === undefined) throw this.malformed("a value is missing");
    if (first === "#") return this.tagged(depth);
    if (first === '"') return this.string();
    if (first === "[" || first === "(") return this.items(CLOSING[first], depth);
    if (first === "{") return this.map(depth);
    return this.word();
  }

  private tagged(depth: number): Value {
    if (this.text.startsWith("#{", this.at)) {
      this.at += 1;
      return this.items("}", depth);
    }
    const word = this.match(WORD)!;
    // In forms such as ##NaN and #'var, the whole token is the value.
    return /^#[#']/.test(word) ? word : this.value(depth + 1);
  }

  private string(): string {
    const quoted = this.match(STRING);
    if (quoted === null) throw this.malformed("a string is not terminated");
    return quoted.slice(1, -1).replace(/\\([\s\S])/g, (_, letter) => ESCAPES[letter] ?? letter);
  }

  private items(closing: string, depth: number): Value[] {
    this.at += 1;
    const items: Value[] = [];
    while (!this.closes(closing)) items.push(this.value(depth + 1));
    return items;
  }

  private map(depth: number): Value {
    const items = this.items("}", depth);
    if (items.length % 2 !== 0) throw this.malformed("a map has a key without a value");
    const entries: [string, Value][] = [];
    for (let at = 0; at < items.length; at += 2) {
      entries.push([String(items[at]).replace(/^:/, ""), items[at + 1]]);
    }
    return Object.fromEntries(entries);
  }

  private closes(closing: string): boolean {
    const next = this.peek();
    if (next === undefined) throw this.malformed(`${closing} is missing`);
    if (next === closing) this.at += 1;
    return next === closing;
  }

  private word(): Value {
    const word = this.match(CHARACTER) ?? this.match(WORD);
    if (word === null) throw this.malformed(`${this.text[this.at]} is unexpected`);
    if (word === "nil") return null;
    if (word === "true" || word === "false") return word === "true";
    const digits = NUMBER.exec(word)?.[1];
    return digits === undefined ? word : exactNumber(digits);
  }

  private match(pattern: RegExp): string | null {
    pattern.lastIndex = this.at;
    const found = pattern.exec(this.text)?.[0] ?? null;
    if (found !== null) this.at += found.length;
    return found;
  }

  private malformed(state: string): TrilogError {
    const column = this.at - this.text.lastIndexOf("\n", this.at - 1);
    return new TrilogError("malformed", `Cannot read EDN: ${state} at column ${column}`);
  }
}
