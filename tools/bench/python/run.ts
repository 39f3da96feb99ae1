/**
 * This script (`deno task bench python`) measures the Python package: the cost of idle queues, two
 * processes against one, and trivial jobs and their adds beside Celery. It needs Linux and
 * `redis-server`, and installs Celery in ~/.cache.
 *
 *     --only PART,...   any of idle, processes, celery and adds (default: all)
 *     --rounds N        the number of rounds of processes and celery (default 3)
 *     --jobs N          the jobs of each round, which keeps the tables out of the manual
 */

import { parseArgs } from "@std/cli/parse-args";
import { withHarness } from "../../harness/harness.ts";
import { refuse } from "../figures.ts";
import { compareAdds, compareWithCelery } from "./celery.ts";
import { measureIdleQueues } from "./idle.ts";
import { compareProcesses } from "./processes.ts";

const PARTS = {
  idle: measureIdleQueues,
  processes: compareProcesses,
  celery: compareWithCelery,
  adds: compareAdds,
};

const NAMES = Object.keys(PARTS);

const flags = parseArgs(Deno.args, {
  string: ["only", "jobs", "rounds"],
  default: { only: NAMES.join(), rounds: "3" },
});
const [names, rounds] = [String(flags.only).split(","), Number(flags.rounds)];
const jobs = flags.jobs === undefined ? null : Number(flags.jobs);
if (names.some((name) => !NAMES.includes(name))) refuse(`--only takes ${NAMES.join(", ")}`);
if (!Number.isInteger(rounds) || rounds < 1) refuse("--rounds takes a whole number from 1");
for (const [name, part] of Object.entries(PARTS)) {
  if (names.includes(name)) await withHarness((harness) => part(harness, jobs, rounds));
}
