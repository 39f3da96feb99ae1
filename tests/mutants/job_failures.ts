/** These mutants affect the cancellation of jobs, their redrive, and the limits of work groups. */

import type { Mutant } from "./mutant.ts";

const FOLDER = "lib/coordinator/jobs";
const FAILURES = ["tests/coordinator/jobs/failures_test.ts"];
const LIMITS = ["tests/coordinator/jobs/limits_test.ts"];

export const jobFailureMutants: readonly Mutant[] = [
  {
    name: "failed-cancellation-frees-id",
    file: "lib/client/jobs/job_changes.ts",
    find: "(changed > 0 || options.freeFinishedId)",
    put: "true",
    breaks: "Cancelling a completed job frees its id, so the job can run again.",
    killers: ["tests/coordinator/jobs/job_changes_test.ts"],
  },
  {
    name: "letter-finishes-a-retried-job",
    file: `${FOLDER}/failures/dead_letters.ts`,
    find: 'return job?.state === "dead" && job.diedAtMs === diedAtMs;',
    put: "return true;",
    breaks: "A job that is retried and dies again while its letter is sent gets no second letter.",
    killers: FAILURES,
  },
  {
    name: "ordered-group-cancels-a-running-job",
    file: `${FOLDER}/job_actions.ts`,
    find: 'state === "running" && settings.ordered',
    put: "false",
    breaks: "Two jobs with the same key run at the same time.",
    killers: ["tests/coordinator/jobs/job_group_test.ts"],
    filter: "except in an ordered group",
  },
  {
    name: "concurrency-ignores-the-current-round",
    file: `${FOLDER}/limits/group_limits.ts`,
    find: "let running = this.uncommitted.get(name) ?? 0;",
    put: "let running = 0;",
    breaks: "Workers that ask at the same moment exceed the concurrency limit.",
    killers: LIMITS,
  },
];
