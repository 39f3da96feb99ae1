/** These mutants let the user of a queue read about topics and groups, or the reverse. */

import type { Mutant } from "./mutant.ts";

const killers = ["tests/queue/results/queue_terms_test.ts"];

export const queueTermMutants: readonly Mutant[] = [
  {
    name: "queue-errors-name-groups",
    file: "lib/queue/client/queues/queue_errors.ts",
    find: "return withMessage(thrown, message);",
    put: "return thrown;",
    breaks: "The errors of a queue object name only its topic, its group or a partition.",
    killers,
  },
  {
    name: "warnings-name-groups",
    file: "lib/queue/client/queues/queue_lookup.ts",
    find: "kind === null ? warnings :",
    put: "kind !== undefined ? warnings :",
    breaks: "The warnings of commands and of the HTTP API call a queue a group.",
    killers,
  },
  {
    name: "every-group-is-a-queue",
    file: "lib/queue/protocol/jobs/queue_terms.ts",
    find: 'if (topics.every((topic) => topic === group)) return "queue";',
    put: 'if (topics.length > 0) return "queue";',
    breaks: "Commands call a work group that reads a stream a queue.",
    killers,
  },
];
