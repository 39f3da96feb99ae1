/** These mutants let two jobs of one id run together, or let the wrong sender cancel a job. */

import type { Mutant } from "./mutant.ts";

const STEPS = "lib/coordinator/workflows";
const MIX = ["tests/verify/sim/mix/singletons_slow_test.ts"];

export const singletonMutants: readonly Mutant[] = [
  {
    name: "follower-overtakes-its-predecessor",
    file: `${STEPS}/replacements.ts`,
    find: "other < own ? !isDead(job) :",
    put: "other < own ? false :",
    breaks: "A job with follow starts while the job that it follows still runs.",
    killers: MIX,
  },
  {
    name: "retried-job-runs-beside-its-successor",
    file: `${STEPS}/replacements.ts`,
    find: '!isDead(job) : job.state === "leased";',
    put: "!isDead(job) : false;",
    breaks: "A dead job that is retried starts while the job that has taken its id runs.",
    killers: ["tests/coordinator/workflows/singletons_test.ts"],
  },
  {
    name: "unsealed-header-cancels-a-job",
    file: "lib/coordinator/jobs/dispatch/page_successions.ts",
    find: 'isSealed ? claim.kind : "wait"',
    put: "claim.kind",
    breaks: "A user who may only produce cancels any job whose id it knows.",
    killers: ["tests/protocol/access/singletons_test.ts"],
  },
  {
    name: "cancelled-parent-ends-before-its-children",
    file: `${STEPS}/job_record.ts`,
    find: "openChildSteps(record).length > 0;",
    put: "false;",
    breaks: "A child of a cancelled job overwrites the output of that job's replacement.",
    killers: ["tests/coordinator/workflows/cancellations_test.ts"],
  },
];
