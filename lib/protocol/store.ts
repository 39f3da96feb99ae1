/**
 * PURE. This module declares the methods of a cluster's key-value store. Their commands, queries and
 * responses have the formats of `store_format.ts`.
 */

import * as t from "../base/encoding/codec.ts";
import { method, partitionFields, readMethod, withConclusive } from "./method.ts";
import { COORDINATOR_PARTITIONS, COORDINATOR_TOPIC } from "./jobs/work.ts";
import { deduplicatedBy, harmlessBecause } from "../base/requests/effects.ts";

/** The store is the partition of the internal topic that follows the coordinator partitions. */
export const STORE_PARTITION = COORDINATOR_PARTITIONS;

/** Returns whether a partition is the key-value store. */
export function isStorePartition(
  { topic, partition }: { readonly topic: string; readonly partition: number },
): boolean {
  return topic === COORDINATOR_TOPIC && partition === STORE_PARTITION;
}

/** Creates the store's partition unless it exists. */
export const createStoreMethod = withConclusive(
  "all",
  method(
    "manager.create_store",
    harmlessBecause("the change cannot be reversed"),
    {},
    {},
  ),
);

const outcomes = {
  /** One outcome for each request, in order. */
  outcomes: t.list(t.record({
    response: t.packed,
    /** The error in the format of `errorToWire`, or null if `response` is valid. */
    error: t.packed,
  })),
  /** The number of write requests that the store has recorded, for use in new request ids. */
  requests: t.whole,
};

export const storeCommandsMethod = method(
  "store.commands",
  deduplicatedBy("its request id"),
  { ...partitionFields, commands: t.list(t.binary) },
  outcomes,
);

/**
 * Runs linearizable queries. If the responses are large, only the first queries get an outcome, and
 * the caller sends the others again.
 */
export const storeQueriesMethod = readMethod(
  "store.queries",
  { ...partitionFields, queries: t.list(t.binary) },
  outcomes,
);

/**
 * Waits for changes after the revision `after`, and responds like the query `changes`. With `exact`,
 * `prefix` is a whole key.
 */
export const storeWatchMethod = readMethod(
  "store.watch",
  { ...partitionFields, prefix: t.binary, exact: t.flag, after: t.whole, maxWaitMs: t.whole },
  t.packed,
);
