/**
 * PURE. This module defines the findings about job queues. A queue is the jobs of one work group in
 * one topic.
 */

import { JOB_ACTIVITY_MS } from "../../../protocol/jobs/work.ts";
import type { FindingDefinitions } from "../../../consensus/diagnosis/definition.ts";

/** A job may wait this long for a worker, for a group, or for an earlier job with its key. */
const MAX_WAIT_SECONDS = 60;
const KEY_HELD_SECONDS = 3_600;
const BACKLOG_SECONDS = 300;
/** A dead or lost job, or an evicted result, is reported for this long. */
const RECENT_SECONDS = 3_600;
const RETENTION_RATIO = 0.5;
const MIN_FAILURES = 5;
const ACTIVITY_MINUTES = JOB_ACTIVITY_MS / 60_000;

/** The rules aggregate away `server`, which changes when another coordinator takes over. */
const QUEUE = "(job, group, topic)";
const OLDEST_READY = `max by ${QUEUE} (trilog_jobs_oldest_ready_seconds)`;
const UNLESS_PAUSED = `unless on ${QUEUE} trilog_jobs_paused == 1`;
const IS_ATTENDED = [
  "(",
  '  trilog_jobs_workers > 0 or trilog_jobs{state="running"} > 0',
  `  or trilog_jobs_since_request_seconds < ${MAX_WAIT_SECONDS}`,
  ")",
].join("\n");

export const JOB_FINDINGS = {
  jobs_paused: {
    level: "busy",
    meaning: `A job has been ready for ${MAX_WAIT_SECONDS} s in a paused queue.`,
    label: "paused",
    threshold: MAX_WAIT_SECONDS,
  },
  settings_overridden: {
    level: "warning",
    meaning: "An operator has changed a setting of a queue from what its code declares.",
  },
  jobs_behind: {
    level: "busy",
    meaning: `A job has been ready for ${BACKLOG_SECONDS} s although its queue has workers, ` +
      "and the limits for each key are not the reason.",
    label: "behind",
    threshold: BACKLOG_SECONDS,
    alert: {
      name: "TrilogJobsWait",
      expression: [
        `${OLDEST_READY} >= ${BACKLOG_SECONDS}`,
        `and on ${QUEUE} ${IS_ATTENDED}`,
        UNLESS_PAUSED,
        `unless on ${QUEUE} trilog_jobs_held_back > 0`,
        `unless on ${QUEUE} trilog_jobs_unthrottled_seconds < ${BACKLOG_SECONDS}`,
      ],
      duration: "1m",
      severity: "warning",
      summary: "Jobs of queue {{ $labels.group }} wait in {{ $labels.topic }}",
      description: `A job has been ready for ${BACKLOG_SECONDS} s in a queue that has workers ` +
        "and is not paused. Add workers, or raise the queue's limits with `trilog group set`. " +
        "If jobs hang, give it a timeout.",
    },
  },
  jobs_no_worker: {
    level: "trouble",
    meaning: `A job has been ready for ${MAX_WAIT_SECONDS} s, no job is running, and ` +
      "no worker is connected or has asked for jobs in that time.",
    label: "no worker",
    threshold: MAX_WAIT_SECONDS,
    alert: {
      name: "TrilogJobsHaveNoWorker",
      expression: [
        `${OLDEST_READY} >= ${MAX_WAIT_SECONDS}`,
        `unless on ${QUEUE} ${IS_ATTENDED}`,
        UNLESS_PAUSED,
      ],
      duration: "1m",
      severity: "critical",
      summary: "Queue {{ $labels.group }} has no worker for {{ $labels.topic }}",
      description: `A job has been ready for ${MAX_WAIT_SECONDS} s in a queue that is not ` +
        "paused, and no worker serves it. Start a worker.",
    },
  },
  jobs_no_group: {
    level: "trouble",
    meaning: `An \`--until-done\` topic has had messages for ${MAX_WAIT_SECONDS} s, but no group.`,
    threshold: MAX_WAIT_SECONDS,
    alert: {
      name: "TrilogJobsHaveNoGroup",
      expression: [
        `max by (job, topic) (trilog_jobs_without_group_seconds) >= ${MAX_WAIT_SECONDS}`,
      ],
      duration: "1m",
      severity: "warning",
      summary: "No group works on {{ $labels.topic }}",
      description: `An \`--until-done\` topic has had messages for ${MAX_WAIT_SECONDS} s, but no ` +
        "group reads it. Start a worker, or create the subscriptions of the event.",
    },
  },
  jobs_behind_transaction: {
    level: "warning",
    meaning: `A transaction has been open for ${MAX_WAIT_SECONDS} s in the topic of a queue.`,
    threshold: MAX_WAIT_SECONDS,
    label: "open transaction",
    alert: {
      name: "TrilogJobsWaitForATransaction",
      expression: [`max by ${QUEUE} (trilog_jobs_open_transaction_seconds) >= ${MAX_WAIT_SECONDS}`],
      duration: "1m",
      severity: "warning",
      summary: "Jobs of queue {{ $labels.group }} wait for a transaction in {{ $labels.topic }}",
      description:
        `A transaction has been open for ${MAX_WAIT_SECONDS} s, and no later job of its ` +
        "partition can start. If its producer has died, restart it with the same transactional id.",
    },
  },
  jobs_failing: {
    level: "warning",
    meaning: `At least ${MIN_FAILURES} attempts failed in the last ${ACTIVITY_MINUTES} minutes, ` +
      "and fewer succeeded.",
    threshold: MIN_FAILURES,
    label: "failing",
    alert: {
      name: "TrilogJobsFail",
      expression: [
        `max by ${QUEUE} (trilog_jobs_recent_failures) >= ${MIN_FAILURES}`,
        `> max by ${QUEUE} (trilog_jobs_recent_completions)`,
        `unless on ${QUEUE} trilog_jobs_recent_failures`,
        "  <= trilog_jobs_recent_completions + trilog_jobs_recent_suspensions",
      ],
      duration: "10m",
      severity: "warning",
      summary: "Most attempts of queue {{ $labels.group }} in {{ $labels.topic }} fail",
      description: `At least ${MIN_FAILURES} attempts failed in ${ACTIVITY_MINUTES} minutes, and ` +
        "fewer succeeded. Read the errors with `trilog job list GROUP --state delayed`, " +
        "or with `--state dead` if the jobs have no retries left.",
    },
  },
  dead_letters_behind: {
    level: "suspect",
    meaning: `A dead job has waited ${MAX_WAIT_SECONDS} s to be copied to the dead-letter topic.`,
    threshold: MAX_WAIT_SECONDS,
    label: "dead letters behind",
    alert: {
      name: "TrilogDeadLettersLag",
      expression: [
        `max by ${QUEUE} (trilog_jobs_dead_letter_lag_seconds) >= ${MAX_WAIT_SECONDS}`,
        `unless on ${QUEUE} trilog_jobs_refused_dead_letters > 0`,
      ],
      duration: "1m",
      severity: "warning",
      summary:
        "Dead letters of queue {{ $labels.group }} from {{ $labels.topic }} are not being sent",
      description: `A dead job has waited ${MAX_WAIT_SECONDS} s to be copied. Check that the ` +
        "dead-letter topic exists and is writable. `trilog group describe` shows the last error.",
    },
  },
  dead_letters_refused: {
    level: "trouble",
    meaning: "The dead-letter topic refuses the copy of a dead job.",
    label: "dead letters refused",
    alert: {
      name: "TrilogDeadLettersAreRefused",
      expression: [`max by ${QUEUE} (trilog_jobs_refused_dead_letters) > 0`],
      duration: "1m",
      severity: "warning",
      summary: "Dead letters of queue {{ $labels.group }} from {{ $labels.topic }} are refused",
      description: "The dead-letter topic refuses the copy of a dead job. Read the reason with " +
        "`trilog group describe`, and change that topic's settings, or retry or cancel the job.",
    },
  },
  jobs_died: {
    level: "suspect",
    label: "dead jobs",
    meaning: `A job was rejected or used up its retries in the last ${
      RECENT_SECONDS / 60
    } minutes.`,
    threshold: RECENT_SECONDS,
    alert: {
      name: "TrilogJobsDied",
      expression: [`min by ${QUEUE} (trilog_jobs_since_death_seconds) < ${RECENT_SECONDS}`],
      duration: null,
      severity: "warning",
      summary: "A job of queue {{ $labels.group }} in {{ $labels.topic }} has died",
      description: `A job was rejected or used up its retries in the last ${RECENT_SECONDS / 60} ` +
        "minutes. Read its errors with `trilog job list GROUP --state dead`, and then retry or " +
        "cancel it.",
    },
  },
  children_dead: {
    level: "suspect",
    meaning: "A suspended job waits until its dead child is retried or cancelled. Only " +
      "`trilog explain QUEUE` looks for this, in a sample of the dead jobs.",
  },
  jobs_lost: {
    level: "trouble",
    meaning: "The message of an unfinished job was deleted in the last " +
      `${RECENT_SECONDS / 60} minutes.`,
    threshold: RECENT_SECONDS,
    label: "lost jobs",
    alert: {
      name: "TrilogJobsWereLost",
      expression: [`min by ${QUEUE} (trilog_jobs_since_loss_seconds) < ${RECENT_SECONDS}`],
      duration: null,
      severity: "critical",
      summary: "Jobs of queue {{ $labels.group }} in {{ $labels.topic }} were lost",
      description: "The message of an unfinished job was deleted in the last " +
        `${RECENT_SECONDS / 60} minutes. Raise or remove the topic's retention limits, and ` +
        "enqueue the job again.",
    },
  },
  jobs_near_retention: {
    level: "suspect",
    meaning: `An unfinished job has used up ${100 * RETENTION_RATIO} % of a retention limit.`,
    threshold: RETENTION_RATIO,
    label: "near retention",
    alert: {
      name: "TrilogJobsNearRetention",
      expression: [`max by ${QUEUE} (trilog_jobs_retention_used_ratio) >= ${RETENTION_RATIO}`],
      duration: "1m",
      severity: "warning",
      summary: "Retention may delete jobs of queue {{ $labels.group }} in {{ $labels.topic }}",
      description: `An unfinished job has used up ${100 * RETENTION_RATIO} % of a retention ` +
        "limit. Add workers, or raise the limit with `trilog topic alter`.",
    },
  },
  jobs_key_stuck: {
    level: "suspect",
    meaning: `A job has waited ${MAX_WAIT_SECONDS} s for an earlier job with its key, in a queue ` +
      "without a backlog.",
    threshold: MAX_WAIT_SECONDS,
    label: "stuck key",
    alert: {
      name: "TrilogJobKeyIsStuck",
      expression: [
        `max by ${QUEUE} (trilog_jobs_stuck_key_seconds) >= ${MAX_WAIT_SECONDS}`,
        `unless on ${QUEUE} trilog_jobs_oldest_ready_seconds >= ${MAX_WAIT_SECONDS}`,
        UNLESS_PAUSED,
      ],
      duration: "4m",
      severity: "warning",
      summary: "A key of queue {{ $labels.group }} in {{ $labels.topic }} is stuck",
      description: `In an ordered queue without a backlog, a job has waited ${MAX_WAIT_SECONDS} ` +
        "s for an earlier job with its key. Run `trilog explain GROUP`, and retry or cancel the " +
        "earlier job.",
    },
  },
  jobs_key_held: {
    level: "suspect",
    meaning: "Jobs have waited an hour behind the same running jobs of their key, in a queue " +
      "without a timeout.",
    threshold: KEY_HELD_SECONDS,
    label: "key held",
    alert: {
      name: "TrilogJobsMayHang",
      expression: [`max by ${QUEUE} (trilog_jobs_key_held_seconds) >= ${KEY_HELD_SECONDS}`],
      duration: "1m",
      severity: "warning",
      summary: "Jobs of queue {{ $labels.group }} in {{ $labels.topic }} may hang",
      description: "The same running jobs have kept a key at its concurrency limit for an hour. " +
        "Give the queue a timeout that its longest job does not reach.",
    },
  },
  jobs_table_full: {
    level: "trouble",
    meaning: "A queue tracks as many jobs in a partition as it can, so new jobs wait.",
    label: "full",
    alert: {
      name: "TrilogJobTableIsFull",
      expression: [`max by ${QUEUE} (trilog_jobs_full_partitions) > 0`],
      duration: "1m",
      severity: "critical",
      summary: "Queue {{ $labels.group }} starts no new jobs from {{ $labels.topic }}",
      description: "A queue tracks as many jobs in a partition as it can, so new jobs wait. " +
        "Retry or cancel dead, delayed and suspended jobs, or add partitions.",
    },
  },
  jobs_lines_full: {
    level: "warning",
    meaning: "A queue with `perKey` has too many waiting jobs to track them all by key, so some " +
      "wait without fair turns.",
    label: "lines full",
  },
  results_evicted: {
    level: "warning",
    meaning: "A result was deleted before its queue's `--keep-results` time in the last " +
      `${RECENT_SECONDS / 60} minutes, because the table of results or most disks were full.`,
    threshold: RECENT_SECONDS,
    label: "results evicted",
    alert: {
      name: "TrilogJobResultsAreEvicted",
      expression: [`min by (job, group) (trilog_jobs_since_eviction_seconds) < ${RECENT_SECONDS}`],
      duration: null,
      severity: "warning",
      summary: "Results of queue {{ $labels.group }} are evicted early",
      description: `A result was deleted early in the last ${RECENT_SECONDS / 60} minutes, ` +
        "because the table of results or most disks were full. Free some disk space, return " +
        "smaller results, or keep them for a shorter time with `trilog group set GROUP --keep-results`.",
    },
  },
} as const satisfies FindingDefinitions;
