/** PURE. This module defines the findings about routine backups and about a closed cluster. */

import type { FindingDefinitions } from "../../../consensus/diagnosis/definition.ts";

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
  cluster_closed: {
    level: "trouble",
    meaning: "A new cluster refuses applications until it is restored or opened.",
    alert: {
      name: "TrilogClusterIsClosed",
      expression: ["min by (job) (trilog_cluster_closed) > 0"],
      duration: "1m",
      severity: "critical",
      summary: "The cluster {{ $labels.job }} is closed",
      description: "Its servers started without data. Restore the latest backup, or run " +
        "`trilog cluster open` if this is a first installation.",
    },
  },
} as const satisfies FindingDefinitions;
