/** What a manager counts: its own commands, and the cluster as the metadata has it. */

import { histogramSamples, type MetricFamily, single } from "../../base/metrics.ts";
import { kindOf, type MetadataView, type Topic } from "../metadata/state.ts";
import { HOMES_SINCE } from "../protocol/mod.ts";
import type { Leadership } from "./leadership.ts";

export function managerFamilies(state: MetadataView, leadership: Leadership): MetricFamily[] {
  const isInternal = (topic: Topic) => kindOf(topic) === "homes" && leadership.level >= HOMES_SINCE;
  const userTopics = [...state.topics.values()].filter((topic) => !isInternal(topic));
  const brokers = state.sortedBrokers();
  const living = new Set(brokers.filter(({ alive }) => alive).map(({ replicaId }) => replicaId));
  const lives = (replicaId: string) => living.has(replicaId);
  const gauge = (name: string, help: string, value: number) =>
    single("gauge", `trilog_${name}`, help, value);
  const partitionGauges = (name: string, help: string, topics: readonly Topic[]) => {
    const partitions = topics.flatMap((topic) => topic.partitions);
    const leaderless = partitions.filter(({ leader }) => leader === null || !lives(leader));
    const weak = partitions.filter(({ replicas }) => !replicas.every(lives));
    return [
      gauge(name, help, partitions.length),
      gauge(`${name}_leaderless`, "Those without a living leader.", leaderless.length),
      gauge(`${name}_underreplicated`, "Those with a replica on a dead broker.", weak.length),
    ];
  };
  return [
    {
      name: "trilog_commit_seconds",
      type: "histogram",
      help: "Time from a request's arrival to its durable commit.",
      samples: histogramSamples(leadership.commitTimes),
    },
    single(
      "counter",
      "trilog_leader_changes_total",
      "Elections that replicas here have won.",
      leadership.won,
    ),
    {
      name: "trilog_brokers",
      type: "gauge",
      help: "Registered brokers.",
      samples: [
        { suffix: "", labels: ["alive", "true"], value: living.size },
        { suffix: "", labels: ["alive", "false"], value: brokers.length - living.size },
      ],
    },
    gauge("topics", "Topics, without the internal one.", userTopics.length),
    ...partitionGauges("partitions", "Partitions of these topics.", userTopics),
    ...partitionGauges(
      "internal_partitions",
      "Internal partitions that store the state of groups and transactions.",
      [...state.topics.values()].filter(isInternal),
    ),
    gauge("registered_producers", "Producers of the HTTP API.", state.producers.size),
    gauge("registered_consumers", "Consumers of the HTTP API.", state.consumers.size),
    gauge("tombstones", "Replicas still to be deleted.", state.tombstones.size),
  ];
}
