/**
 * PURE. This module reports corruption that only the background scan has found. Such a replica keeps
 * running, so the managers know nothing about it.
 */

import { labelOf, type MetricFamily } from "../../../base/metrics.ts";
import { roundedDuration } from "../../../base/text/units.ts";
import { codeAndLevel, FINDINGS } from "../catalog/mod.ts";
import type { Evidence, Finding } from "../evidence.ts";

export function corruptGroupsIn(families: readonly MetricFamily[]): string[] {
  const family = families.find(({ name }) => name === "trilog_replica_corrupt");
  return (family?.samples ?? []).map(({ labels }) => labelOf(labels, "group"));
}

export function sinceMendMsIn(families: readonly MetricFamily[]): number | undefined {
  const seconds = families.filter(({ name }) => name === "trilog_since_mended_damage_seconds")
    .flatMap(({ samples }) => samples.map(({ value }) => value));
  return seconds.length === 0 ? undefined : 1_000 * Math.min(...seconds);
}

export function explainCorruption(evidence: Evidence): Finding[] {
  return [...explainCorruptLogs(evidence), ...explainMendedDamage(evidence)];
}

function explainMendedDamage({ contacts }: Evidence): Finding[] {
  return [...contacts].flatMap(([id, { sinceMendMs = Infinity, ageMs }]): Finding[] =>
    sinceMendMs >= 1_000 * FINDINGS.damage_mended.threshold ? [] : [{
      ...codeAndLevel("damage_mended"),
      subject: id,
      text: `${id} found a damaged file ${
        roundedDuration(sinceMendMs)
      } ago, and mended it without loss`,
      fact: `${id} reported this in its metrics, and its log names the file`,
      ageMs,
      advice: "Check the disk, and make sure that you have a recent backup",
      command: null,
    }]
  );
}

function explainCorruptLogs({ contacts, status }: Evidence): Finding[] {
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
        advice: "Check the disk. A partition " +
          "stops when these entries are read, and must then be salvaged (see docs/operations/recovery.md#salvage-a-corrupt-partition)",
        command: null,
      };
    })
  );
}
