/**
 * PURE. Each coordinator partition has a value partition, which stores the large values of its jobs as
 * messages. Only servers may call these methods, and no other method reaches those messages.
 */

import * as t from "../../base/encoding/codec.ts";
import { harmlessBecause } from "../../base/requests/effects.ts";
import { method, partitionFields, readMethod, withConclusive } from "../method.ts";
import { STORE_PARTITION } from "../store.ts";
import { fetchRangesMethod } from "../topics/partitions.ts";
import { COORDINATOR_PARTITIONS, COORDINATOR_TOPIC } from "./work.ts";

/** The value partitions follow the key-value store in the internal topic. */
const FIRST_VALUE_PARTITION = STORE_PARTITION + 1;
/** The number of partitions of the internal topic once it has the value partitions. */
export const INTERNAL_PARTITIONS = FIRST_VALUE_PARTITION + COORDINATOR_PARTITIONS;

export function valuePartitionOf(coordinatorPartition: number): number {
  return FIRST_VALUE_PARTITION + coordinatorPartition;
}

export function coordinatorOfValues(valuePartition: number): number {
  return valuePartition - FIRST_VALUE_PARTITION;
}

/** Returns whether a partition stores large values. */
export function isValuePartition(
  { topic, partition }: { readonly topic: string; readonly partition: number },
): boolean {
  return topic === COORDINATOR_TOPIC && partition >= FIRST_VALUE_PARTITION;
}

/** Creates the value partitions unless they exist. */
export const createValuePartitionsMethod = withConclusive(
  "all",
  method(
    "manager.create_value_partitions",
    harmlessBecause("the change cannot be reversed"),
    {},
    {},
  ),
);

export const appendChunksMethod = withConclusive(
  "all",
  method(
    "broker.append_chunks",
    harmlessBecause("nothing refers to the chunks of a copy, so they are deleted"),
    { ...partitionFields, batch: t.binary },
    { baseOffset: t.whole },
  ),
);

/** Like {@link fetchRangesMethod}, for a value partition. Only its leader responds. */
export const fetchChunksMethod = readMethod(
  "broker.fetch_chunks",
  fetchRangesMethod.request,
  fetchRangesMethod.answer,
);
