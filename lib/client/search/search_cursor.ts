/**
 * This module encodes the cursor of a search, which lists the sources that are not exhausted. Servers
 * keep no state for a search. A cursor grants nothing, because each request checks the permissions.
 */

import { charactersOf } from "../../base/encoding/bytes.ts";
import * as t from "../../base/encoding/codec.ts";
import { crc32c } from "../../base/encoding/crc32c.ts";
import { TrilogError } from "../../base/errors.ts";
import { pack, unpack } from "../../base/encoding/msgpack.ts";
import { compress, decompress } from "../../protocol/batch/compression.ts";
import {
  ANY_TIME,
  resultPosition,
  type SearchFilter,
  searchFilter,
} from "../../protocol/topics/search.ts";

/** The size of a cursor after decompression, which allows for tens of thousands of partitions. */
const MAX_CURSOR_BYTES = 4 * 1024 * 1024;

/** Entries that a search has passed, and that were appended without any other message between them. */
const entryRun = t.record({
  oldest: resultPosition,
  newest: resultPosition,
  oldestOffset: t.whole,
});
export type EntryRun = t.Decoded<typeof entryRun>;

const source = t.record({
  group: t.name,
  /** The positions below this one remain to be searched. */
  before: t.whole,
  /** No remaining job is expected to be newer than this. */
  newestMs: t.whole,
  /** Exactly one of the next three fields is set. */
  unfinished: t.nullable(
    t.record({ partitionId: t.token, nextSequence: t.nullable(t.whole), evictedResults: t.whole }),
  ),
  results: t.nullable(t.record({ from: t.whole, hasHistory: t.flag })),
  history: t.nullable(t.record({
    topic: t.name,
    partition: t.whole,
    raftGroupId: t.token,
    uncopied: resultPosition,
    runs: t.list(entryRun),
  })),
});
/** A list of jobs that is searched from its newest end. */
export type Source = t.Decoded<typeof source>;

const cursor = t.record({ checksum: t.whole, sources: t.list(source) });

/** The bounds in time are left out, because callers compute them from the current time for each page. */
function checksumOf(group: string | null, filter: SearchFilter): number {
  return crc32c(pack([group, searchFilter.encode({ ...filter, ...ANY_TIME })]));
}

export function encodeCursor(
  group: string | null,
  filter: SearchFilter,
  sources: readonly Source[],
): string {
  const bytes = compress(
    "gzip",
    pack(cursor.encode({ checksum: checksumOf(group, filter), sources })),
  );
  return btoa(charactersOf(bytes)).replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
}

/** Throws `invalid_argument` unless the text is a cursor of the same search. */
export function decodeCursor(
  group: string | null,
  filter: SearchFilter,
  text: string,
): readonly Source[] {
  const refusal = (reason: string, cause?: unknown) =>
    new TrilogError("invalid_argument", `Cannot continue the search: ${reason}`, { cause });
  let decoded: t.Decoded<typeof cursor>;
  try {
    const characters = atob(text.replaceAll("-", "+").replaceAll("_", "/"));
    const bytes = Uint8Array.from(characters, (character) => character.charCodeAt(0));
    decoded = cursor.decode(unpack(decompress("gzip", bytes, MAX_CURSOR_BYTES)), "cursor");
  } catch (thrown) {
    throw refusal("the option after is not the value of next from an earlier page", thrown);
  }
  if (decoded.checksum === checksumOf(group, filter)) return decoded.sources;
  throw refusal(
    "the option after belongs to a search with other conditions. Pass the same conditions for " +
      "each page",
  );
}
