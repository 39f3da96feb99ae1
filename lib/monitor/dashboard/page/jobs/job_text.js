// PURE. This module prepares users' text for display, and parses what users type into the forms.

/** Matches the address of a job, `TOPIC/PARTITION/OFFSET`. */
export const ADDRESS = /^[\w.-]+\/\d+\/\d+$/;

/** Matches the characters that are invisible or change the direction of the text around them. */
const CONTROLS =
  // deno-lint-ignore no-control-regex
  /[\u0000-\u0008\u000b-\u001f\u007f-\u009f\u061c\u200e\u200f\u202a-\u202e\u2066-\u2069\ufeff]/g;

/** Escapes control characters, so that they can neither hide nor reorder any text. */
export function printable(text) {
  return text.replaceAll("\r\n", "\n")
    .replace(CONTROLS, (control) => `\\u{${control.codePointAt(0).toString(16)}}`);
}

/** Larger or deeper JSON is shown as it is, because indenting it would stall the page. */
const MAX_JSON_CHARACTERS = 100_000;
const MAX_JSON_DEPTH = 32;
const JSON_TOKEN = /"(?:[^"\\]|\\.)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s"{}[\],:]+/g;

/**
 * Returns indented JSON as pairs of a kind (`key`, `string`, `literal` or `plain`) and a text, or
 * null if the text is not JSON. The tokens are taken unchanged from the text, because parsing and
 * printing the value would round large numbers and drop repeated keys.
 */
export function jsonTokens(text) {
  if (text.length > MAX_JSON_CHARACTERS || jsonError(text) !== null) return null;
  const tokens = text.match(JSON_TOKEN);
  const parts = [];
  let depth = 0;
  const newLine = () => `\n${"  ".repeat(depth)}`;
  for (const [at, token] of tokens.entries()) {
    if (token === "{" || token === "[") {
      depth += 1;
      if (depth > MAX_JSON_DEPTH) return null;
      parts.push(["plain", token + newLine()]);
    } else if (token === "}" || token === "]") {
      depth -= 1;
      parts.push(["plain", newLine() + token]);
    } else if (token === ",") parts.push(["plain", token + newLine()]);
    else if (token === ":") parts.push(["plain", ": "]);
    else if (token.startsWith('"')) parts.push([tokens[at + 1] === ":" ? "key" : "string", token]);
    else parts.push([/^[{[]/.test(token) ? "plain" : "literal", token]);
  }
  return parts;
}

/** Returns why a text is not JSON, or null if it is. */
export function jsonError(text) {
  try {
    JSON.parse(text);
    return null;
  } catch (error) {
    return error.message;
  }
}

const STRING_OR_KEY = /"([^"\\]*(?:\\.[^"\\]*)*)"(\s*:)?/g;

/**
 * Parses JSON into a value that `JSON.stringify` writes with its keys in their order, and with the
 * digits of its numbers if the browser has `JSON.rawJSON`.
 */
export function parseExactly(text) {
  if (!/"\d+"\s*:/.test(text)) return JSON.parse(text, keepDigits);
  // An object lists the keys that look like integers first, so every key gets a prefix.
  const prefixed = text.replace(STRING_OR_KEY, (all, key, colon) => colon ? `"_${key}":` : all);
  return JSON.parse(prefixed, (name, value, context) => {
    const isObject = typeof value === "object" && value !== null && !Array.isArray(value);
    if (!isObject) return keepDigits(name, value, context);
    return orderedObject(Object.entries(value).map(([key, field]) => [key.slice(1), field]));
  });
}

function keepDigits(_, value, { source } = {}) {
  const isInexact = typeof value === "number" && source !== undefined && source !== String(value);
  return isInexact ? JSON.rawJSON(source) : value;
}

function orderedObject(entries) {
  const keys = entries.map(([key]) => key);
  const object = Object.fromEntries(entries);
  return keys.some((key) => /^\d+$/.test(key))
    ? new Proxy(object, { ownKeys: () => keys })
    : object;
}

/** Returns a string as it is, and any other value as JSON. */
export const textOf = (value) => typeof value === "string" ? value : JSON.stringify(value);

function percentageOf(value) {
  const number = JSON.isRawJSON?.(value) ? Number(value.rawJSON) : value;
  return typeof number === "number" && number >= 0 && number <= 100 ? number : null;
}

/**
 * Divides the progress of a job into the `percent` for a bar and the remaining `text`. Either is
 * null if there is none.
 */
export function progressParts(progress) {
  if (percentageOf(progress) !== null) return { percent: percentageOf(progress), text: null };
  const percent = percentageOf(progress.percent);
  if (percent === null) return { percent, text: textOf(progress) };
  const rest = Object.entries(progress).filter(([key]) => key !== "percent");
  return { percent, text: rest.length === 0 ? null : textOf(orderedObject(rest)) };
}

/** Formats a measured duration with about three digits, such as `153 ms` or `2 min 5 s`. */
export function formatElapsed(seconds) {
  const [milliseconds, whole] = [Math.round(seconds * 1_000), Math.round(seconds)];
  if (milliseconds < 1_000) return `${milliseconds} ms`;
  if (whole < 60) return `${Number(seconds.toPrecision(3))} s`;
  if (whole < 3_600) return `${Math.floor(whole / 60)} min ${whole % 60} s`;
  const minutes = Math.round(seconds / 60);
  return `${Math.floor(minutes / 60)} h ${minutes % 60} min`;
}

const UNIT_SECONDS = { d: 86_400, h: 3_600, m: 60, s: 1 };

/** Parses a duration such as `90s`, `5m`, `2h` or `7d` into seconds. Throws if it is invalid. */
export function parseSeconds(text, name) {
  const [, number, unit] = /^(\d+(?:\.\d+)?) *([dhms]?)$/.exec(text.trim()) ?? [];
  if (number !== undefined) return Math.round(number * UNIT_SECONDS[unit || "s"] * 1_000) / 1_000;
  throw new Error(`Cannot read the ${name}: write a duration such as 30s, 5m, 2h or 7d`);
}

/** Formats seconds exactly, in the form that `parseSeconds` reads. */
export function formatSeconds(seconds) {
  const [unit, size] = Object.entries(UNIT_SECONDS)
    .find(([, size]) => seconds >= size && seconds % size === 0) ?? ["s", 1];
  return `${seconds / size}${unit}`;
}

/** Parses lines of the form `name: value` into an object. Throws if a line has no name. */
export function parseHeaders(text) {
  return Object.fromEntries(
    text.split(/\r?\n/).filter((line) => line.trim() !== "").map((line) => {
      const [, name, value] = /^\s*([^:\s][^:]*?)\s*:\s*(.*)$/.exec(line) ?? [];
      if (name !== undefined) return [name, value];
      throw new Error("Cannot read the headers: write each on its own line, as name: value");
    }),
  );
}
