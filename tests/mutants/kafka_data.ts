/** These mutants affect the responses to Produce, Fetch and transactional requests. */

import type { Mutant } from "./mutant.ts";

export const kafkaDataMutants: readonly Mutant[] = [
  {
    name: "fetch-exceeds-max-bytes",
    file: "lib/queue/broker/fetching.ts",
    find: "this.allowedBytes = allowedBytes;",
    put: "",
    breaks: "A Fetch response exceeds max_bytes, and librdkafka discards it.",
    killers: ["tests/queue/kafka/fetching_test.ts"],
  },
  {
    name: "hint-names-unreachable-leader",
    file: "lib/queue/kafka/leader_hints.ts",
    find: "host.hasConnection(leader)",
    put: "true",
    breaks: "Clients are sent to a dead leader.",
    killers: ["tests/queue/kafka/leader_hints_test.ts"],
  },
  {
    name: "recreated-partition-not-joined",
    file: "lib/queue/coordinator/service/transaction_service.ts",
    find: "await coordinator.joinRecreated(producer, topicPartition);",
    put: "",
    breaks: "A transaction fails just after its topic has been recreated.",
    killers: ["tests/queue/transactions/recreated_topic_slow_test.ts"],
  },
  {
    name: "refused-acks-0-keeps-connection",
    file: "lib/queue/kafka/producing.ts",
    find: "if (refused === undefined) return null;",
    put: "if (refused?.errorCode !== 0) return null;",
    breaks: "A producer with acks=0 keeps sending its messages to a former leader.",
    killers: ["tests/queue/kafka/producing_test.ts"],
  },
  {
    name: "append-time-shifts-timestamps",
    file: "lib/queue/kafka/large_timestamps.ts",
    find: "earliestMs === baseTimestampMs && maxTimestampMs === baseTimestampMs",
    put: "true",
    breaks: "Only the first message of a large batch gets the broker's time.",
    killers: ["tests/queue/kafka/topic_settings_test.ts"],
  },
  {
    name: "assigned-settings-ignored",
    file: "lib/queue/kafka/topic_configs.ts",
    find: "this.newerOptionsOf(topic, partition) ?? ",
    put: "",
    breaks: "A batch escapes a topic's limits while the managers respond slowly.",
    killers: ["tests/queue/kafka/topic_settings_test.ts"],
  },
  {
    name: "leader-epoch-dropped-at-level-1",
    file: "lib/queue/broker/committed_offsets.ts",
    find: "hasEpoch && canLeaveFirstLevel",
    put: "false",
    breaks: "A commit in a new cluster loses its leader epoch if its coordinator is slow.",
    killers: ["tests/queue/kafka/committed_epoch_test.ts"],
  },
  {
    name: "cached-metadata-reports-unknown-topic",
    file: "lib/queue/kafka/unknown_partitions.ts",
    find: "topics === null || view.servesFromCache",
    put: "topics === null",
    breaks: "A topic that exists is reported as unknown while the managers are down.",
    killers: ["tests/queue/kafka/producing_test.ts"],
  },
  {
    name: "fenced-producer-gets-invalid-state",
    file: "lib/queue/kafka/producer_errors.ts",
    find: "current.producerEpoch === producerEpoch",
    put: "true",
    breaks: "Kafka Streams stops instead of rejoining its group.",
    killers: ["tests/queue/transactions/recreated_topic_slow_test.ts"],
  },
];
