/**
 * This script (`deno task bench python`) measures the Python package: the cost of idle queues, two
 * processes against one, and trivial jobs and their adds beside Celery. It needs Linux and
 * `redis-server`, and installs Celery in ~/.cache.
 *
 * `--only` selects one of the parts idle, processes, celery and adds. `--jobs N` sets the jobs of
 * each round, and keeps the comparisons with Celery from being written into the manual.
 */

import { parseArgs } from "@std/cli/parse-args";
import { withHarness } from "../../harness/harness.ts";
import { compareAdds, compareWithCelery } from "./celery.ts";
import { measureIdleQueues } from "./idle.ts";
import { compareProcesses } from "./processes.ts";

const PARTS = {
  idle: measureIdleQueues,
  processes: compareProcesses,
  celery: compareWithCelery,
  adds: compareAdds,
};

const { only, jobs } = parseArgs(Deno.args, { string: ["only", "jobs"] });
const chosen = Object.entries(PARTS).filter(([name]) => only === undefined || name === only);
if (chosen.length === 0) {
  throw new Error(`Cannot run part ${only}: the parts are ${Object.keys(PARTS).join(", ")}`);
}
for (const [, part] of chosen) {
  await withHarness((harness) => part(harness, jobs === undefined ? null : Number(jobs)));
}
