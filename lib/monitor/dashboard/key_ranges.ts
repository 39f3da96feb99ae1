/** This module finds the keys that a viewer may read, so that the Store view can offer them. */

import { EMPTY_BYTES, equalBytes, utf8 } from "../../base/encoding/bytes.ts";
import { type Access, CLUSTER, type Principal } from "../../protocol/access/access.ts";
import { isKeyGrant, KEY_GRANT_PREFIX } from "../../protocol/users.ts";

/** One key, or all keys that start with `start`. */
export interface KeyRange {
  readonly start: Uint8Array;
  readonly isPrefix: boolean;
}

export function readableRanges(access: Access, principal: Principal): KeyRange[] {
  if (access.allows(principal, "admin", CLUSTER)) return [{ start: EMPTY_BYTES, isPrefix: true }];
  return (access.userOf(principal)?.grants ?? [])
    .filter((grant) => isKeyGrant(grant) && grant.right !== "produce")
    .map(({ topics }) => {
      const isPrefix = topics.endsWith("*");
      const start = utf8(topics.slice(KEY_GRANT_PREFIX.length, isPrefix ? -1 : undefined));
      return { start, isPrefix };
    });
}

export function contains(outer: KeyRange, inner: KeyRange): boolean {
  if (!outer.isPrefix) return !inner.isPrefix && equalBytes(outer.start, inner.start);
  return equalBytes(outer.start, inner.start.subarray(0, outer.start.length));
}
