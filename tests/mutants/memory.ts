/** These mutants let a server exceed its memory budget, or refuse work without need. */

import type { Mutant } from "./mutant.ts";

const GROUP = "lib/queue/broker/memory/raft_group_memory.ts";
const killers = ["tests/queue/broker/memory_slow_test.ts"];
const transitKillers = ["tests/queue/broker/transit_memory_test.ts"];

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
  {
    name: "young-garbage-causes-full-collections",
    file: "lib/queue/broker/memory/process_guard.ts",
    find: "      this.runtime.collector!.collectYoung();\n",
    put: "",
    breaks: "A server near its budget spends a quarter of its time in full collections.",
    killers: ["tests/queue/broker/process_guard_test.ts"],
  },
  {
    name: "missing-replica-evicts-results",
    file: "lib/queue/coordinator/service/table_limits.ts",
    find: "Math.max(equalBytes, keptBytes)",
    put: "equalBytes",
    breaks: "A leader whose broker lacks one coordinator partition evicts most of its results.",
    killers: ["tests/base/memory_budget_test.ts"],
  },
  {
    name: "fetches-ignore-unread-responses",
    file: "lib/queue/broker/fetch/response_path.ts",
    find: "connection.queuedBytes < maxUnreadBytes",
    put: "true",
    breaks: "A small server disconnects a consumer that reads the backlogs of many partitions.",
    killers: transitKillers,
  },
  {
    name: "kafka-responses-ignore-budget",
    file: "lib/queue/kafka/gateway.ts",
    find: "new UnreadResponses(host.clientsBufferBytes)",
    put: "new UnreadResponses()",
    breaks: "A small server disconnects Kafka consumers that read a backlog at the same time.",
    killers: transitKillers,
  },
  {
    name: "scans-keep-all-their-pages",
    file: "lib/queue/coordinator/work_groups/dispatch/partition_scan.ts",
    find: "    if (!this.mayKeep(records)) return;\n",
    put: "",
    breaks: "Workers that start on many backlogs make a small server hold a large batch of each.",
    killers: transitKillers,
  },
];
