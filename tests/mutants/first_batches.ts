/** These mutants make a Kafka producer lose a batch, store one twice, or stop. */

import type { Mutant } from "./mutant.ts";

const LEADER = "lib/broker/produce/first_batches.ts";
const killers = ["tests/gateways/kafka/first_batches_test.ts"];
const gapKillers = ["tests/gateways/kafka/sequence_gaps_test.ts"];

export const firstBatchMutants: readonly Mutant[] = [
  {
    name: "machine-lets-first-batch-be-overtaken",
    file: "lib/partition/machine.ts",
    find: "this.senders.producers.requireFirstSequence(header);",
    put: "",
    breaks: "A refused first batch is reported as delivered.",
    killers,
    seeds: [{ system: "producers", first: 1, count: 60 }],
  },
  {
    name: "batch-after-abort-is-overtaken",
    file: LEADER,
    find: "if (mayReuseSequence && isOldest === false) throw earlierBatchFirst(header);",
    put: "",
    breaks: "A transaction commits without its first batch, if that reuses a sequence number.",
    killers,
  },
  {
    name: "gap-is-reported-at-once",
    file: "lib/gateways/kafka/produce/producing.ts",
    find: "gaps.recordRefusal(incoming, previous) ? earlierBatchFirst(header) : thrown",
    put: "thrown",
    breaks: "After a short outage, librdkafka raises its epoch and stores a batch twice.",
    killers: gapKillers,
    seeds: [{ system: "producers", first: 1, count: 60 }],
  },
];
