/** These mutants put back faults that the model test of jobs has found. */

import type { Mutant } from "./mutant.ts";

const CODE = "lib/coordinator/jobs";
const killers = ["model_test.ts", "model_slow_test.ts"].map((name) =>
  `tests/coordinator/jobs/model/${name}`
);

export const jobModelMutants: readonly Mutant[] = [
  {
    name: "failing-key-stops-all-keys",
    file: "lib/base/server_limits.ts",
    find: "blockedJobs: 1_000_000,",
    put: "blockedJobs: 10_000,",
    breaks: "The backlog of one failing key stops the jobs of all other keys.",
    killers,
    filter: "a failing key",
  },
  {
    name: "leaving-worker-keeps-jobs-in-flight",
    file: "lib/client/workers/job_prefetcher.ts",
    find: "if (!this.isConnected && !this.isFetching) return;",
    put: "if (!this.isConnected) return;",
    breaks: "A job that is on its way to a stopping worker loses an attempt without running.",
    killers,
    filter: "on its way",
  },
  {
    name: "backup-forgets-released-jobs",
    file: `${CODE}/table/work_table.ts`,
    find: "details?.wasDelivered ?? false",
    put: "false",
    breaks: "After a restore, a job that was running counts as never delivered, and loses its key.",
    killers: ["tests/coordinator/jobs/work_table_test.ts"],
  },
  {
    name: "third-level-forgets-released-jobs",
    file: `${CODE}/dispatch/key_recovery.ts`,
    find: "table.recordsAllDeliveries ? 0 : table.touchedTo",
    put: "0",
    breaks: "After an upgrade, the next job of a key overtakes one that was released.",
    killers: ["tests/coordinator/jobs/key_claims_test.ts"],
    filter: "that level 2 released",
  },
];
