/** These mutants let a server exceed its memory budget, or refuse work without need. */

import type { Mutant } from "./mutant.ts";

const GROUP = "lib/broker/memory/raft_group_memory.ts";

export const memoryMutants: readonly Mutant[] = [
  {
    name: "leader-ignores-follower-budgets",
    file: GROUP,
    find: "Math.min(...budgets.map((bytes) => bytes ?? Infinity))",
    put: "Infinity",
    breaks: "A leader with ample memory keeps more results than a small follower can hold.",
    killers: ["tests/verify/sim/mix/plans_slow_test.ts"],
    filter: "leader-ignores-follower-budgets",
  },
];
