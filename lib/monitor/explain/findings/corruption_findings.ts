/**
 * PURE. This module reports corruption that only the background scan has found. Such a replica keeps
 * running, so the managers know nothing about it.
 */

import { labelOf, type MetricFamily } from "../../../base/metrics.ts";
import { codeAndLevel } from "../catalog/mod.ts";
import type { Evidence, Finding } from "../evidence.ts";

export function corruptGroupsIn(families: readonly MetricFamily[]): string[] {
  const family = families.find(({ name }) => name === "trilog_replica_corrupt");
  return (family?.samples ?? []).map(({ labels }) => labelOf(labels, "group"));
}

export function explainCorruption({ contacts, status }: Evidence): Finding[] {
  return [...contacts].flatMap(([id, { corruptGroups = [], ageMs }]) =>
    corruptGroups.map((group): Finding => {
      const owner = status.partitions.find(({ raftGroupId }) =>
        group.startsWith(`${raftGroupId}@`)
      );
      const name = owner === undefined
        ? `Raft group ${group}`
        : `${owner.topic}/${owner.partition}`;
      return {
        ...codeAndLevel("log_corrupt"),
        subject: id,
        text:
          `The log of ${name} on ${id} has corrupt entries, and no other replica can repair them`,
        fact: `the background scan of ${id} found them, and its log names the file`,
        ageMs,
        advice: "Take a backup before you restart the server, and check the disk. A partition " +
          "stops when these entries are read, and must then be salvaged (see docs/operations/salvage.md)",
        command: null,
      };
    })
  );
}
