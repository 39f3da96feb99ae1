/**
 * PURE. This module defines the condition of a write that allows more than one revision. HTTP's
 * `If-Match` and `If-None-Match` need it. The revision 0 stands for a key that does not exist.
 */

import { type Codec, whole } from "../encoding/codec.ts";

export interface RevisionSet {
  readonly revisions: readonly number[];
  /** Whether the set holds all revisions except the listed ones. */
  readonly isComplement: boolean;
}

export const MAX_LISTED_REVISIONS = 64;

const SET_TEXT = new RegExp(`^(!?)(\\d{1,16}(?:,\\d{1,16}){0,${MAX_LISTED_REVISIONS - 1}})?$`);

export function hasRevision(expected: number | RevisionSet, revision: number): boolean {
  if (typeof expected === "number") return expected === revision;
  return expected.revisions.includes(revision) !== expected.isComplement;
}

/**
 * One revision, or a set of them. A set is stored as text, such as `17,18` or `!0`, because the
 * fields of a command are scalar.
 */
export const expectedRevision: Codec<number | RevisionSet> = {
  encode: (expected) =>
    typeof expected === "number"
      ? expected
      : `${expected.isComplement ? "!" : ""}${expected.revisions.join(",")}`,
  decode(packed, valueName) {
    const match = typeof packed === "string" ? SET_TEXT.exec(packed) : null;
    if (match === null) return whole.decode(packed, valueName);
    return { revisions: match[2]?.split(",").map(Number) ?? [], isComplement: match[1] === "!" };
  },
};
