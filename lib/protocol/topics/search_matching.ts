/** PURE. This module defines which jobs match the filter of a search, for all places that search. */

import { displayText, equalBytes, utf8Length } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { MAX_ID_BYTES } from "../jobs/job_ids.ts";
import type { StatusState } from "../jobs/job_results.ts";
import type { FailedAttempt, JobPosition } from "../jobs/jobs.ts";
import { MAX_SEARCH_TEXT_BYTES, type SearchFilter } from "./search.ts";

const NOT_ASCII = /\P{ASCII}/u;
const JSON_ESCAPE = /\\(?:u[0-9a-fA-F]{4}|["\\/bfnrt])/g;
const ESCAPED: Readonly<Record<string, string>> = { b: "\b", f: "\f", n: "\n", r: "\r", t: "\t" };

/** Returns the form in which texts are compared, which ignores case and the composition of accents. */
export function foldedText(text: string): string {
  if (!NOT_ASCII.test(text)) return text.toLowerCase();
  // The lower case of a sigma depends on whether it ends a word, which a part of a word cannot know.
  return text.normalize("NFC").toLowerCase().replaceAll("ς", "σ");
}

export const JSON_PUNCTUATION = /[{}[\]:,]/;

/** Removes the white space around JSON's punctuation, also in strings, which a fragment cannot tell. */
export function withoutSpacing(text: string): string {
  // A pattern that looks ahead for the punctuation would take quadratic time on a run of spaces.
  return text.replace(
    /[ \t\r\n]+/g,
    (spaces: string, at: number) =>
      JSON_PUNCTUATION.test(text.charAt(at - 1) + text.charAt(at + spaces.length)) ? "" : spaces,
  );
}

function unescaped(json: string): string {
  return json.replace(
    JSON_ESCAPE,
    (escape) =>
      escape.length > 2
        ? String.fromCharCode(parseInt(escape.slice(2), 16))
        : ESCAPED[escape[1]] ?? escape[1],
  );
}

/** Throws `invalid_argument` if a filter exceeds a limit or can match nothing. */
export function requireValidFilter(filter: SearchFilter): void {
  const { idPrefix, text, sinceMs, untilMs, endedSinceMs, endedUntilMs } = filter;
  const reason = utf8Length(text ?? "") > MAX_SEARCH_TEXT_BYTES
    ? `the text may have at most ${MAX_SEARCH_TEXT_BYTES} bytes`
    : utf8Length(idPrefix ?? "") > MAX_ID_BYTES
    ? `the beginning of an id may have at most ${MAX_ID_BYTES} bytes`
    : (sinceMs ?? 0) > (untilMs ?? Infinity)
    ? "since is later than until"
    : (endedSinceMs ?? 0) > (endedUntilMs ?? Infinity)
    ? "the earliest end is later than the latest"
    : null;
  if (reason !== null) {
    throw new TrilogError("invalid_argument", `Cannot search for jobs: ${reason}`);
  }
}

/** Returns the date before which no result and no entry of a history can match. */
export function earliestFinishMs({ sinceMs, endedSinceMs }: SearchFilter): number {
  return Math.max(sinceMs ?? 0, endedSinceMs ?? 0);
}

/** Returns whether jobs that have finished in a period could match. */
export function mayMatchIn(
  filter: SearchFilter,
  { fromMs, toMs }: { readonly fromMs: number; readonly toMs: number },
): boolean {
  return toMs >= earliestFinishMs(filter) && fromMs <= (filter.untilMs ?? Infinity);
}

/** Tests the parts of a job against a filter. A test passes if the filter has no such condition. */
export class JobMatcher {
  private readonly text: string | null;
  /** The text without its spacing, or null if the spacing must match. */
  private readonly compactText: string | null;

  constructor(readonly filter: SearchFilter) {
    this.text = filter.text === null ? null : foldedText(filter.text);
    this.compactText = filter.ignoreSpacing && this.text !== null
      ? withoutSpacing(this.text)
      : null;
  }

  hasAddress({ topic, partition, offset }: JobPosition, count = 1): boolean {
    const { address } = this.filter;
    return address === null || (address.topic === topic && address.partition === partition &&
      address.offset >= offset && address.offset < offset + count);
  }

  hasId(id: string | null): boolean {
    const { idPrefix } = this.filter;
    return idPrefix === null || (id !== null && id.startsWith(idPrefix));
  }

  hasKey(key: Uint8Array | null): boolean {
    return this.filter.key === null || (key !== null && equalBytes(key, this.filter.key));
  }

  hasState(state: StatusState): boolean {
    return state === (this.filter.state ?? state);
  }

  hasTime(timeMs: number): boolean {
    const { sinceMs, untilMs } = this.filter;
    return timeMs >= (sinceMs ?? 0) && timeMs <= (untilMs ?? Infinity);
  }

  get needsEnd(): boolean {
    return (this.filter.endedSinceMs ?? this.filter.endedUntilMs) !== null;
  }

  hasEnd(endedAtMs: number | null): boolean {
    const { endedSinceMs, endedUntilMs } = this.filter;
    if (endedAtMs === null) return !this.needsEnd;
    return endedAtMs >= (endedSinceMs ?? 0) && endedAtMs <= (endedUntilMs ?? Infinity);
  }

  /** A dead job gets its result when it leaves the list of dead jobs, so its last error dates it. */
  hasEndOfResult(
    { state, endedAtMs }: { readonly state: StatusState; readonly endedAtMs: number | null },
    errorsOf: () => readonly FailedAttempt[] | undefined,
  ): boolean {
    const diedAtMs = this.needsEnd && state === "dead" ? errorsOf()?.at(-1)?.atMs : undefined;
    return this.hasEnd(diedAtMs ?? endedAtMs);
  }

  /** A text matches as it is stored, and also after its JSON escapes have been decoded. */
  hasText(content: string | Uint8Array | null): boolean {
    const { text, compactText } = this;
    if (text === null) return true;
    if (content === null) return false;
    const stored = typeof content === "string" ? content : displayText(content);
    const isIn = (folded: string) =>
      folded.includes(text) ||
      (compactText !== null && withoutSpacing(folded).includes(compactText));
    return isIn(foldedText(stored)) ||
      (stored.includes("\\") && isIn(foldedText(unescaped(stored))));
  }

  hasTextInDetails(result: string | null, errors: readonly FailedAttempt[]): boolean {
    return this.hasText(result) ||
      errors.some(({ message, stack }) => this.hasText(message) || this.hasText(stack));
  }
}
