/** What Metadata says of topics, in pages that are sorted by name (KIP-966). */

import type { Handler } from "./dispatcher.ts";
import { apis, type KafkaResponse } from "./messages/mod.ts";
import { NO_UUID } from "./schema.ts";

/** Kafka's own limit. */
const MOST_PARTITIONS = 2_000;

type Page = KafkaResponse<"DescribeTopicPartitions">;

export function describeTopicPartitionsHandler(
  metadata: Handler<"Metadata">,
): Handler<"DescribeTopicPartitions"> {
  return async ({ topics: named, responsePartitionLimit, cursor }, context) => {
    const { topics: all } = (await metadata({
      topics: named.length === 0 ? null : named.map(({ name }) => ({ name, topicId: NO_UUID })),
      allowAutoTopicCreation: false,
      includeClusterAuthorizedOperations: false,
      includeTopicAuthorizedOperations: false,
    }, { ...context, version: apis.Metadata.versions[1] }))!;
    const left = all.filter(({ name }) => name! >= (cursor?.topicName ?? ""))
      .sort((one, other) => one.name! < other.name! ? -1 : 1);
    const topics: Page["topics"][number][] = [];
    let room = Math.max(1, Math.min(responsePartitionLimit, MOST_PARTITIONS));
    for (const topic of left) {
      const first = topic.name === cursor?.topicName ? cursor.partitionIndex : 0;
      const wanted = topic.partitions.filter(({ partitionIndex }) => partitionIndex >= first);
      // Only replicas that have all messages are ever elected.
      const noOthers = { eligibleLeaderReplicas: [], lastKnownElr: [] };
      const partitions = wanted.slice(0, room).map((one) => ({ ...noOthers, ...one }));
      if (room > 0 || wanted.length === 0) topics.push({ ...topic, partitions });
      if (wanted.length > room) {
        const { partitionIndex } = wanted[room];
        return { topics, nextCursor: { topicName: topic.name!, partitionIndex } };
      }
      room -= wanted.length;
    }
    return { topics, nextCursor: null };
  };
}
