/**
 * These tests run the Raft scenarios in virtual time with three seeds each. `deno task scenarios`
 * runs more seeds.
 */

import { manyElections } from "../../lib/course/scenarios/raft_elections.ts";
import { raftTests } from "./scenarios.ts";
import { play, type Scenario } from "../../lib/course/scenarios/world.ts";

const SEEDS = [1, 2, 3];

async function playAll(scenario: Scenario): Promise<void> {
  for (const seed of SEEDS) await play(scenario, seed, false);
}

for (const scenario of raftTests) {
  Deno.test(scenario.name, () => playAll(scenario));
}

// This scenario is a step inside a differently named test, so that `--filter election` selects only
// the two basic ones above.
Deno.test("leaders of seven servers", async (test) => {
  await test.step(manyElections.name, () => playAll(manyElections));
});
