/** These mutants affect the settings of SQS queues, and repeated receives. */

import type { Mutant } from "./mutant.ts";

export const sqsDeliveryMutants: readonly Mutant[] = [
  {
    name: "sqs-outdated-settings-return",
    file: "lib/coordinator/sqs_queues/queue_groups.ts",
    find: "if (entry?.id === id) return redriveIn(this.topics.current!.byName, entry);",
    put: "return requested.redrive;",
    breaks: "The cache of another server brings back a redrive policy that was removed.",
    killers: ["tests/gateways/sqs/attribute_changes_test.ts"],
  },
  {
    name: "sqs-unconfirmed-retention-applies",
    file: "lib/coordinator/sqs_queues/queue_groups.ts",
    find: "knownMs + this.topics.overdueMs",
    put: "knownMs",
    breaks: "Without the managers, the old cache of an idle server discards messages.",
    killers: ["tests/gateways/sqs/attribute_changes_test.ts"],
  },
  {
    name: "sqs-retried-receive-revealed",
    file: "lib/coordinator/sqs_queues/receive_attempts.ts",
    find: "this.supersede(known.requestId);\n    return this.responseOf(\n      known,\n" +
      "      await this.hideAgain(group, known, messages, () => visibilityMs, known.requestId),",
    put:
      "return this.responseOf(known, await this.hideAgain(group, known, messages, () => visibilityMs),",
    breaks:
      "A server that has lost a response reveals the messages that the client's retry has got.",
    killers: ["tests/coordinator/sqs_queues/fifo_test.ts"],
  },
  {
    name: "sqs-failover-forgets-a-retried-receive",
    file: "lib/coordinator/sqs_queues/sqs_dispatcher.ts",
    find: "supersedes !== null",
    put: "false",
    breaks: "After a failover, a server reveals the messages that the client's retry has got.",
    killers: ["tests/coordinator/sqs_queues/fifo_test.ts"],
  },
];
