/**
 * These mutants put back the faults that the model test of jobs was built to find, and those that it
 * has found since.
 */

import { jobFailureMutants } from "./job_failures.ts";
import { jobSupplyMutants } from "./job_supply.ts";
import type { Mutant } from "./mutant.ts";
import { workerMutants } from "./workers.ts";

const CODE = "lib/queue/coordinator/work_groups";
const killers = ["model_test.ts", "model_slow_test.ts"].map((name) =>
  `tests/queue/job_model/${name}`
);

/** The names of other files' mutants, each with a part of the name of the scenario that kills it. */
const KNOWN_FAULTS = {
  "retries-come-before-fresh-jobs": "retries do not starve",
  "priorities-are-strict": "a busy high priority",
  "prefetched-job-loses-an-attempt": "a poison job",
  "crashed-member-leaves-no-suspects": "a poison job",
  "disconnected-member-keeps-its-fetch": "an abandoned long poll",
  "letter-keeps-its-expiry": "dead letters keep",
  "short-jobs-count-as-idle": "--idle",
  "keys-are-not-recovered": "of an ordered group",
};
const others = [...jobFailureMutants, ...jobSupplyMutants, ...workerMutants];

export const jobModelMutants: readonly Mutant[] = [
  ...Object.entries(KNOWN_FAULTS).map(([name, filter]) => ({
    ...others.find((mutant) => mutant.name === name)!,
    name: `model-${name}`,
    killers,
    filter,
  })),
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
    file: "lib/queue/client/workers/job_prefetcher.ts",
    find: "if (!this.isConnected && !this.isFetching) return;",
    put: "if (!this.isConnected) return;",
    breaks: "A job that is on its way to a stopping worker loses an attempt without running.",
    killers,
    filter: "on its way",
  },
  {
    name: "leaving-worker-is-served",
    file: "lib/queue/coordinator/work_groups/requests/job_assignment.ts",
    find: "if (worker.hasSuperseded(request)) dismiss(pending);",
    put: "",
    breaks: "A worker gets a job in the round in which it leaves, and never runs or releases it.",
    killers: ["tests/queue/work_groups/leases_test.ts"],
  },
  {
    name: "backup-forgets-released-jobs",
    file: `${CODE}/table/work_table.ts`,
    find: "details?.wasDelivered ?? false",
    put: "false",
    breaks: "After a restore, a job that was running counts as never delivered, and loses its key.",
    killers: ["tests/queue/work_groups/work_table_test.ts"],
  },
  {
    name: "third-level-forgets-released-jobs",
    file: `${CODE}/dispatch/key_recovery.ts`,
    find: "table.recordsAllDeliveries ? 0 : table.touchedTo",
    put: "0",
    breaks: "After an upgrade, the next job of a key overtakes one that was released.",
    killers,
    filter: "when the level rises",
  },
];
