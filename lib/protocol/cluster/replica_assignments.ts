/**
 * PURE. This module declares the methods that create partitions on brokers that the caller chooses.
 */

import * as t from "../../base/encoding/codec.ts";
import { changed, commandMethod, withConclusive } from "../method.ts";
import { createConfiguredTopicMethod } from "../topics/topic_options.ts";
import { MANAGERS_CHANGE } from "../../base/requests/effects.ts";

/**
 * The names of the brokers for each new partition, with the preferred leader first. If a list is
 * shorter than the replication factor, the managers choose the remaining replicas.
 */
const assignments = t.list(t.list(t.text));

/** Like `createConfiguredTopicMethod`, with one assignment for each partition. */
export const createAssignedTopicMethod = withConclusive(
  ["topic_exists"],
  commandMethod(
    "manager.create_assigned_topic",
    MANAGERS_CHANGE,
    t.prefixed({ assignments }, createConfiguredTopicMethod.fields),
    changed,
  ),
);

export const addAssignedPartitionsMethod = commandMethod(
  "manager.add_assigned_partitions",
  MANAGERS_CHANGE,
  {
    name: t.text,
    /** The new number of partitions. There must be one assignment for each added partition. */
    partitions: t.whole,
    assignments,
  },
  changed,
);
