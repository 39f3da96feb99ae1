/** This module lists all scenarios, in the order of the results table. */

import { kvScenarios } from "../../lib/course/scenarios/kv/kv_scenarios.ts";
import { raftAgreement } from "../../lib/course/scenarios/raft_agreement.ts";
import { raftCrashes } from "../../lib/course/scenarios/raft_crashes.ts";
import { manyElections, raftElections } from "../../lib/course/scenarios/raft_elections.ts";
import { raftLeases } from "../../lib/course/scenarios/raft_leases.ts";
import { raftSnapshots } from "../../lib/course/scenarios/raft_snapshots.ts";
import type { Scenario } from "../../lib/course/scenarios/world.ts";

export const raftScenarios: readonly Scenario[] = [
  ...raftElections,
  ...raftAgreement,
  ...raftCrashes,
  ...raftSnapshots,
  ...raftLeases,
];

/**
 * The scenarios that are separate tests. "many elections" is excluded because it would match the
 * filter for the two basic ones.
 */
export const raftTests: readonly Scenario[] = raftScenarios.filter((one) => one !== manyElections);

export const scenarios: readonly Scenario[] = [...raftScenarios, ...kvScenarios];
