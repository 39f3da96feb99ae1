/** PURE. In a cluster of two servers, the first reports the Raft groups in which it writes alone. */

import { labelOf, type MetricFamily } from "../../../base/metrics.ts";
import { counted } from "../../../base/text/units.ts";
import { codeAndLevel } from "../catalog/mod.ts";
import type { Contact, Evidence, Finding } from "../evidence.ts";

type Cause = keyof NonNullable<Contact["unprotectedGroups"]>;

export function unprotectedGroupsIn(families: readonly MetricFamily[]): Record<Cause, number> {
  const samples = families.find(({ name }) => name === "trilog_groups_unprotected")?.samples ?? [];
  const countOf = (cause: Cause) =>
    samples.find(({ labels }) => labelOf(labels, "cause") === cause)?.value ?? 0;
  return { joining: countOf("joining"), out_of_sync: countOf("out_of_sync") };
}

/** Returns the servers that acknowledge writes alone for this cause. */
export function loneWritersOf({ contacts }: Pick<Evidence, "contacts">, cause: Cause) {
  return [...contacts].flatMap(([id, { unprotectedGroups, ageMs }]) => {
    const groups = unprotectedGroups?.[cause] ?? 0;
    return groups === 0 ? [] : [{ id, groups, ageMs }];
  });
}

export function explainSecondReplicas(evidence: Evidence): Finding[] {
  return loneWritersOf(evidence, "out_of_sync").map(({ id, groups, ageMs }) => ({
    ...codeAndLevel("replica_out_of_sync"),
    subject: id,
    text:
      `${id} acknowledges writes alone, because the second server is out of sync. The loss of ` +
      "its disk would lose those writes",
    fact: `${id} reported this for ${counted(groups, "Raft group")} in its metrics`,
    ageMs,
    advice: "Check that the second server is running and has disk space. It catches up by itself",
    command: null,
  }));
}
