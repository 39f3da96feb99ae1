/** These mutants keep data in memory for ever. They change no response. */

import type { Mutant } from "./mutant.ts";

export const leakMutants: readonly Mutant[] = [
  {
    name: "expired-ids-stay-in-memory",
    file: "lib/queue/partition/id_table.ts",
    find: "    this.ids.delete(id.key);\n",
    put: "",
    breaks: "A partition keeps every job id that it has ever seen.",
    killers: ["tests/verify/year/sample_slow_test.ts"],
  },
  {
    name: "deleted-group-keeps-its-orphan-time",
    file: "lib/queue/coordinator/work_groups/coordinator.ts",
    find: "collaborator.forget?.(group);",
    put: "collaborator === this.leaseExpiry || collaborator.forget?.(group);",
    breaks: "A coordinator keeps an entry for every work group that it has ever had.",
    killers: ["tests/queue/work_groups/leases_test.ts"],
  },
  {
    name: "idle-log-keeps-its-last-entry",
    file: "lib/consensus/raft/log.ts",
    find: "if (this.cache[this.head] === this.last) {",
    put: "if (false) {",
    breaks: "Every idle replica keeps the data of its last entry in memory.",
    killers: ["tests/consensus/raft/log_test.ts"],
  },
];
