/** PURE. A server that two clusters claim keeps running, although both may acknowledge writes. */

import type { MetricFamily } from "../../../base/metrics.ts";
import { codeAndLevel } from "../catalog/mod.ts";
import type { Evidence, Finding } from "../evidence.ts";

export function hasClusterConflictIn(families: readonly MetricFamily[]): boolean {
  return families.find(({ name }) => name === "trilog_cluster_conflict")?.samples[0]?.value === 1;
}

export function explainClusterConflicts({ contacts }: Evidence): Finding[] {
  return [...contacts].flatMap(([id, { hasClusterConflict, ageMs }]): Finding[] =>
    !hasClusterConflict ? [] : [{
      ...codeAndLevel("cluster_conflict"),
      subject: id,
      text: `${id} has met a second cluster. Both clusters list the same server as a member, and ` +
        "both may acknowledge writes",
      fact: `${id} reported this in its metrics, and its log names the other cluster`,
      ageMs,
      advice: "Stop the cluster that you no longer need " +
        "(see docs/operations/recovery.md#a-second-cluster)",
      command: null,
    }]
  );
}
