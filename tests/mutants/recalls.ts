/** These mutants let a wiped founder start a second cluster, or let a recall stop the wrong node. */

import type { Mutant } from "./mutant.ts";

const NODE = "lib/consensus/node";
const SIMULATED = ["tests/server/wiped_founder_slow_test.ts"];

export const recallMutants: readonly Mutant[] = [
  {
    name: "founder-does-not-listen",
    file: `${NODE}/bootstrap.ts`,
    find: "if (!this.isListening) await this.attempt();",
    put: "await this.attempt();",
    breaks: "A wiped founder bootstraps a second cluster before a recall can reach it.",
    killers: SIMULATED,
    filter: "is reachable founds nothing",
  },
  {
    name: "bootstrap-false-is-ignored",
    file: `${NODE}/bootstrap.ts`,
    find: "this.options.bootstrap === false",
    put: "false",
    breaks: "A founder that may not bootstrap starts a second cluster during a partition.",
    killers: SIMULATED,
    filter: "waits out any partition",
  },
  {
    name: "unconfirmed-recall-stops-node",
    file: `${NODE}/other_clusters.ts`,
    find: 'if (!isConfirmed) return "solitary";',
    put: "",
    breaks: "One survivor without a majority stops a running cluster of one member.",
    killers: SIMULATED,
    filter: "a late recall",
  },
  {
    name: "recall-stops-node-with-company",
    file: `${NODE}/other_clusters.ts`,
    find: 'if (!await this.isSolitary()) return "conflict";',
    put: "",
    breaks: "An old cluster stops a healthy member of another one that reuses its address.",
    killers: ["tests/apps/library/recall_test.ts"],
    filter: "has company",
  },
];
