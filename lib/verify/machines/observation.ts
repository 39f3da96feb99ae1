/** PURE. This module compares what can be seen of two machines. */

/** The texts of a machine's result, state and so on, by the words that a message uses for them. */
export type Observation = Readonly<Record<string, string>>;

/** Returns JSON in which the order of keys, and of the members of maps and sets, does not matter. */
export function canonicalText(value: unknown): string {
  if (typeof value === "bigint") return `${value}n`;
  if (typeof value === "number") return `${value}`;
  if (ArrayBuffer.isView(value)) {
    return `bytes(${new Uint8Array(value.buffer, value.byteOffset, value.byteLength).join()})`;
  }
  if (typeof value !== "object" || value === null || "toJSON" in value) {
    return `${JSON.stringify(value)}`;
  }
  if (Array.isArray(value)) return `[${value.map(canonicalText).join()}]`;
  if (Symbol.iterator in value) return unorderedText(value as Iterable<unknown>);
  const fields = Object.entries(value).filter(([, field]) => field !== undefined)
    .map(([key, field]) => `${JSON.stringify(key)}:${canonicalText(field)}`);
  return `{${fields.sort().join()}}`;
}

export function unorderedText(items: Iterable<unknown>): string {
  return `[${Array.from(items, canonicalText).sort().join()}]`;
}

const CONTEXT_LENGTH = 60;

/** Describes the first difference among the parts that both have, or returns null. */
export function differenceOf(
  expected: Observation,
  actual: Observation,
  actualName: string,
): string | null {
  for (const [part, left] of Object.entries(expected)) {
    const right = actual[part] ?? left;
    if (left === right) continue;
    let at = 0;
    while (left[at] === right[at]) at += 1;
    const [from, to] = [Math.max(0, at - CONTEXT_LENGTH), at + CONTEXT_LENGTH];
    const excerpt = (text: string) =>
      `${from > 0 ? "..." : ""}${text.slice(from, to) || "undefined"}${
        to < text.length ? "..." : ""
      }`;
    return `The ${part} is ${excerpt(left)}, but in ${actualName} it is ${excerpt(right)}`;
  }
  return null;
}
