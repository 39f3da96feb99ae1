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
    killers: [PLANS],
    filter: "stalled-history-withholds-jobs",
  },
];
