/**
 * PURE. The wording of a refusal is a template, in which `{name}` stands for a field, and
 * `{name|format}` for a field in one of the formats below.
 */

import type { ErrorCode } from "../errors.ts";
import { joined, phrase, type Sentence, type Text } from "../text/sentence.ts";
import { argumentWord } from "../text/shell_words.ts";
import { groupedNumber } from "../text/units.ts";

export interface RefusalWording {
  readonly code: ErrorCode;
  /** Overrides the default of the code. */
  readonly retryable?: boolean;
  readonly text: string;
}

export type RefusalTable = Readonly<Record<string, RefusalWording>>;

/** The names of the fields that a template uses. */
export type FieldNames<Template extends string> = Template extends
  `${string}{${infer Placeholder}}${infer Rest}`
  ? (Placeholder extends `${infer Name}|${string}` ? Name : Placeholder) | FieldNames<Rest>
  : never;

const FORMATS: Readonly<Record<string, (value: string) => Text>> = {
  topic: (name) => phrase("topic", `topic ${name}`, { name }),
  group: (name) => phrase("group", `group ${name}`, { name }),
  grouped: (number) => groupedNumber(Number(number)),
  s: (count) => count === "1" ? "" : "s",
  argumentWord: (text) => argumentWord(text),
};

/** Fills in a template. A field that is missing shows as `?`. */
export function filledIn(template: string, fields: Readonly<Record<string, Text>>): Sentence {
  const parts = template.split(/\{([\w|]+)\}/).map((part, index) => {
    if (index % 2 === 0) return part;
    const [name, format] = part.split("|");
    const value = fields[name] ?? "?";
    return format === undefined ? value : FORMATS[format](String(value));
  });
  return joined(parts, "");
}
