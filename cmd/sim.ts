/** `trilog sim`: the deterministic simulator. */

import { defineCommand } from "../lib/tools/cli/command.ts";
import { wrapped } from "../lib/tools/cli/width.ts";
import { runSeeds } from "../lib/tools/lab/deno_seeds.ts";
import { DEPLOYMENT_FAULT_KINDS } from "../lib/tools/sim/deployment/options.ts";
import { FAULT_KINDS, SYSTEMS } from "../lib/tools/sim/options.ts";
import { TRANSACTION_FAULT_KINDS } from "../lib/tools/sim/transactions/options.ts";

const flags = {
  seed: { type: "integer", min: 0, required: true, help: "decides everything that happens" },
  runs: { type: "integer", min: 1, default: "1", help: "how many seeds, counting up from --seed" },
  faults: { type: "list", help: "only these kinds of faults" },
  system: { type: "choice", choices: SYSTEMS, default: "atm", help: "what is simulated" },
  trace: { type: "path", help: "write every event of the run to this file (one run only)" },
  tla: { type: "path", help: "write the first group as a trace of the Raft specification" },
  html: { type: "path", help: "write the run as a page that shows it, at what broke" },
} as const;

export const command = defineCommand({
  name: "sim",
  summary: "run a cluster on a virtual clock, network and disk, under faults",
  details: [
    "The same seed always gives the same run and the same trace hash. A failing run is",
    "made smaller and its faults are shown. Exit status 10: an invariant broke, 11: no",
    "progress after healing, 12: a node's code failed.",
    "",
    "The systems atm, kv and queue are groups on bare hosts. The system cluster is the",
    "whole: managers, brokers, topics and clients as their commands start them. Each seed",
    "switches some kinds of faults on; the run prints which. Kinds of atm, kv and queue:",
    ...listed(FAULT_KINDS),
    "Kinds of cluster:",
    ...listed(DEPLOYMENT_FAULT_KINDS),
    "The system servers is the same with `trilog server`, which grows from one to three.",
    "The system transactions is a small cluster with transactional clients. Its kinds:",
    ...listed(TRANSACTION_FAULT_KINDS),
    "",
    "--html writes the page of `trilog lab` with this run in it: the first that failed, or else",
    "the last one. It opens at the broken invariant.",
    "",
    "--tla writes the variables of raft.tla (currentTerm, votedFor, state, commitIndex, log)",
    "after each step, one JSON object a line; only faults that keep the members happen then.",
  ].join("\n"),
  examples: [
    "trilog sim --seed 7",
    "trilog sim --seed 1 --runs 200 --faults power,partition",
    "trilog sim --seed 3 --system queue",
    "trilog sim --seed 3 --tla raft.jsonl",
    "trilog sim --seed 1 --runs 50 --system queue --html run.html",
    "trilog sim --seed 1 --runs 50 --system cluster",
  ],
  flags,
  run: runSeeds,
});

/** Words in lines that are not too long for a terminal. */
function listed(words: readonly string[]): string[] {
  return wrapped(words.join(" "), 74).map((line) => `  ${line}`);
}
