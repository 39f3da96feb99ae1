/**
 * These mutants affect the cluster status, the handling of pauses of all servers, and the checks of
 * data directories.
 */

import type { Mutant } from "./mutant.ts";

const GROWTH = "tests/server/growth_test.ts";
const PAUSED = "tests/server/paused_test.ts";

export const operationsMutants: readonly Mutant[] = [
  {
    name: "healthy-during-growth",
    file: "lib/monitor/explain/cluster_state.ts",
    find: " || growthOf(status) !== null",
    put: "",
    breaks: "The status is HEALTHY while the first server is the only voter.",
    killers: [GROWTH],
  },
  {
    name: "uncommitted-vote-shown",
    file: "lib/queue/manager/cluster_views.ts",
    find: "pending.includes(member.replicaId)",
    put: "false",
    breaks: "The status shows three voting managers while the first one is still needed.",
    killers: [GROWTH],
  },
  {
    name: "wait-trusts-old-heartbeats",
    file: "lib/cli/cluster/status_wait.ts",
    find: "faultToleranceOf(evidence, waitedMs)",
    put: "faultToleranceOf(evidence)",
    breaks: "--wait returns at once after a disk was replaced, before anything is rebuilt.",
    killers: [GROWTH],
  },
  {
    name: "pause-taken-for-work",
    file: "lib/queue/broker/replicas/reconciler.ts",
    find: "Math.min(busyMs, MAX_TOTAL_PAUSE_MS)",
    put: "busyMs",
    breaks: "After a pause a broker creates no replicas for as long as the pause lasted.",
    killers: ["tests/queue/broker/reconciler_test.ts"],
  },
  {
    name: "pause-taken-for-running-time",
    file: "lib/base/time/running_time.ts",
    find: "if (gapMs > MAX_GAP_MS) {",
    put: "if (false) {",
    breaks: "After a pause, servers are replaced and the feature level is raised without the " +
      "required delay.",
    killers: [PAUSED],
  },
  {
    name: "other-directory-accepted",
    file: "lib/cli/server/server.ts",
    find: 'refuseOtherKind("server", flags.data);',
    put: "",
    breaks: "A server starts an empty cluster in the directory of a manager.",
    killers: ["tests/cli/directory_kind_test.ts"],
  },
  {
    name: "explain-hides-missing-metrics",
    file: "lib/monitor/explain/collect_evidence.ts",
    find: "lacksMetrics: true",
    put: "lacksMetrics: false",
    breaks: "A cluster is called healthy without a note that a server's queues were not checked.",
    killers: ["tests/monitor/explain/explain_test.ts"],
    filter: "came too late",
  },
];
