/** This module declares `trilog sim`, which runs the deterministic simulator. */

import { defineCommand } from "../lib/terminal/command.ts";
import { runSeeds } from "../lib/course/lab/deno_seeds.ts";
import { SIM_DETAILS } from "../lib/course/lab/sim_help.ts";
import { SYSTEMS } from "../lib/verify/sim/options.ts";

const flags = {
  seed: { type: "integer", min: 0, help: "seed that determines the entire run" },
  runs: {
    type: "integer",
    min: 1,
    help: "number of runs, with consecutive seeds starting at --seed (default: 1)",
  },
  for: { type: "duration", help: "run consecutive seeds until this time has passed" },
  faults: {
    type: "list",
    help: "draw faults from these kinds, apart from those that a scenario needs",
  },
  system: { type: "choice", choices: SYSTEMS, default: "atm", help: "the system to simulate" },
  with: { type: "list", help: "skip the seeds of the mix that lack one of these features" },
  keepGoing: { type: "boolean", help: "print only the failures, and continue after them" },
  plan: { type: "path", help: "run this stored plan of the mix instead of a seed" },
  savePlan: {
    type: "path",
    help: "write the shrunk plan of a failed run of the mix to this file; --json and " +
      "--keep-going shrink nothing, and so write no plan",
  },
  trace: { type: "path", help: "write every event of the run to this file (one run only)" },
  tla: {
    type: "path",
    help: "write a trace of the first Raft group to this file, for Raft's TLA+ specification",
  },
  html: { type: "path", help: "write an interactive HTML replay of the run to this file" },
} as const;

export const command = defineCommand({
  name: "sim",
  summary: "simulate a cluster under faults, with a virtual clock, network and disk",
  details: SIM_DETAILS,
  examples: [
    "trilog sim --seed 7",
    "trilog sim --seed 1 --runs 200 --faults power,partition",
    "trilog sim --seed 3 --system queue",
    "trilog sim --seed 3 --tla raft.jsonl",
    "trilog sim --seed 1 --runs 50 --system queue --html run.html",
    "trilog sim --seed 1 --runs 50 --system cluster",
    "trilog sim --seed 1 --for 10m --system mix --keep-going",
    "trilog sim --seed 1 --runs 20 --system mix --with sqs,crash --save-plan failure.json",
  ],
  flags,
  run: runSeeds,
});
