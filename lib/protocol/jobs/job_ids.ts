/**
 * PURE. This module declares the broker methods for job ids. A partition remembers the id of a
 * message for a while, and does not append another message with the same id during that time.
 */

import * as t from "../../base/encoding/codec.ts";
import { MERGED_REQUESTS_LEVEL, TICK_GAPS_LEVEL } from "../../base/stored_levels.ts";
import { batchMethod, method, partitionFields, readMethod } from "../method.ts";
import { administrative, APPEND, deduplicatedBy, fencedBy } from "../../base/requests/effects.ts";

/**
 * The header that shows a job's id to workers. It is only a label: a message that is produced in
 * the ordinary way is not deduplicated, even if it has this header.
 */
export const ID_HEADER = "trilog-id";
/** The maximum size of a job id in UTF-8. */
export const MAX_ID_BYTES = 512;

export const uniqueFields = {
  /** A record batch with exactly one message. */
  batch: t.binary,
  /** The 128-bit hash of the id. */
  idHash: t.binary,
  /**
   * The id is remembered for `uniqueForMs`, counted from `dueAtMs` or from the log append time,
   * whichever is later.
   */
  dueAtMs: t.whole,
  uniqueForMs: t.whole,
};

/** The lists have one item for each message. Without ids, all but the first are empty. */
const mergedRequests = t.record({
  /** The producer id that each message would have in a batch of its own. */
  producerIds: t.list(t.whole),
  idHashes: t.binary,
  dueAtMs: t.list(t.whole),
  uniqueForMs: t.list(t.whole),
});

export const appendedFields = {
  /** The offset of the new message or, for a duplicate, of the original one. */
  offset: t.whole,
  /** Whether another request had already used the id, so that nothing was appended. */
  duplicate: t.flag,
};

/** The number of messages with ids that one request appends at most. */
export const MAX_UNIQUE_MESSAGES = 100;

/**
 * Appends one message unless the partition remembers its id. A client can give the batch a producer
 * id that it uses only for this request (see `FIRST_SINGLE_BATCH_PRODUCER_ID`). A retry of the
 * request then gets the original response instead of being reported as a duplicate.
 */
export const appendUniqueMethod = batchMethod(
  "broker.append_unique",
  APPEND,
  {
    ...partitionFields,
    ...uniqueFields,
    /**
     * Further messages, which are appended in the same write. The leader stops before the first one
     * that it cannot append, and the caller sends the rest again. An item with an empty `idHash` is a
     * batch of any number of messages without ids.
     */
    following: t.list(t.record(uniqueFields, {
      toList: (one) => [one.batch, one.idHash, one.dueAtMs, one.uniqueForMs],
      fromList: (list) => ({
        batch: list[0],
        idHash: list[1],
        dueAtMs: list[2],
        uniqueForMs: list[3],
      }),
    })),
    /**
     * If this is set, `batch` holds several messages, and the fields between them are empty. Each
     * message gets the result that it would get in a batch of its own, as the first or a following one.
     */
    merged: t.since(MERGED_REQUESTS_LEVEL, t.nullable(mergedRequests), null),
  },
  t.record({
    ...appendedFields,
    /** The results of the first few following messages, or of all of them. */
    following: t.list(t.record(appendedFields, {
      toList: (one) => [one.offset, one.duplicate],
      fromList: (list) => ({ offset: list[0], duplicate: list[1] }),
    })),
  }),
);

/**
 * Appends the message that a schedule sends for one tick, which is a time at which the schedule is
 * due. It appends nothing if the partition has already seen that tick or a later one, unless the
 * later one came from a clock that was ahead. Only servers may call this method.
 */
export const appendTickMethod = method(
  "broker.append_tick",
  deduplicatedBy("the time of its tick"),
  {
    ...partitionFields,
    batch: t.binary,
    /** The 128-bit hash of the schedule's name. */
    idHash: t.binary,
    tickMs: t.whole,
    /** Whether the schedule has skipped ticks before this one. */
    followsGap: t.since(TICK_GAPS_LEVEL, t.flag, false),
  },
  {
    duplicate: t.flag,
    /** The latest tick that the partition has received from this schedule. */
    lastTickMs: t.since(TICK_GAPS_LEVEL, t.whole, 0),
  },
);

/** Looks up the message that has an id. The read is linearizable. */
export const findIdMethod = readMethod("broker.find_id", {
  ...partitionFields,
  idHash: t.binary,
}, {
  /** The message, or null if the partition does not remember the id. */
  found: t.nullable(t.record({ offset: t.whole, expiresAtMs: t.whole })),
  /** The number of ids in the partition, including those that expired in the last minute. */
  ids: t.whole,
});

/**
 * Forgets ids, so that they can be used again. Only the ids of messages before `beforeOffset` are
 * forgotten, so a delayed or retried request does not affect a message that has reused an id.
 */
export const forgetIdsMethod = method(
  "broker.forget_ids",
  administrative(fencedBy("the offset of the job")),
  {
    ...partitionFields,
    /** The hash of the id to forget, or null for all ids. */
    idHash: t.nullable(t.binary),
    beforeOffset: t.whole,
  },
  {},
);
