/** What a manager counts: its own commands, and the cluster as the metadata has it. */

import { histogramSamples, type MetricFamily, single } from "../../base/metrics.ts";
import type { MetadataView } from "../metadata/state.ts";
import type { Leadership } from "./leadership.ts";

export function managerFamilies(state: MetadataView, leadership: Leadership): MetricFamily[] {
  const partitions = [...state.topics.values()].flatMap((topic) => topic.partitions);
  const brokers = state.sortedBrokers();
  const living = new Set(brokers.filter(({ alive }) => alive).map(({ replicaId }) => replicaId));
  const lives = (replicaId: string) => living.has(replicaId);
  const leaderless = partitions.filter(({ leader }) => leader === null || !lives(leader));
  const weak = partitions.filter(({ replicas }) => !replicas.every(lives));
  const gauge = (name: string, help: string, value: number) =>
    single("gauge", `trilog_${name}`, help, value);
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
    gauge("topics", "Topics.", state.topics.size),
    gauge("partitions", "Partitions of all topics.", partitions.length),
    gauge("partitions_leaderless", "Those without a living leader.", leaderless.length),
    gauge("partitions_underreplicated", "Those with a replica on a dead broker.", weak.length),
    gauge("registered_producers", "Producers of the HTTP API.", state.producers.size),
    gauge("registered_consumers", "Consumers of the HTTP API.", state.consumers.size),
    gauge("tombstones", "Replicas still to be deleted.", state.tombstones.size),
  ];
}
