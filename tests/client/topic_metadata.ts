/** This module builds cluster metadata for the client tests. */

import type {
  BrokerMetadata,
  ClusterMetadata,
  PartitionMetadata,
  TopicMetadata,
} from "../../lib/protocol/mod.ts";

/**
 * Returns the metadata of a topic. `r1` hosts and leads each partition, unless `more` overrides
 * that.
 */
export function topicOf(
  name: string,
  partitions = 1,
  number = 1,
  more: Partial<PartitionMetadata> = {},
): TopicMetadata {
  return {
    name,
    settings: { retentionBytes: 0, retentionMs: 0 },
    partitions: Array.from({ length: partitions }, (_, partition) => ({
      partition,
      raftGroupId: `p/${number}/${partition}`,
      epoch: 1,
      replicas: ["r1"],
      leader: "r1",
      leaderTerm: 1,
      ...more,
    })),
  };
}

/** The metadata of a cluster without topics or servers. */
export const NO_METADATA: ClusterMetadata = {
  clusterId: "c",
  version: 1,
  topics: [],
  brokers: [],
  managers: [],
};

/** Returns the broker `bN` at `bN:1`, with the replica id `rN`. */
export function brokerOf(number: number, more: Partial<BrokerMetadata> = {}): BrokerMetadata {
  const id = `b${number}`;
  return { id, replicaId: `r${number}`, address: `${id}:1`, rack: "", alive: true, ...more };
}
