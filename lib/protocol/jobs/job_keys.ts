/** PURE. This module declares the method that lists the keys of a work group's jobs. */

import * as t from "../../base/encoding/codec.ts";
import { partitionFields, readMethod, type ResponseOf } from "../method.ts";

export const MAX_LISTED_KEYS = 1_000;
/** A group without the setting `perKey` counts the keys of at most this many jobs. */
export const MAX_SAMPLED_JOBS = 20_000;

const keyCounts = t.record({
  /** It is null for the jobs without a key. */
  key: t.nullable(t.binary),
  /** The jobs that are due or in their quiet time. Other delayed jobs and suspended ones do not count. */
  waiting: t.whole,
  running: t.whole,
});
export type KeyCounts = t.Decoded<typeof keyCounts>;

/** Returns the keys with the most waiting jobs, and among equals those with the most running ones. */
export const listKeysMethod = readMethod(
  "groups.list_keys",
  { ...partitionFields, group: t.name, limit: t.whole },
  {
    keys: t.list(keyCounts),
    /** The number of keys that were counted, including those that the list omits. */
    keyCount: t.whole,
    /** Whether every waiting and running job was counted. */
    isComplete: t.flag,
  },
);
export type ListedKeys = ResponseOf<typeof listKeysMethod>;
