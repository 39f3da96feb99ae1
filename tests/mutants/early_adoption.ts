/** These mutants mishandle the jobs that a coordinator of 0.10.0 has sent early. */

import type { Mutant } from "./mutant.ts";

const FOLDER = "lib/coordinator/jobs";
const KILLERS = ["tests/coordinator/jobs/early_adoption_test.ts"];

export const earlyAdoptionMutants: readonly Mutant[] = [
  {
    name: "new-coordinator-holds-nothing",
    file: `${FOLDER}/assembly.ts`,
    find: "this.early.isOnHold(group.name) || ",
    put: "",
    breaks: "After a failover, a job runs in two workers at once.",
    killers: KILLERS,
  },
  {
    name: "lost-delivery-is-not-adopted",
    file: "lib/coordinator/jobs/requests/request_intake.ts",
    find: "if (unrecorded.length > 0) await",
    put: "if (false) await",
    breaks: "The outcome of a job is ignored, and its attempt is not counted.",
    killers: KILLERS,
  },
];
