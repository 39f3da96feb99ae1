/** These mutants affect the errors of jobs, their redrive, and the limits of work groups. */

import type { Mutant } from "./mutant.ts";

const FOLDER = "lib/queue/coordinator/work_groups";
const FAILURES = ["tests/queue/work_groups/failures_test.ts"];
const LIMITS = ["tests/queue/work_groups/limits_test.ts"];

export const jobFailureMutants: readonly Mutant[] = [
  {
    name: "failed-cancellation-frees-id",
    file: "lib/queue/client/jobs/job_changes.ts",
    find: "(changed > 0 || options.freeFinishedId)",
    put: "true",
    breaks: "Cancelling a completed job frees its id, so the job can run again.",
    killers: ["tests/queue/work_groups/job_changes_test.ts"],
  },
  {
    name: "error-recorded-twice",
    file: `${FOLDER}/failures/failure_records.ts`,
    find: "if (recorded.has(`${number}/${offset}`)) continue;",
    put: "",
    breaks: "A report that arrives twice in one round is stored as two attempts.",
    killers: FAILURES,
  },
  {
    name: "errors-overflow-their-entry",
    file: `${FOLDER}/coordinator.ts`,
    find: "splice(0, countFitting(newRequests, writeBytes))",
    put: "splice(0)",
    breaks: "Errors are lost when many workers report failures at once.",
    killers: FAILURES,
  },
  {
    name: "retry-ignores-the-stamp",
    file: `${FOLDER}/job_search.ts`,
    find: " && spanValueOf(jobs) === expected.stamp",
    put: "",
    breaks: "A repeated request revives a job that has died again.",
    killers: FAILURES,
  },
  {
    name: "letter-finishes-a-retried-job",
    file: `${FOLDER}/failures/dead_letters.ts`,
    find: 'return job?.state === "dead" && job.diedAtMs === diedAtMs;',
    put: "return true;",
    breaks: "A job that is retried while its letter is sent never runs.",
    killers: FAILURES,
  },
  {
    name: "letter-keeps-its-expiry",
    file: `${FOLDER}/failures/dead_letter_message.ts`,
    find: "[\n  EXPIRES_HEADER,",
    put: "[",
    breaks: "A dead letter expires before anyone has seen it.",
    killers: FAILURES,
  },
  {
    name: "ordered-group-cancels-a-running-job",
    file: `${FOLDER}/job_search.ts`,
    find: 'state === "running" && settings.ordered',
    put: "false",
    breaks: "Two jobs with the same key run at the same time.",
    killers: ["tests/queue/work_groups/job_group_test.ts"],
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
  {
    name: "cancelled-job-frees-its-slot-at-once",
    file: `${FOLDER}/limits/group_limits.ts`,
    find: "running += this.cancelledRuns.count(name);",
    put: "",
    breaks: "The next job starts while a cancelled one still runs, beyond the concurrency limit.",
    killers: LIMITS,
  },
  {
    name: "new-limit-ends-a-pause",
    file: `${FOLDER}/limits/group_settings.ts`,
    find: "if (settings.isPausedUntilResume)",
    put: "if (false)",
    breaks: "An application that sets its concurrency limit at every start resumes a paused group.",
    killers: LIMITS,
  },
  {
    name: "rate-is-full-after-a-failover",
    file: `${FOLDER}/limits/group_limits.ts`,
    find: "new RateLimit(0, this.nowMs)",
    put: "new RateLimit(settings.rateLimit, this.nowMs)",
    breaks: "Each failover allows another period's jobs at once.",
    killers: LIMITS,
  },
  {
    name: "rate-allows-a-double-burst",
    file: `${FOLDER}/limits/rate_limit.ts`,
    find: "rateLimit - this.recentCount));",
    put: "rateLimit));",
    breaks: "Twice the limit starts within one period.",
    killers: LIMITS,
  },
];
