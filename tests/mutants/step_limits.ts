/** This module lists the mutants of the limits of job records and of the outbox. */

import type { Mutant } from "./mutant.ts";

const KILLERS = ["tests/coordinator/workflows/step_limits_test.ts"];

export const stepLimitMutants: readonly Mutant[] = [
  {
    name: "early-signals-withhold-their-jobs",
    file: "lib/coordinator/workflows/step_limits.ts",
    find: "bytes - earlyBytes",
    put: "bytes",
    breaks: "Signals for jobs that have not started keep those jobs from ever starting.",
    killers: KILLERS,
  },
  {
    name: "revived-jobs-wait-for-withheld-ones",
    file: "lib/coordinator/jobs/dispatch/ordered_jobs.ts",
    find: "this.locks.hasReturning && this.options.startsOnlyChildren()",
    put: "false",
    breaks: "At the limit on records, an ordered group never runs the dead jobs that are retried.",
    killers: KILLERS,
    filter: "dead jobs that are retried",
  },
  {
    name: "delayed-save-overwrites-cursor",
    file: "lib/coordinator/workflows/step_writes.ts",
    find: "lastSave.sequence >= sequence",
    put: "lastSave.sequence === sequence",
    breaks: "A delayed save moves a cursor back, so that saved work is repeated.",
    killers: ["tests/coordinator/workflows/changes_test.ts"],
  },
];
