/**
 * PURE. This module reads the headers `If-Match` and `If-None-Match` (RFC 9110, section 13). The
 * entity tag of a key is its revision, and the revision 0 stands for a key that does not exist.
 */

import {
  hasRevision,
  MAX_LISTED_REVISIONS,
  type RevisionSet,
} from "../../../base/collections/revision_set.ts";
import { type HttpRequest, unreadableRequestError } from "../message.ts";

/** The revisions for which each header's condition holds. A header that is absent gives null. */
export interface Preconditions {
  readonly ifMatch: RevisionSet | null;
  readonly ifNoneMatch: RevisionSet | null;
}

/** The tags of both headers, and the revision 0, fit into one condition. */
const MAX_TAGS = MAX_LISTED_REVISIONS / 2;
const ENTITY_TAG = /(W\/)?"([^"\0- \x7f]*)"/g;
const REVISION = /^[1-9]\d{0,15}$/;

export function entityTagOf(revision: number): string {
  return `"${revision}"`;
}

/** Throws `malformed` for an invalid header, because ignoring it would remove the condition. */
export function preconditionsOf(headers: HttpRequest["headers"]): Preconditions {
  const { "if-match": ifMatch, "if-none-match": ifNoneMatch } = headers;
  const ifNoneMatchSet = ifNoneMatch === undefined ? null : matching("If-None-Match", ifNoneMatch);
  return {
    ifMatch: ifMatch === undefined ? null : matching("If-Match", ifMatch),
    ifNoneMatch: ifNoneMatchSet && complementOf(ifNoneMatchSet),
  };
}

/** Returns the revisions that a header matches. Only `If-None-Match` compares tags weakly. */
function matching(name: "If-Match" | "If-None-Match", header: string): RevisionSet {
  if (header.trim() === "*") return { revisions: [0], isComplement: true };
  const elements = header.replace(ENTITY_TAG, '"').split(",").map((element) => element.trim());
  const tags = [...header.matchAll(ENTITY_TAG)];
  // A list may have empty elements (section 5.6.1). A header without any tag is refused all the same,
  // because it usually comes from an unset variable in a script.
  const given = elements.filter((element) => element !== "");
  if (tags.length === 0 || given.length !== tags.length || given.some((one) => one !== '"')) {
    throw unreadableRequestError(`${name} must be * or ETags in double quotes, such as "17"`);
  }
  if (tags.length > MAX_TAGS) throw unreadableRequestError(`${name} has over ${MAX_TAGS} ETags`);
  const revisions = tags
    .filter(([, weak, tag]) => REVISION.test(tag) && (!weak || name === "If-None-Match"))
    .map(([, , tag]) => Number(tag));
  return { revisions: revisions.filter(Number.isSafeInteger), isComplement: false };
}

/** Returns the revisions for which both conditions hold, or null if there is no condition. */
export function allowedRevisions({ ifMatch, ifNoneMatch }: Preconditions): RevisionSet | null {
  if (ifMatch === null || ifNoneMatch === null) return ifMatch ?? ifNoneMatch;
  const listed = [...ifMatch.revisions, ...ifNoneMatch.revisions];
  const isComplement = ifMatch.isComplement && ifNoneMatch.isComplement;
  const isInBoth = (one: number) => hasRevision(ifMatch, one) && hasRevision(ifNoneMatch, one);
  return { revisions: isComplement ? listed : listed.filter(isInBoth), isComplement };
}

/** Returns a set that also allows a key that does not exist. */
export function allowingAbsence({ revisions, isComplement }: RevisionSet): RevisionSet {
  const others = revisions.filter((revision) => revision !== 0);
  return { revisions: isComplement ? others : [0, ...others], isComplement };
}

function complementOf({ revisions, isComplement }: RevisionSet): RevisionSet {
  return { revisions, isComplement: !isComplement };
}
