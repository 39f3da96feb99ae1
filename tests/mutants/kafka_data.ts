/** These mutants affect the size of Fetch responses, leader hints, and recreated participants. */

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
];
