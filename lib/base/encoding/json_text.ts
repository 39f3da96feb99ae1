/**
 * PURE. This module passes JSON on as text. Parsing a user's value and serializing it again would
 * round its numbers, and would move the keys that look like integers to the front of their object.
 *
 * Every function here requires a text that `JSON.parse` accepts.
 */

const WHITESPACE = " \t\n\r";
const PUNCTUATION = "{}[],:";
const LITERAL = /[^\s,\]}]+/y;

/** Valid JSON that is stored or written as it is. */
export class JsonText {
  constructor(readonly text: string) {}

  /** Another copy of the library does not know this class, and serializes this value instead. */
  toJSON(): unknown {
    return JSON.parse(this.text);
  }
}

/** Returns a text on one line, for {@link serializeJson}. Throws a `SyntaxError` if it is not JSON. */
export function jsonTextOf(text: string): JsonText {
  JSON.parse(text);
  return new JsonText(rewriteTokens(text, (token) => token));
}

/** Like {@link jsonTextOf}, for a value that may be absent. */
export function optionalJsonText(text: string | null): JsonText | null {
  return text === null ? null : jsonTextOf(text);
}

/** Like `JSON.stringify` for plain data, but inserts each {@link JsonText} unchanged. */
export function serializeJson(value: unknown): string {
  if (value instanceof JsonText) return value.text;
  if (!containsText(value)) return JSON.stringify(value);
  if (Array.isArray(value)) {
    return `[${value.map((item) => serializeJson(item ?? null)).join(",")}]`;
  }
  const fields = Object.entries(value as object).filter(([, field]) => field !== undefined)
    .map(([name, field]) => `${JSON.stringify(name)}:${serializeJson(field)}`);
  return `{${fields.join(",")}}`;
}

function containsText(value: unknown): boolean {
  if (typeof value !== "object" || value === null) return false;
  return value instanceof JsonText || Object.values(value).some(containsText);
}

/** Calls `visit` with each string, literal and punctuation mark, and with its position. */
export function forEachToken(text: string, visit: (token: string, at: number) => void): void {
  for (let at = 0; at < text.length;) {
    if (WHITESPACE.includes(text[at])) {
      at += 1;
      continue;
    }
    const end = endOfToken(text, at);
    visit(text.slice(at, end), at);
    at = end;
  }
}

function endOfToken(text: string, start: number): number {
  if (PUNCTUATION.includes(text[start])) return start + 1;
  if (text[start] !== '"') {
    LITERAL.lastIndex = start;
    return LITERAL.test(text) ? LITERAL.lastIndex : text.length;
  }
  // A regular expression would overflow its stack on a string of several megabytes.
  for (let at = text.indexOf('"', start + 1); at >= 0; at = text.indexOf('"', at + 1)) {
    let backslashes = 0;
    while (text[at - backslashes - 1] === "\\") backslashes += 1;
    if (backslashes % 2 === 0) return at + 1;
  }
  return text.length;
}

/** Replaces each token, and removes the whitespace between them. */
function rewriteTokens(text: string, rewrite: (token: string) => string): string {
  let rewritten = "";
  forEachToken(text, (token) => rewritten += rewrite(token));
  return rewritten;
}

function isNumberToken(token: string): boolean {
  return token[0] === "-" || (token[0] >= "0" && token[0] <= "9");
}

/**
 * Removes whitespace and needless escapes, so that a value's size does not depend on its sender's
 * serializer. `numberText` may change the spelling of numbers.
 */
export function compactJson(text: string, numberText = (token: string): string => token): string {
  return rewriteTokens(text, (token) => {
    if (isNumberToken(token)) return numberText(token);
    return token.includes("\\") ? JSON.stringify(JSON.parse(token)) : token;
  });
}

/** Lays a text out as `JSON.stringify` does with an indentation of two spaces. */
export function indentedJson(text: string): string {
  let [depth, previous] = [0, ""];
  return rewriteTokens(text, (token) => {
    const [isFirst, isEnd] = [previous === "{" || previous === "[", token === "}" || token === "]"];
    depth += Number(isFirst) - Number(isEnd);
    const beginsLine = isFirst !== isEnd || previous === ",";
    previous = token;
    return (beginsLine ? `\n${"  ".repeat(depth)}` : "") + (token === ":" ? ": " : token);
  });
}

/** Returns the text of each field of an object by its name, or of each item of an array by its index. */
export function partsOfJson(text: string): Map<string | number, string> {
  const parts = new Map<string | number, string>();
  let [depth, start] = [0, 0];
  let name: string | null = null;
  forEachToken(text, (token, at) => {
    const isEnd = token === "}" || token === "]";
    if (depth === 1 && (isEnd || token === "," || token === ":")) {
      const part = text.slice(start, at).trim();
      if (token === ":") name = JSON.parse(part);
      else if (part !== "") parts.set(name ?? parts.size, part);
      start = at + 1;
    }
    if (isEnd) depth -= 1;
    else if ((token === "{" || token === "[") && depth++ === 0) start = at + 1;
  });
  return parts;
}

/** The text from which a value was parsed. A part is searched for only when its text is needed. */
export class JsonSource {
  private parts: Map<string | number, string> | null = null;

  constructor(readonly text: () => string) {}

  /** Returns the source of a field or an item, which must exist. */
  part(key: string | number): JsonSource {
    return new JsonSource(() => (this.parts ??= partsOfJson(this.text())).get(key)!);
  }
}
