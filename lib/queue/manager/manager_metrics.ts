/**
 * This module builds a manager's metrics, which cover its own commits and the state of the cluster
 * according to the metadata. The internal topic, whose kind is `homes`, holds the coordinator
 * partitions and is counted separately.
 */

import { histogramSamples, type MetricFamily, singleSampleFamily } from "../../base/metrics.ts";
import { kindOf, type MetadataView, type Topic } from "../metadata/state.ts";
import { COORDINATOR_LEVEL, COORDINATOR_PARTITIONS } from "../protocol/mod.ts";
import type { Leadership } from "./leadership.ts";

export function managerFamilies(state: MetadataView, leadership: Leadership): MetricFamily[] {
  const isInternal = (topic: Topic) =>
    kindOf(topic) === "homes" && leadership.level >= COORDINATOR_LEVEL;
  const userTopics = [...state.topics.values()].filter((topic) => !isInternal(topic));
  const brokers = state.sortedBrokers();
  const liveBrokers = new Set(
    brokers.filter(({ alive }) => alive).map(({ replicaId }) => replicaId),
  );
  const isAlive = (replicaId: string) => liveBrokers.has(replicaId);
  const gauge = (name: string, help: string, value: number) =>
    singleSampleFamily("gauge", `trilog_${name}`, help, value);
  const partitionGauges = (name: string, help: string, topics: readonly Topic[]) => {
    const partitions = topics.flatMap((topic) => topic.partitions);
    const leaderless = partitions.filter(({ leader }) => leader === null || !isAlive(leader));
    const underReplicated = partitions.filter(({ replicas }) => !replicas.every(isAlive));
    return [
      gauge(name, help, partitions.length),
      gauge(`${name}_leaderless`, "Partitions without a live leader.", leaderless.length),
      gauge(
        `${name}_underreplicated`,
        "Partitions with a replica on a dead broker.",
        underReplicated.length,
      ),
    ];
  };
  return [
    {
      name: "trilog_commit_seconds",
      type: "histogram",
      help: "Time from a request's arrival to its durable commit.",
      samples: histogramSamples(leadership.commitTimes),
    },
    singleSampleFamily(
      "counter",
      "trilog_leader_changes_total",
      "Elections won by replicas on this server.",
      leadership.electionsWon,
    ),
    {
      name: "trilog_brokers",
      type: "gauge",
      help: "Registered brokers.",
      samples: [
        { suffix: "", labels: ["alive", "true"], value: liveBrokers.size },
        { suffix: "", labels: ["alive", "false"], value: brokers.length - liveBrokers.size },
      ],
    },
    gauge("topics", "Topics, excluding the internal topic.", userTopics.length),
    ...partitionGauges(
      "partitions",
      "Partitions of all topics, excluding the internal topic.",
      userTopics,
    ),
    ...partitionGauges(
      "internal_partitions",
      "Internal partitions that store the state of groups and transactions.",
      [...state.topics.values()].filter(isInternal).map((topic) => ({
        ...topic,
        partitions: topic.partitions.slice(0, COORDINATOR_PARTITIONS),
      })),
    ),
    gauge("registered_producers", "Producers of the HTTP API.", state.producers.size),
    gauge("registered_consumers", "Consumers of the HTTP API.", state.consumers.size),
    gauge("tombstones", "Replicas that brokers still have to delete.", state.tombstones.size),
  ];
}
