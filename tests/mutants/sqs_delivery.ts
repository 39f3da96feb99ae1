/** These mutants affect delayed messages and dead letters. */

import type { Mutant } from "./mutant.ts";

const DUE_TIMES = "lib/queue/coordinator/sqs_queues/fifo_due_times.ts";
const killers = ["tests/queue/sqs/fifo_delays_slow_test.ts"];

export const sqsDeliveryMutants: readonly Mutant[] = [
  {
    name: "sqs-move-ends-by-count",
    file: "lib/queue/coordinator/sqs_queues/message_mover.ts",
    find: 'if (hasAny(["invisible", "leased"])) return "hidden";',
    put: "",
    breaks: "A move task completes with later arrivals, and leaves a hidden message behind.",
    killers: ["tests/queue/sqs/dead_letters_test.ts"],
  },
  {
    name: "sqs-outdated-settings-return",
    file: "lib/queue/coordinator/sqs_queues/queue_groups.ts",
    find: "if (entry?.id === id) return redriveIn(this.topics.current!.byName, entry);",
    put: "return requested.redrive;",
    breaks: "The cache of another server brings back a redrive policy that was removed.",
    killers: ["tests/queue/sqs/attribute_changes_test.ts"],
  },
  {
    name: "sqs-unconfirmed-retention-applies",
    file: "lib/queue/coordinator/sqs_queues/queue_groups.ts",
    find: "knownMs + this.topics.overdueMs",
    put: "knownMs",
    breaks: "Without the managers, the old cache of an idle server discards messages.",
    killers: ["tests/queue/sqs/attribute_changes_test.ts"],
  },
  {
    name: "sqs-topic-retention-ignored",
    file: "lib/queue/coordinator/sqs_queues/queue_groups.ts",
    find: "? entry.retentionMs",
    put: "? requested.retentionMs",
    breaks: "A queue discards messages by a retention time that another protocol has raised.",
    killers: ["tests/queue/sqs/attribute_changes_test.ts"],
  },
  {
    name: "sqs-retried-receive-revealed",
    file: "lib/queue/coordinator/sqs_queues/receive_attempts.ts",
    find: "this.supersede(known.requestId);\n    return this.responseOf(\n      known,\n" +
      "      await this.hideAgain(group, known, messages, () => visibilityMs, known.requestId),",
    put:
      "return this.responseOf(known, await this.hideAgain(group, known, messages, () => visibilityMs),",
    breaks:
      "A server that has lost a response reveals the messages that the client's retry has got.",
    killers: ["tests/queue/sqs_queues/fifo_test.ts"],
  },
  {
    name: "sqs-release-overtakes-a-retried-receive",
    file: "lib/queue/coordinator/sqs_queues/receive_attempts.ts",
    find: "this.superseded.has(requestId)",
    put: "false",
    breaks: "A release reveals the messages of a client's retry whose entry is not yet committed.",
    killers: ["tests/queue/sqs_queues/fifo_test.ts"],
  },
  {
    name: "sqs-failover-forgets-a-retried-receive",
    file: "lib/queue/coordinator/sqs_queues/sqs_dispatcher.ts",
    find: "supersedes !== null",
    put: "false",
    breaks: "After a failover, a server reveals the messages that the client's retry has got.",
    killers: ["tests/queue/sqs_queues/fifo_test.ts"],
  },
  {
    name: "sqs-delay-reorders",
    file: "lib/queue/sqs/actions/outgoing_message.ts",
    find: "queue.isFifo && delayMs > 0",
    put: "false",
    breaks: "A message of a FIFO queue overtakes an earlier one that has a longer delay.",
    killers,
  },
  {
    name: "sqs-delay-forgotten-in-failover",
    file: DUE_TIMES,
    find: "job.dueAtMs > nowMs",
    put: "false",
    breaks: "A message that is sent after a failover overtakes the delayed ones.",
    killers,
  },
  {
    name: "sqs-delay-outlives-purge",
    file: DUE_TIMES,
    find: 'table.count("waiting") > 0',
    put: "true",
    breaks: "New messages wait for the delay of purged ones.",
    killers,
  },
  {
    name: "sqs-dead-message-stranded",
    file: "lib/queue/coordinator/sqs_queues/queue_groups.ts",
    find: "Boolean(stored?.deadLetters)",
    put: "false",
    breaks: "A message that was on its way to a deleted dead-letter queue is never seen again.",
    killers: ["tests/queue/sqs/dead_letters_test.ts"],
  },
  {
    name: "sqs-missing-partition-is-internal",
    file: "lib/queue/sqs/errors.ts",
    find: 'no_such_partition: "ServiceUnavailable",',
    put: "",
    breaks: "A send fails with an internal error if its queue returns with fewer partitions.",
    killers: ["tests/queue/sqs/lost_responses_test.ts"],
  },
];
