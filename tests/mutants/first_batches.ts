/** These mutants let a Kafka producer's batch overtake its first one, or stop a forgotten producer. */

import type { Mutant } from "./mutant.ts";

const LEADER = "lib/queue/broker/first_batches.ts";
const ARRIVALS = "lib/queue/broker/arrivals.ts";
const killers = ["tests/queue/kafka/first_batches_test.ts"];

export const firstBatchMutants: readonly Mutant[] = [
  {
    name: "leader-lets-first-batch-be-overtaken",
    file: LEADER,
    find: "if (!mayResume) throw earlierBatchFirst(header);",
    put: "",
    breaks: "Below feature level 4, a refused first batch is reported as delivered.",
    killers,
    seeds: [{ system: "producers", first: 1, count: 8 }],
  },
  {
    name: "machine-lets-first-batch-be-overtaken",
    file: "lib/queue/partition/machine.ts",
    find: "this.senders.producers.requireFirstSequence(header);",
    put: "",
    breaks: "At feature level 4, a refused first batch is reported as delivered.",
    killers,
    seeds: [{ system: "producers", first: 2, count: 8 }],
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
];
