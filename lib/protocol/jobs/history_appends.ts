/**
 * PURE. A coordinator may defer the entries of a history while nobody reads them, and the leader of the
 * history's partition then fetches them before a read. Only servers may call these methods.
 */

import * as t from "../../base/encoding/codec.ts";
import { harmlessBecause } from "../../base/requests/effects.ts";
import { method, partitionFields, readMethod } from "../method.ts";

/** An entry waits at most this long after the previous append of its group. */
export const MAX_HISTORY_DEFERRAL_MS = 15_000;

export const appendHistoryMethod = method(
  "broker.append_history",
  harmlessBecause("readers recognise the copy of an entry"),
  {
    ...partitionFields,
    batch: t.binary,
    coordinator: t.whole,
    /** Whether the entries have waited, so that the disk may have had room for them earlier. */
    wasDeferred: t.flag,
  },
  {
    /** Whether the partition's leader will call {@link flushHistoryMethod} before its next read. */
    mayDefer: t.flag,
  },
);

/**
 * Appends the deferred entries of the groups that consume a topic or have it as their history, and ends
 * their deferral. It waits at most a second.
 */
export const flushHistoryMethod = readMethod(
  "groups.flush_history",
  { ...partitionFields, topic: t.name },
  {},
);
