/**
 * PURE. This module rules out whole batches by their bytes. Decoding a record takes about ten times
 * as long as looking at its bytes, and most batches have no match.
 */

import { Buffer } from "node:buffer";
import { utf8 } from "../../base/encoding/bytes.ts";
import { pack } from "../../base/encoding/msgpack.ts";
import { GAP_HEADER, type InputState } from "../../protocol/jobs/job_history.ts";
import type { SearchFilter } from "../../protocol/topics/search.ts";
import {
  foldedText,
  JSON_PUNCTUATION,
  withoutSpacing,
} from "../../protocol/topics/search_matching.ts";

/**
 * A part of a text without backslashes and combining marks. A backslash may or may not be escaped, and
 * marks may be stored in another order.
 */
const SIMPLE_RUN = /(?:[^\\\p{M}](?!\p{M}))+/gu;
/** The characters that no JSON encoder escapes. */
const NEVER_ESCAPED = /[\w ,.:@-]/;
/** Any white space, which is escaped if the JSON is itself in a string. */
const SPACING = String.raw`(?:[ \t\r\n]|\\[trn]|\\u000[9aAdD])*`;
const SHORT_ESCAPES: Readonly<Record<string, string>> = {
  '"': '"',
  "/": "/",
  "\b": "b",
  "\f": "f",
  "\n": "n",
  "\r": "r",
  "\t": "t",
};
/** The letters that fold to another one without being its upper case. */
const OTHER_FORMS: Readonly<Record<string, string>> = { "σ": "ς", "ß": "ẞ" };
/** The time to match a pattern grows with its length if the data repeats a part of it. */
const MAX_PATTERN_CHARACTERS = 24;
/** An entry that stands for a range of jobs has one of these, and names only its first offset. */
const INPUTS_OF_RANGES: readonly InputState[] = ["never_ran", "missing"];
/** An entry that lacks some of its job's texts has one of these, for its input or for its details. */
const PARTIAL_STATES: readonly InputState[] = [...INPUTS_OF_RANGES, "omitted", "shortened"];

/** Returns a string with one character for each byte, in which the runtime searches quickly. */
function latin1(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("latin1");
}

function hex(code: number, digits: number): string {
  return code.toString(16).padStart(digits, "0");
}

function bytePattern(text: string): string {
  return Array.from(utf8(text), (byte) => `\\x${hex(byte, 2)}`).join("");
}

/** The flag `i` would make some alternatives equal, and matching could then take exponential time. */
function eitherCase(letter: string): string {
  return `[${letter.toLowerCase()}${letter.toUpperCase()}]`;
}

function anyOf(patterns: readonly string[]): string {
  return `(?:${[...new Set(patterns)].join("|")})`;
}

/** Returns a pattern for a code point in UTF-8 or as a JSON escape. */
function encodingsOf(point: string): string {
  if (/[a-zA-Z]/.test(point)) return eitherCase(point);
  if (NEVER_ESCAPED.test(point)) return bytePattern(point);
  const units = point.split("")
    .map((unit) => `\\\\u${hex(unit.charCodeAt(0), 4).replace(/[a-f]/g, eitherCase)}`);
  const short = point in SHORT_ESCAPES ? [bytePattern(`\\${SHORT_ESCAPES[point]}`)] : [];
  return anyOf([bytePattern(point), units.join(""), ...short]);
}

/** Returns a pattern for the bytes of a part of a text, in any case, composition and escaping. */
function patternOf(text: string, ignoreSpacing: boolean): RegExp | null {
  const folded = foldedText(ignoreSpacing ? withoutSpacing(text) : text);
  const runs: readonly string[] = folded.match(SIMPLE_RUN) ?? [];
  const longest = runs.reduce((best, run) => run.length > best.length ? run : best, "");
  // Identifiers of one kind share their beginning, so the end rules out more.
  const patterns = [...longest].slice(-MAX_PATTERN_CHARACTERS).map((character, at, all) => {
    const forms = [character, character.toUpperCase(), OTHER_FORMS[character] ?? character]
      .flatMap((form) => [form, form.normalize("NFD")]);
    const mayFollowSpace = ignoreSpacing && at > 0 &&
      JSON_PUNCTUATION.test(all[at - 1] + character);
    return (mayFollowSpace ? SPACING : "") +
      anyOf(forms.map((form) => Array.from(form, encodingsOf).join("")));
  });
  return longest === "" ? null : new RegExp(patterns.join(""));
}

/** The byte that precedes a text in MessagePack tells a state from the same word in an input. */
function statePattern(states: readonly InputState[]): RegExp {
  return new RegExp(anyOf(states.map((state) => latin1(pack(state)))));
}

export class BatchScreen {
  /** A batch with a match contains at least one text of each of these lists. */
  private readonly required: (readonly string[])[] = [];
  private readonly pattern: RegExp | null;
  /** The same for a batch with an entry that lacks what the filter asks for. */
  private readonly undecided: { pattern: RegExp; required: (readonly string[])[] } | null = null;

  constructor(filter: SearchFilter, private readonly isHistory: boolean) {
    const { address, idPrefix, key, state, text } = filter;
    if (isHistory && state !== null) this.required.push([state]);
    if (isHistory && address !== null) {
      // The three fields are adjacent in a summary. The first byte would begin their own list.
      const fields = pack([address.topic, address.partition, address.offset]).subarray(1);
      this.required.push([latin1(fields), ...INPUTS_OF_RANGES]);
    }
    const labels = [idPrefix === null ? null : utf8(idPrefix), key]
      .flatMap((label) => label === null ? [] : [latin1(label)]);
    if (isHistory && (labels.length > 0 || text !== null)) {
      this.undecided = {
        pattern: statePattern(text === null ? INPUTS_OF_RANGES : PARTIAL_STATES),
        required: [...this.required, ...labels.map((label) => [label, ...INPUTS_OF_RANGES])],
      };
    }
    this.required.push(...labels.map((label) => [label]));
    this.pattern = text === null ? null : patternOf(text, filter.ignoreSpacing);
  }

  /**
   * Returns false if the uncompressed records of a batch hold neither a match nor a gap.
   * `needsText` is false if one of their jobs has the text elsewhere. With `seeksUndecided`, an entry
   * that cannot be compared with the filter counts as a match.
   */
  mayMatch(records: Uint8Array, needsText: boolean, seeksUndecided = false): boolean {
    const pattern = needsText ? this.pattern : null;
    if (pattern === null && this.required.length === 0) return true;
    const { undecided } = this;
    const bytes = latin1(records);
    const hasAny = (parts: readonly string[]) => parts.some((part) => bytes.includes(part));
    return (this.required.every(hasAny) && (pattern?.test(bytes) ?? true)) ||
      (seeksUndecided && undecided !== null && undecided.pattern.test(bytes) &&
        undecided.required.every(hasAny)) ||
      (this.isHistory && bytes.includes(GAP_HEADER));
  }
}
