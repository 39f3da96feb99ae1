/** These mutants make a Kafka producer lose a batch, store one twice, or stop. */

import type { Mutant } from "./mutant.ts";

const LEADER = "lib/queue/broker/produce/first_batches.ts";
const ARRIVALS = "lib/queue/broker/produce/arrivals.ts";
const GAPS = "lib/queue/kafka/produce/sequence_gaps.ts";
const killers = ["tests/queue/kafka/first_batches_test.ts"];
const gapKillers = ["tests/queue/kafka/sequence_gaps_test.ts"];

export const firstBatchMutants: readonly Mutant[] = [
  {
    name: "leader-lets-first-batch-be-overtaken",
    file: LEADER,
    find: "if (!mayResume) throw earlierBatchFirst(header);",
    put: "",
    breaks: "Below feature level 4, a refused first batch is reported as delivered.",
    killers,
    seeds: [{ system: "producers", first: 1, count: 60 }],
  },
  {
    name: "machine-lets-first-batch-be-overtaken",
    file: "lib/queue/partition/machine.ts",
    find: "this.senders.producers.requireFirstSequence(header);",
    put: "",
    breaks: "At feature level 4, a refused first batch is reported as delivered.",
    killers,
    seeds: [{ system: "producers", first: 1, count: 60 }],
  },
  {
    name: "idle-producer-counts-as-known",
    file: "lib/queue/partition/producers.ts",
    find: " || isOldEnough(timeMs - lastBatchOf(producer).timeMs);",
    put: ";",
    breaks: "A batch skips a sequence number if its producer expires just before it is applied.",
    killers,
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
    name: "any-retry-resumes-producer",
    file: ARRIVALS,
    find: "isRetry ? pending.length === 0 :",
    put: "isRetry ? true :",
    breaks: "A delayed copy of a batch overtakes an earlier batch that is still being retried.",
    killers,
  },
  {
    name: "arrival-of-earlier-term-counts",
    file: ARRIVALS,
    find: "this.find(sequence)?.term === term",
    put: "this.find(sequence) !== undefined",
    breaks: "A batch overtakes an earlier one that went to the leader of another term.",
    killers,
  },
  {
    name: "gap-is-reported-at-once",
    file: "lib/queue/kafka/produce/producing.ts",
    find: "gaps.recordRefusal(incoming, previous) ? earlierBatchFirst(header) : thrown",
    put: "thrown",
    breaks: "After a short outage, librdkafka raises its epoch and stores a batch twice.",
    killers: gapKillers,
    seeds: [{ system: "producers", first: 1, count: 60 }],
  },
  {
    name: "gap-never-ends",
    file: GAPS,
    find: "return previous?.connection !== connection && nowMs - sinceMs < DELAYED_COPY_MS;",
    put: "return true;",
    breaks: "After an unclean recovery, a producer retries its next batch until it times out.",
    killers: gapKillers,
  },
  {
    name: "delayed-copy-confirms-gap",
    file: GAPS,
    find: "previous?.connection !== connection &&",
    put: "previous === undefined &&",
    breaks: "A delayed copy of a batch makes librdkafka raise its epoch and store a batch twice.",
    killers: gapKillers,
  },
  {
    name: "overtaken-retry-is-out-of-order",
    file: "lib/queue/kafka/produce/producing.ts",
    find: "if (isJava && partition",
    put: "if (false && partition",
    breaks: "The Java client retries a stored batch until it times out.",
    killers: gapKillers,
  },
  {
    name: "new-id-for-all-partitions",
    file: "lib/queue/kafka/remote/producer.ts",
    find: "this.positions.delete(topicPartition);",
    put: "this.positions.clear();",
    breaks: "A mirror stores a batch twice if another partition needs a new producer id meanwhile.",
    killers: ["tests/queue/kafka/remote_producer_test.ts"],
  },
];
