/**
 * PURE. This module reads and writes JSON with exact integers. `JSON.parse` rounds integers from
 * 2^53 upwards, so two different 19-digit ids could become equal. Here they are read as `bigint`.
 */

/** Only text that matches this pattern can contain an integer that a double cannot represent. */
const MAY_BE_LARGE = /\d{16}|\d[eE]/;
const NUMBER = /^(-?)(\d+)(?:\.(\d+))?(?:[eE]([+-]?\d+))?$/;

/** The text is JSON, but has a number that is larger than any double. */
export class NumberTooLargeError extends SyntaxError {}

/** Parses `text`. Throws a `SyntaxError` if it is not JSON. */
export function parseJson(text: string, numberOf = exactNumber): unknown {
  if (!MAY_BE_LARGE.test(text)) return JSON.parse(text);
  const revive = (_: string, value: unknown, { source }: { readonly source?: string }) =>
    typeof value === "number" && source !== undefined ? numberOf(source) : value;
  return JSON.parse(text, revive as (name: string, value: unknown) => unknown);
}

const [QUOTE, BACKSLASH, COMMA] = [0x22, 0x5c, 0x2c];
const [OPEN_ARRAY, CLOSE_ARRAY, OPEN_OBJECT, CLOSE_OBJECT] = [0x5b, 0x5d, 0x7b, 0x7d];

/**
 * Returns whether a JSON text has too many values or is nested too deeply. It counts the commas and
 * brackets outside strings, because parsing many values costs far more time and memory than that.
 */
export function exceedsJsonLimits(
  json: Uint8Array,
  maxValues: number,
  maxDepth = Infinity,
): boolean {
  let inString = false;
  let values = 0;
  let depth = 0;
  for (let at = 0; at < json.length; at += 1) {
    const byte = json[at];
    if (byte === QUOTE) inString = !inString;
    else if (inString) at += byte === BACKSLASH ? 1 : 0;
    else if (byte === CLOSE_ARRAY || byte === CLOSE_OBJECT) depth -= 1;
    else if (byte === COMMA || byte === OPEN_ARRAY || byte === OPEN_OBJECT) {
      values += 1;
      depth += byte === COMMA ? 0 : 1;
      if (values > maxValues || depth > maxDepth) return true;
    }
  }
  return false;
}

/**
 * Common mistakes in JSON input, with their explanations. The patterns are matched outside of
 * strings.
 */
const COMMON_MISTAKES: readonly (readonly [RegExp, string])[] = [
  [/^\s*```/, "it contains a Markdown code fence"],
  [/(^|\s)(#|\/\/|\/\*)/, "it has a comment"],
  [/['\u2018\u2019\u201c\u201d\u201e]/, 'strings need straight double quotes (")'],
  [/,\s*[}\]]|[}\]]\s*,\s*$/, "it has a trailing comma"],
  [
    /\b(NaN|Infinity|None|True|False|undefined)\b/,
    "values must be numbers, strings, true, false or null",
  ],
  [/\}\s*\{/, "it has several objects, with no newline (LF) between them"],
  [/[{,]\s*[A-Za-z_]\w*\s*:/, "names need double quotes"],
  [/^\s*[\w.-]+=/, "it is a form, such as name=value"],
  [/\u00a0/, "it has a no-break space"],
  [/^\s*[[{]\s*$/, "a value is spread over lines; jq -c puts each on one"],
];
/** Only this many characters are searched for a mistake. */
const MAX_SEARCHED_CHARACTERS = 4_096;

/**
 * Returns `not JSON` for text that {@link parseJson} refuses, followed by the cause if it is a
 * common mistake.
 */
export function describeInvalidJson(text: string): string {
  const outside = text.slice(0, MAX_SEARCHED_CHARACTERS).replaceAll(/"(?:[^"\\]|\\.)*"?/g, '""');
  const mistake = COMMON_MISTAKES.find(([pattern]) => pattern.test(outside));
  return mistake === undefined ? "not JSON" : `not JSON: ${mistake[1]}`;
}

/** Serializes a value that may contain a `bigint`. */
export function jsonText(value: unknown): string {
  const { rawJSON } = JSON as unknown as { rawJSON(text: string): unknown };
  return JSON.stringify(value, (_, part) => typeof part === "bigint" ? rawJSON(`${part}`) : part);
}

/**
 * Like {@link exactNumber}, but a literal with a fraction or an exponent stays a double if that loses
 * no digit. Python and other languages read `1e300` and its 301 digits as different values.
 */
export function doubleOrInteger(source: string): number | bigint {
  const exact = exactNumber(source);
  if (typeof exact === "number" || !/[.eE]/.test(source)) return exact;
  const double = Number(source);
  return exactNumber(double.toExponential()) === exact ? double : exact;
}

/** Writes a numeric literal such as `1.0` or `1e18` as an integer, and leaves a fraction as it is. */
export function withoutWholeFraction(source: string): string {
  const value = Number(source);
  if (!Number.isInteger(value)) return source;
  const [, sign, whole, fraction = "", exponent = "0"] = NUMBER.exec(source)!;
  const digits = `${whole}${fraction}`;
  const point = Math.max(0, whole.length + Number(exponent));
  if (/[1-9]/.test(digits.slice(point))) return source;
  return value === 0 ? "0" : sign + digits.slice(0, point).padEnd(point, "0").replace(/^0+/, "");
}

/**
 * Converts a numeric literal such as `-12.5e3`. The result is a `bigint` if it is an integer beyond
 * 2^53 - 1. Throws a `SyntaxError` if it is larger than any double.
 */
export function exactNumber(source: string): number | bigint {
  const value = Number(source);
  if (Number.isSafeInteger(value) || !Number.isInteger(value)) {
    if (Number.isFinite(value)) return value;
    throw new NumberTooLargeError(`${source.slice(0, 60)} is too large a number`);
  }
  const [, sign, whole, fraction = "", exponent = "0"] = NUMBER.exec(source) ?? [];
  const digits = `${whole}${fraction}`;
  const decimalShift = Number(exponent) - fraction.length;
  if (decimalShift >= 0) return BigInt(`${sign}${digits}${"0".repeat(decimalShift)}`);
  const cut = digits.length + decimalShift;
  return /[1-9]/.test(digits.slice(cut)) ? value : BigInt(`${sign}${digits.slice(0, cut)}`);
}
