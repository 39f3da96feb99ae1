/** PURE. This module defines the finding about routine backups. */

import type { FindingDefinitions } from "./definition.ts";

/** The last stored backup is one interval old when the next one begins, which takes time too. */
const OVERDUE_INTERVALS = 2;

export const BACKUP_FINDINGS = {
  backup_overdue: {
    level: "warning",
    meaning: `The last stored backup is more than ${OVERDUE_INTERVALS} intervals old.`,
    threshold: OVERDUE_INTERVALS,
    alert: {
      name: "TrilogBackupIsOverdue",
      expression: [
        "min by (job) (trilog_backup_age_seconds / trilog_backup_interval_seconds)",
        `  > ${OVERDUE_INTERVALS}`,
      ],
      duration: "10m",
      severity: "warning",
      summary: "The backup of {{ $labels.job }} is overdue",
      description: `The last stored backup is more than ${OVERDUE_INTERVALS} times as old as the ` +
        "interval of `trilog cluster backups --every`. Read the log of the timer or CronJob that " +
        "takes the backups.",
    },
  },
} as const satisfies FindingDefinitions;
