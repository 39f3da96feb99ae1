import type {
  BrokerMetadata,
  ClusterMetadata,
  PartitionMetadata,
  TopicMetadata,
} from "../../../lib/queue/protocol/mod.ts";

/** The topic of that number as managers describe it; `r1` has each partition and leads it, unless `more` differs. */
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
      groupId: `p/${number}/${partition}`,
      epoch: 1,
      replicas: ["r1"],
      leader: "r1",
      leaderTerm: 1,
      ...more,
    })),
  };
}

/** Of a cluster without topics and servers. */
export const NO_METADATA: ClusterMetadata = {
  clusterId: "c",
  version: 1,
  topics: [],
  brokers: [],
  managers: [],
};

/** The broker `bN` at `bN:1`, with the replica id `rN`. */
export function brokerOf(number: number, more: Partial<BrokerMetadata> = {}): BrokerMetadata {
  const id = `b${number}`;
  return { id, replicaId: `r${number}`, address: `${id}:1`, rack: "", alive: true, ...more };
}
