/** These mutants make jobs lose attempts without having run. */

import type { Mutant } from "./mutant.ts";

const CODE = "lib/coordinator/jobs";
const RULE = `${CODE}/failures/unreported.ts`;
const TEST = "tests/coordinator/jobs/unreported_test.ts";

export const unreportedMutants: readonly Mutant[] = [
  {
    name: "orphan-loses-an-attempt",
    file: RULE,
    find: "before it responded.\n      return false;",
    put: "before it responded.\n      return true;",
    breaks: "A job dies without having run if its coordinator fails before it responds.",
    killers: [TEST],
  },
  {
    name: "prefetched-jobs-time-out",
    file: RULE,
    find: "if (isSuspect) return true;",
    put: 'if (isSuspect || end.cause === "timeout") return true;',
    breaks: "One handler that holds the event loop fails all jobs that its worker has prefetched.",
    killers: [TEST],
  },
  {
    name: "job-behind-others-times-out",
    file: RULE,
    find: " && !end.lease.isBehindOthers",
    put: "",
    breaks: "One job that hangs fails all jobs of its response.",
    killers: [TEST],
  },
];
