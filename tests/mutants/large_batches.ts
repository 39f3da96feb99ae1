/** These mutants affect the storage and the limits of large batches. */

import type { Mutant } from "./mutant.ts";

const killers = ["tests/queue/broker/large_batches_test.ts"];

export const largeBatchMutants: readonly Mutant[] = [
  {
    name: "large-batch-ignores-limit",
    file: "lib/queue/broker/produce/large_batches.ts",
    find: "if (reason !== null) throw overLimitError(this.partition, reason);",
    put: "",
    breaks: "A topic accepts messages above its limit.",
    killers,
  },
  {
    name: "large-batch-indexed-at-last-entry",
    file: "lib/queue/partition/machine.ts",
    find: "const index = context.index - command.pieces;",
    put: "const index = context.index;",
    breaks: "A large message cannot be read.",
    killers,
  },
  {
    name: "size-limit-cuts-large-batch",
    file: "lib/queue/broker/retention/retention.ts",
    find: "const start = batchStartOf(partition, index);",
    put: "const start = index;",
    breaks: "Retention by size deletes the newest message.",
    killers,
  },
  {
    name: "large-message-sent-to-older-client",
    file: "lib/queue/broker/compat/contiguous_batches.ts",
    find: "if (isLargeMessage(value, recordBytes)) {",
    put: "if (false) {",
    breaks: "An older client takes a large message for a corrupt batch.",
    killers,
  },
];
