/** These mutants let a server exceed its memory budget, or refuse work without need. */

import type { Mutant } from "./mutant.ts";

const GROUP = "lib/queue/broker/memory/raft_group_memory.ts";
const killers = ["tests/queue/broker/memory_slow_test.ts"];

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
  {
    name: "idle-table-keeps-old-bound",
    file: "lib/queue/coordinator/work_groups/coordinator.ts",
    find: "      this.bounds,\n",
    put: "",
    breaks: "After a restart with less memory, results are evicted only when the next job ends.",
    killers,
    filter: "new budget",
  },
  {
    name: "shares-are-divided-by-assignments",
    file: "lib/queue/coordinator/service/leaderships.ts",
    find: "options.clock, options.openCoordinatorPartitions",
    put: "options.clock, options.coordinatorPartitions",
    breaks: "A restarted broker evicts most results, and reads ahead far beyond its memory.",
    killers,
    filter: "heard from a manager",
  },
  {
    name: "leader-ignores-full-shares-of-followers",
    file: GROUP,
    find: " && !this.isUsedUp(share)) return;",
    put: ") return;",
    breaks: "The job ids of many topics together exceed the memory of a small follower.",
    killers,
    filter: "job ids of all topics",
  },
  {
    name: "free-pages-make-process-full",
    file: "lib/queue/broker/memory/process_guard.ts",
    find: "this.liveBytes / (budgetBytes * FULL_LIVE_FRACTION)",
    put: "Infinity",
    breaks: "A server whose allocator keeps free pages refuses new work until it is restarted.",
    killers: ["tests/queue/broker/process_guard_test.ts"],
  },
];
