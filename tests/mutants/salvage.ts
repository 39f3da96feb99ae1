/** These mutants break the salvage of corrupt logs. */

import type { Mutant } from "./mutant.ts";

export const salvageMutants: readonly Mutant[] = [
  {
    name: "salvage-keeps-superseded-entries",
    file: "lib/consensus/storage/recovery/damaged_log.ts",
    find: "followsLoss && newest?.term !== term",
    put: "false",
    breaks: "A salvage serves an entry that a later leader had replaced.",
    killers: ["tests/consensus/storage/damaged_log_test.ts"],
  },
  {
    name: "salvage-leaves-transactions-open",
    file: "lib/broker/recovery/salvage.ts",
    find: "if (outcome.isCut) machine.abortOpenTransactions();",
    put: "",
    breaks: "The next commit of a producer delivers its aborted messages.",
    killers: ["tests/broker/salvage_history_test.ts"],
  },
  {
    name: "salvage-at-a-released-level",
    file: "lib/manager/metadata/recoveries.ts",
    find: "level >= SALVAGE_LEVEL ||",
    put: "true ||",
    breaks: "Managers of two releases disagree about a recovery.",
    killers: ["tests/manager/metadata/recoveries_test.ts"],
  },
];
