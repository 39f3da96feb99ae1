/**
 * This module reports a client's permissions as Kafka's authorized operations (KIP-430), with
 * which user interfaces decide what to offer. Each operation is one bit of a number.
 */

import { ANY_TOPIC, CLUSTER } from "../../../protocol/access/access.ts";
import { topicsOrAny } from "../../../protocol/access/group_visibility.ts";
import type { KafkaPeer } from "../dispatcher.ts";

/** Kafka's codes for the operations of ACLs. */
export const Operation = {
  all: 2,
  read: 3,
  write: 4,
  create: 5,
  delete: 6,
  alter: 7,
  describe: 8,
  clusterAction: 9,
  describeConfigs: 10,
  alterConfigs: 11,
  idempotentWrite: 12,
} as const;

type Client = Pick<KafkaPeer, "allows">;

function bitsIf(isAllowed: boolean, ...names: readonly (keyof typeof Operation)[]): number {
  return isAllowed ? names.reduce((bits, name) => bits | 1 << Operation[name], 0) : 0;
}

/** Returns whether a client may know that a topic exists. */
export function isVisible(client: Client, topic: string): boolean {
  return client.allows("consume", topic) || client.allows("produce", topic);
}

export function topicOperations(client: Client, topic: string): number {
  return bitsIf(client.allows("consume", topic), "read", "describe", "describeConfigs") |
    bitsIf(client.allows("produce", topic), "write", "describe") |
    bitsIf(client.allows("admin", topic), "create", "delete", "alter", "alterConfigs");
}

export function clusterOperations(client: Client): number {
  return bitsIf(true, "describe", "describeConfigs") |
    bitsIf(client.allows("produce", ANY_TOPIC), "idempotentWrite") |
    bitsIf(client.allows("admin", CLUSTER), "create", "alter", "alterConfigs", "clusterAction");
}

/**
 * Returns the operations on a group that the client may describe. Groups have no grants of their
 * own, so the operations follow from the permissions for the group's recorded `topics`, and for
 * the topics to which its members have `subscribed`. Deleting depends only on the former.
 */
export function groupOperations(
  client: Client,
  topics: readonly string[],
  subscribed: readonly string[] = [],
): number {
  const mayConsume = (topic: string) => client.allows("consume", topic);
  // A group without recorded topics may have offsets in any topic.
  const mayDelete = (topics.length === 0 ? [CLUSTER] : topics).every(mayConsume);
  return bitsIf(true, "describe", "describeConfigs") |
    bitsIf(topicsOrAny([...topics, ...subscribed]).every(mayConsume), "read") |
    bitsIf(mayDelete, "delete") |
    bitsIf(client.allows("admin", CLUSTER), "alterConfigs");
}
