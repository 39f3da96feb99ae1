/** PURE. This module defines the findings about clocks and schedules. */

import type { FindingDefinitions } from "../../../consensus/diagnosis/definition.ts";

const CLOCK_OFFSET_SECONDS = 10;
const OVERDUE_SECONDS = 60;

export const CLOCK_FINDINGS = {
  clock_disagrees: {
    level: "warning",
    meaning: `A server's clock is ${CLOCK_OFFSET_SECONDS} seconds or more from the cluster time.`,
    threshold: CLOCK_OFFSET_SECONDS,
    alert: {
      name: "TrilogClockDisagrees",
      expression: [
        `max by (job, server) (abs(trilog_clock_offset_seconds)) >= ${CLOCK_OFFSET_SECONDS}`,
      ],
      duration: "5m",
      severity: "warning",
      summary: "The clock of {{ $labels.server }} is off by {{ $value | humanizeDuration }}",
      description: "A server's clock differs from the median of all clocks. If most clocks go " +
        "wrong, jobs run early and data expires early. Synchronize the clocks with NTP.",
    },
  },
} as const satisfies FindingDefinitions;

export const SCHEDULE_FINDINGS = {
  schedule_not_ticking: {
    level: "trouble",
    meaning: `A schedule has sent nothing for ${OVERDUE_SECONDS} seconds since a tick was due.`,
    threshold: OVERDUE_SECONDS,
    alert: {
      name: "TrilogScheduleDoesNotTick",
      expression: [
        `max by (job, topic, schedule) (trilog_schedule_overdue_seconds) >= ${OVERDUE_SECONDS}`,
      ],
      duration: "2m",
      severity: "critical",
      summary: "Schedule {{ $labels.schedule }} of topic {{ $labels.topic }} does not tick",
      description: "A tick of a schedule is due, but its job has not been added. " +
        "`trilog schedule show TOPIC NAME` gives the reason.",
    },
  },
} as const satisfies FindingDefinitions;
