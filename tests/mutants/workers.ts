/** These mutants affect handlers that have lost their jobs, or that stop their workers. */

import type { Mutant } from "./mutant.ts";

const HANDLERS = "tests/coordinator/jobs/handlers_test.ts";

export const workerMutants: readonly Mutant[] = [
  {
    name: "aborted-handler-finishes-its-job",
    file: "lib/client/workers/job.ts",
    find: "this.mayHaveStoppedEarly || mayLackStep",
    put: "mayLackStep",
    breaks: "A handler that returns early because its lease was lost finishes the job.",
    killers: [HANDLERS],
  },
  {
    name: "lost-lease-not-signalled",
    file: "lib/client/workers/job_prefetcher.ts",
    find: "        this.runningJobs.abortLost(job);\n",
    put: "",
    breaks: "The handler of a cancelled job is never told to stop.",
    killers: [HANDLERS],
  },
  {
    name: "stop-waits-for-its-caller",
    file: "lib/client/application_calls.ts",
    find: "if (wholeStackTrace().includes(this.frameName)) return this.earlyStops?.add(stopped);",
    put: "",
    breaks: "A handler that awaits its worker's stop loses its job after the grace period.",
    killers: ["tests/client/own_callbacks_test.ts"],
  },
];
