/** PURE. This module reports clocks that disagree and schedules that do not tick. */

import { labelOf, type MetricFamily } from "../../../base/metrics.ts";
import { roundedDuration } from "../../../base/text/units.ts";
import { codeAndLevel, FINDINGS } from "../catalog/mod.ts";
import { clientCommand } from "../remedies/commands.ts";
import type { Contact, Evidence, Finding } from "../evidence.ts";
import { argumentWord } from "../../../base/text/shell_words.ts";

export function timeReportsIn(
  families: readonly MetricFamily[],
): Pick<Contact, "clockOffsetMs" | "overdueSchedules"> {
  const samplesOf = (name: string) => families.find((one) => one.name === name)?.samples ?? [];
  return {
    clockOffsetMs: 1_000 * (samplesOf("trilog_clock_offset_seconds")[0]?.value ?? 0),
    overdueSchedules: samplesOf("trilog_schedule_overdue_seconds").map(({ labels, value }) => ({
      topic: labelOf(labels, "topic"),
      name: labelOf(labels, "schedule"),
      overdueMs: 1_000 * value,
    })),
  };
}

export function explainClocks({ contacts }: Evidence): Finding[] {
  return [...contacts].flatMap(([id, { clockOffsetMs = 0, ageMs }]): Finding[] => {
    const distanceMs = Math.abs(clockOffsetMs);
    if (distanceMs < 1_000 * FINDINGS.clock_disagrees.threshold) return [];
    const direction = clockOffsetMs > 0 ? "ahead of" : "behind";
    return [{
      ...codeAndLevel("clock_disagrees"),
      subject: id,
      text: `The clock of ${id} is ${roundedDuration(distanceMs)} ${direction} its peers`,
      fact: `${id} has compared its clock with those of its peers`,
      ageMs,
      advice: "Synchronize the clocks of all servers with NTP. The cluster uses their median, so " +
        "jobs run early and data expires early only if most clocks are ahead. If only two " +
        "servers are running, the clock of either may be the wrong one",
      command: null,
    }];
  });
}

/** Returns one finding for each topic, about the schedule that has been overdue for longest. */
export function explainSchedules({ status, contacts }: Evidence, onlyTopic?: string): Finding[] {
  const overdue = [...contacts]
    .flatMap(([id, { overdueSchedules = [], ageMs }]) =>
      overdueSchedules.map((schedule) => ({ ...schedule, id, ageMs }))
    )
    .filter(({ topic, overdueMs }) =>
      topic === (onlyTopic ?? topic) && overdueMs >= 1_000 * FINDINGS.schedule_not_ticking.threshold
    )
    .sort((left, right) => right.overdueMs - left.overdueMs);
  return [...Map.groupBy(overdue, ({ topic }) => topic)].map(([topic, [worst, ...others]]) => ({
    ...codeAndLevel("schedule_not_ticking"),
    subject: topic,
    text: `Schedule ${worst.name} of topic ${topic} has not ticked for ` +
      `${roundedDuration(worst.overdueMs)}, although a tick is due` +
      (others.length === 0 ? "" : `. The same holds for ${others.length} more of its schedules`),
    fact: `${worst.id}, its coordinator, reported this in its metrics`,
    ageMs: worst.ageMs,
    advice: "List the schedules to see the reason",
    command: clientCommand(status, `schedule list ${argumentWord(topic)}`),
  }));
}
