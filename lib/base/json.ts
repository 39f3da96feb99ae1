/**
 * PURE. JSON with exact whole numbers. `JSON.parse` rounds those from 2^53 on, so that two ids of 19
 * digits may become one; here they are read as `bigint`.
 */

/** Only texts with one of these can hold a number that a double does not. */
const MAY_BE_LARGE = /\d{16}|\d[eE]/;
const NUMBER = /^(-?)(\d+)(?:\.(\d+))?(?:[eE]([+-]?\d+))?$/;

/** The value that `text` holds; throws a `SyntaxError` where it is not JSON. */
export function parseJson(text: string): unknown {
  if (!MAY_BE_LARGE.test(text)) return JSON.parse(text);
  const revive = (_: string, value: unknown, { source }: { readonly source?: string }) =>
    typeof value === "number" && source !== undefined ? exactNumber(source) : value;
  return JSON.parse(text, revive as (name: string, value: unknown) => unknown);
}

/** What people and other languages write and JSON lacks; each is looked for outside of texts. */
const SLIPS: readonly (readonly [RegExp, string])[] = [
  [/^\s*```/, "it has a fence of Markdown"],
  [/(^|\s)(#|\/\/|\/\*)/, "it has a comment"],
  [/['\u2018\u2019\u201c\u201d\u201e]/, 'texts need straight double quotes (")'],
  [/,\s*[}\]]|[}\]]\s*,\s*$/, "it has a comma too many"],
  [
    /\b(NaN|Infinity|None|True|False|undefined)\b/,
    "values are numbers, texts, true, false or null",
  ],
  [/\}\s*\{/, "it has several objects, with no newline (LF) between them"],
  [/[{,]\s*[A-Za-z_]\w*\s*:/, "names need double quotes"],
  [/^\s*[\w.-]+=/, "it is a form, such as name=value"],
  [/\u00a0/, "it has a no-break space"],
  [/^\s*[[{]\s*$/, "a value is spread over lines; jq -c puts each on one"],
];
/** A slip further on is not named. */
const MOST_SEARCHED = 4_096;

/** `not JSON` for a text that {@link parseJson} refuses, with the cause where that is a usual one. */
export function notJson(text: string): string {
  const outside = text.slice(0, MOST_SEARCHED).replaceAll(/"(?:[^"\\]|\\.)*"?/g, '""');
  const slip = SLIPS.find(([pattern]) => pattern.test(outside));
  return slip === undefined ? "not JSON" : `not JSON: ${slip[1]}`;
}

/** JSON of a value that may hold a `bigint`. */
export function jsonText(value: unknown): string {
  const { rawJSON } = JSON as unknown as { rawJSON(text: string): unknown };
  return JSON.stringify(value, (_, part) => typeof part === "bigint" ? rawJSON(`${part}`) : part);
}

/**
 * The number that digits mean, such as `-12.5e3`: a `bigint` where it is whole and beyond 2^53 - 1.
 * Throws a `SyntaxError` where it is larger than any double.
 */
export function exactNumber(source: string): number | bigint {
  const value = Number(source);
  if (Number.isSafeInteger(value) || !Number.isInteger(value)) {
    if (Number.isFinite(value)) return value;
    throw new SyntaxError(`${source.slice(0, 60)} is too large a number`);
  }
  const [, sign, whole, fraction = "", exponent = "0"] = NUMBER.exec(source) ?? [];
  const digits = `${whole}${fraction}`;
  const places = Number(exponent) - fraction.length;
  if (places >= 0) return BigInt(`${sign}${digits}${"0".repeat(places)}`);
  const cut = digits.length + places;
  return /[1-9]/.test(digits.slice(cut)) ? value : BigInt(`${sign}${digits.slice(0, cut)}`);
}
