/** These mutants lose or repeat dead letters that are in transit. */

import type { Mutant } from "./mutant.ts";

const GROUPS = ["tests/coordinator/jobs/dead_letters_slow_test.ts"];

export const deadLetterMutants: readonly Mutant[] = [
  {
    name: "group-deleted-before-letters",
    file: "lib/coordinator/jobs/removal_guard.ts",
    find: "if (obstacle) throw",
    put: "if (false) throw",
    breaks: "Deleting or resetting a group loses the dead letters in transit.",
    killers: GROUPS,
    filter: "cannot be written",
  },
  {
    name: "topic-deleted-before-letters",
    file: "lib/manager/topic_service.ts",
    find: "await this.prepareDeletion(request, call);",
    put: "",
    breaks: "Deleting a topic loses the dead letters in transit.",
    killers: GROUPS,
    filter: "deletions and resets wait",
  },
  {
    name: "second-level-letter-sent-again",
    file: "lib/coordinator/jobs/migrations/second_level_letters.ts",
    find: "return identities.has(letterIdentity(source, job.from, null));",
    put: "return false;",
    breaks: "The first coordinator after level 2 stores a batch of dead letters twice.",
    killers: ["tests/coordinator/jobs/second_level_letters_test.ts"],
  },
];
