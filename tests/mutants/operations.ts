/** Mutants of what operators rely on: the status, pauses of all servers, data directories. */

import type { Mutant } from "./mutant.ts";

const GROWTH = "tests/server/growth_test.ts";
const PAUSED = "tests/server/paused_test.ts";

export const operationsMutants: readonly Mutant[] = [
  {
    name: "healthy-during-growth",
    file: "lib/tools/explain/cluster_state.ts",
    find: " || growthOf(status) !== null",
    put: "",
    breaks: "The status says HEALTHY while the first server is the only voter.",
    killers: [GROWTH],
  },
  {
    name: "uncommitted-vote-shown",
    file: "lib/queue/manager/manager.ts",
    find: "pending.includes(member.replicaId)",
    put: "false",
    breaks: "The status shows three voting managers while the first one is still needed.",
    killers: [GROWTH],
  },
  {
    name: "wait-trusts-old-heartbeats",
    file: "lib/tools/admin/status_wait.ts",
    find: "faultToleranceOf(evidence, waitedMs)",
    put: "faultToleranceOf(evidence)",
    breaks: "--wait returns at once after a disk was replaced, before anything is rebuilt.",
    killers: [GROWTH],
  },
  {
    name: "pause-taken-for-work",
    file: "lib/queue/broker/steering.ts",
    find: "Math.min(busyMs, LONGEST_REST_MS)",
    put: "busyMs",
    breaks: "After a pause a broker creates no replicas for as long as the pause lasted.",
    killers: ["tests/tools/sim/regressions_test.ts"],
    filter: "paused",
  },
  {
    name: "pause-taken-for-running-time",
    file: "lib/base/running_time.ts",
    find: "if (gapMs > LONGEST_GAP_MS) {",
    put: "if (false) {",
    breaks:
      "After a pause servers are replaced and the feature level rises without the waiting time.",
    killers: [PAUSED],
  },
  {
    name: "other-directory-accepted",
    file: "lib/tools/launch/server.ts",
    find: 'refuseOtherKind("server", flags.data);',
    put: "",
    breaks: "A server starts an empty cluster in the directory of a manager.",
    killers: ["tests/tools/cli/directory_kind_test.ts"],
  },
];
