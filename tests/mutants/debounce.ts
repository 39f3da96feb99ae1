/** This module lists the mutants of debouncing. */

import type { Mutant } from "./mutant.ts";

const GROUPS = "lib/coordinator/jobs";
const DEBOUNCER = `${GROUPS}/dispatch/debouncer.ts`;
const killers = ["tests/coordinator/jobs/debounce_test.ts"];

export const debounceMutants: readonly Mutant[] = [
  {
    name: "shorter-quiet-time-reorders-key",
    file: DEBOUNCER,
    find: "Math.max(quietEndMs, burst.notBeforeMs)",
    put: "quietEndMs",
    breaks: "After the quiet time is shortened, a job runs before an older one that it has spared.",
    killers: ["tests/verify/sim/mix/plans_slow_test.ts"],
    filter: "shorter-quiet-time-reorders-key",
  },
  {
    name: "signalled-job-is-superseded",
    file: `${GROUPS}/superseding.ts`,
    find: "records.get(number, from) === undefined && ",
    put: "",
    breaks: "An entry stores a signal for a job, and supersedes that job.",
    killers,
    filter: "state machine",
  },
  {
    name: "job-superseded-without-successor",
    file: `${GROUPS}/superseding.ts`,
    find: " && isUnfinished(owner, successor!)",
    put: "",
    breaks: "A job is superseded although the admission of its successor had no effect.",
    killers,
    filter: "state machine",
  },
];
