/** These mutants delete the messages of jobs that are not finished. */

import type { Mutant } from "./mutant.ts";

const ROUNDS_TEST = "tests/broker/open_job_compaction_test.ts";
const FINDINGS_TEST = "tests/monitor/explain/jobs_cluster_test.ts";

export const jobOperationMutants: readonly Mutant[] = [
  {
    name: "dead-job-counts-as-finished",
    file: "lib/coordinator/jobs/service/finished_ranges.ts",
    find: 'jobs.state === "finished"',
    put: 'jobs.state !== "waiting"',
    breaks: "The message of a dead job is removed, so the job cannot be retried.",
    killers: ["tests/coordinator/jobs/finished_ranges_test.ts"],
  },
  {
    name: "one-coordinator-decides-what-is-finished",
    file: "lib/broker/retention/finished_offsets.ts",
    find: "common.intersection(next)",
    put: "next",
    breaks: "A message is removed although a group of another coordinator still needs it.",
    killers: [ROUNDS_TEST],
    filter: "while any work group",
  },
  {
    name: "silent-coordinator-means-no-group",
    file: "lib/broker/monitoring/job_gauges.ts",
    find: " || !isComplete",
    put: "",
    breaks: "Every queue is reported to have no group while a coordinator is unavailable.",
    killers: [FINDINGS_TEST],
    filter: "not said to lack a group",
  },
];
