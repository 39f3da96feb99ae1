/**
 * PURE. This module rules out whole batches by their bytes. Decoding a record takes about ten times
 * as long as looking at its bytes, and most batches have no match.
 */

import { Buffer } from "node:buffer";
import { utf8 } from "../../../base/bytes.ts";
import { GAP_HEADER } from "../../protocol/job_history.ts";
import type { SearchFilter } from "../../protocol/search.ts";
import { foldedText } from "../../protocol/search_matching.ts";

/** The characters that JSON encoders do not escape, and that stand for themselves in a pattern. */
const PLAIN_RUN = /[a-z0-9 _,:@-]+/g;
/** The time to match a pattern grows with its length if the data repeats a part of it. */
const MAX_PATTERN_LENGTH = 24;

/** Returns a string with one character for each byte, in which the runtime searches quickly. */
function latin1(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("latin1");
}

/** Returns a pattern for the longest part of a text that has the same bytes in every encoding. */
function patternOf(text: string): RegExp | null {
  const runs: readonly string[] = foldedText(text).match(PLAIN_RUN) ?? [];
  const longest = runs.reduce((best, run) => run.length > best.length ? run : best, "");
  // Identifiers of one kind share their beginning, so the end rules out more.
  return longest.length < 2 ? null : new RegExp(longest.slice(-MAX_PATTERN_LENGTH), "i");
}

export class BatchScreen {
  private readonly exact: readonly string[];
  private readonly pattern: RegExp | null;

  constructor({ idPrefix, key, state, text }: SearchFilter, private readonly isHistory: boolean) {
    const parts = [
      idPrefix === null ? null : utf8(idPrefix),
      key,
      isHistory && state ? utf8(state) : null,
    ];
    this.exact = parts.filter((part) => part !== null).map(latin1);
    this.pattern = text === null ? null : patternOf(text);
  }

  /**
   * Returns false if the uncompressed records of a batch hold neither a match nor a gap.
   * `needsText` is false if one of their jobs has the text elsewhere.
   */
  mayMatch(records: Uint8Array, needsText: boolean): boolean {
    const pattern = needsText ? this.pattern : null;
    if (pattern === null && this.exact.length === 0) return true;
    const bytes = latin1(records);
    return (this.exact.every((part) => bytes.includes(part)) && (pattern?.test(bytes) ?? true)) ||
      (this.isHistory && bytes.includes(GAP_HEADER));
  }
}
