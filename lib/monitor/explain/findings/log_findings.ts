/** PURE. This module reports servers that have dropped log lines. */

import { labelOf, type MetricFamily } from "../../../base/metrics.ts";
import { groupedNumber, roundedDuration } from "../../../base/text/units.ts";
import { codeAndLevel, FINDINGS } from "../catalog/mod.ts";
import type { DroppedLines, Evidence, Finding } from "../evidence.ts";

export function droppedLinesIn(families: readonly MetricFamily[]): DroppedLines {
  const samplesOf = (name: string) => families.find((one) => one.name === name)?.samples ?? [];
  const audit = samplesOf("trilog_dropped_log_lines_total")
    .find(({ labels }) => labelOf(labels, "kind") === "audit");
  return {
    sinceMs: 1_000 * (samplesOf("trilog_log_since_drop_seconds").at(0)?.value ?? Infinity),
    auditRecords: audit?.value ?? 0,
  };
}

export function explainLogs({ contacts }: Evidence): Finding[] {
  return [...contacts].flatMap(([id, { droppedLines, ageMs }]): Finding[] => {
    const { sinceMs = Infinity, auditRecords = 0 } = droppedLines ?? {};
    if (sinceMs >= 1_000 * FINDINGS.log_lines_dropped.threshold) return [];
    const audit = `. Audit records lost since its start: ${groupedNumber(auditRecords)}`;
    return [{
      ...codeAndLevel("log_lines_dropped"),
      subject: id,
      text: `${id} dropped log lines ${roundedDuration(sinceMs)} ago` +
        (auditRecords === 0 ? "" : audit),
      fact: `${id} reported this in its metrics`,
      ageMs,
      advice: "Check the program that reads its stderr, or the disk to which stderr is written",
      command: null,
    }];
  });
}
