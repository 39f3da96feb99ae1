/** This module makes the requests of a coordinator's outbox, with the authority of a server. */

import { type Client, REQUEST_TIMEOUT_MS } from "../../../client/client.ts";
import { callCoordinatorOf } from "../../../client/connection/coordinators.ts";
import {
  appendOutboxMethod,
  deliverNoticesMethod,
  restoredTopicsMethod,
} from "../../../protocol/mod.ts";
import type { OutboxTransport } from "./outbox_sender.ts";
import type { CoordinatorPartition } from "../../coordinator_partition.ts";

export function outboxTransport(
  client: Client,
  { partition: coordinator, epoch: coordinatorEpoch }: CoordinatorPartition,
): OutboxTransport {
  return {
    partitionIds: async (topic) =>
      (await client.topic(topic)).partitions.map(({ raftGroupId }) => raftGroupId),
    refresh: () => client.latestMetadata(),
    append({ topic, partition, raftGroupId }, batch, number) {
      const request = { ...batch, coordinator, coordinatorEpoch, number };
      const bounds = { deadlineMs: REQUEST_TIMEOUT_MS, pin: { raftGroupId } };
      return client.partitionRequest(topic, partition, appendOutboxMethod, request, bounds);
    },
    async deliver(group, notices) {
      await callCoordinatorOf(client, group, deliverNoticesMethod, { notices }, REQUEST_TIMEOUT_MS);
    },
    async closedTopics() {
      const { topics } = await client.managers.request(
        restoredTopicsMethod,
        {},
        REQUEST_TIMEOUT_MS,
      );
      const closed = topics.filter(({ isOpen }) => !isOpen);
      return new Map(closed.map(({ topic, restoreId }) => [topic, restoreId]));
    },
  };
}
