/** These mutants affect the copying of finished jobs to a history, and its gaps. */

import type { Mutant } from "./mutant.ts";

const GROUPS = "lib/coordinator/jobs";
const PLANS = "tests/verify/sim/mix/plans_slow_test.ts";

export const jobHistoryMutants: readonly Mutant[] = [
  {
    name: "refused-entries-count-as-copied",
    file: `${GROUPS}/history/history_writer.ts`,
    find: "this.options);\n    }\n  }",
    put: "this.options).catch(() => false);\n    }\n  }",
    breaks: "A job whose entry was refused has neither an entry nor a gap.",
    killers: [PLANS],
    filter: "refused-entries-count-as-copied",
  },
  {
    name: "stalled-history-withholds-jobs",
    file: `${GROUPS}/assembly.ts`,
    find: "this.early.isOnHold(group.name) || this.steps",
    put: "this.history.failureOf(group.name) !== null || " +
      "this.options.machine.results.of(group.name)?.hasUnfinishedHistory || " +
      "this.early.isOnHold(group.name) || this.steps",
    breaks: "No job starts while the history's topic takes no entries.",
    killers: ["tests/coordinator/jobs/history/copying_test.ts"],
    filter: "jobs start while",
  },
  {
    name: "read-misses-deferred-entries",
    file: "lib/broker/fetch/deferred_entries.ts",
    find: "if (mayDefer) (this.coordinators ??= new Set()).add(coordinator);",
    put: "void coordinator;",
    breaks: "A reader of a history gets an entry up to 15 seconds late.",
    killers: [PLANS],
    filter: "read-misses-deferred-entries",
  },
  {
    name: "deferred-results-expire",
    file: `${GROUPS}/results/group_results.ts`,
    find: "return (this.oldest?.sequence ?? -1) >= (this.cursor?.next ?? Infinity);",
    put: "return false;",
    breaks: "A history has a gap after its servers have been down or asleep.",
    killers: [PLANS],
    filter: "deferred-results-expire",
  },
];
