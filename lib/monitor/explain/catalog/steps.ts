/** PURE. This module defines the findings about the records and the outbox of jobs with steps. */

import { DEAD_RECORDS_WARNING_RATIO } from "../../../protocol/jobs/dead_records.ts";
import type { FindingDefinitions } from "../../../consensus/diagnosis/definition.ts";

/** A change of leader makes the outbox fail for much less than this time. */
const MAX_FAILING_SECONDS = 60;
const RECENT_SECONDS = 3_600;

const heldBackBy = (reason: string) => [
  `max by (job, group) (trilog_jobs_held_back{reason="${reason}"}) > 0`,
];
const FREE_RECORDS = "Cancel dead or suspended jobs that are no longer needed, or raise " +
  "`--max-job-records` on every broker.";

export const STEP_FINDINGS = {
  dead_records_large: {
    level: "warning",
    meaning: `Dead jobs use ${100 * DEAD_RECORDS_WARNING_RATIO} % of a queue's memory for steps.`,
    threshold: DEAD_RECORDS_WARNING_RATIO,
    label: "dead jobs fill memory",
    alert: {
      name: "TrilogDeadJobsFillMemory",
      expression: [
        `max by (job, group) (trilog_jobs_dead_records_ratio) >= ${DEAD_RECORDS_WARNING_RATIO}`,
      ],
      duration: "5m",
      severity: "warning",
      summary: "The steps of dead jobs will stop queue {{ $labels.group }}",
      description:
        "Dead jobs keep their steps, and no new jobs start when those fill the queue's memory " +
        "for steps. Retry or cancel them, or give the queue a dead-letter topic and a short " +
        "`--keep-dead`.",
    },
  },
  job_records_large: {
    level: "suspect",
    meaning: "A queue starts no new jobs, because job records use three quarters of their limit.",
    label: "held back",
    alert: {
      name: "TrilogJobsAreHeldBack",
      expression: heldBackBy("records_large"),
      duration: "5m",
      severity: "warning",
      summary: "Queue {{ $labels.group }} starts no new jobs",
      description:
        "Job records use three quarters of their limit, so the largest queues run only " +
        `children and jobs that have begun. ${FREE_RECORDS}`,
    },
  },
  job_records_full: {
    level: "trouble",
    meaning:
      "Job records have reached their limit, so early signals are refused and a queue runs one " +
      "job at a time.",
    label: "records full",
    alert: {
      name: "TrilogJobRecordsAreFull",
      expression: heldBackBy("records_full"),
      duration: "1m",
      severity: "critical",
      summary: "Queue {{ $labels.group }} refuses early signals",
      description:
        "Job records have reached their limit, so early signals are refused and the queue " +
        `runs one job at a time. ${FREE_RECORDS}`,
    },
  },
  jobs_need_newer_worker: {
    level: "suspect",
    meaning:
      "Jobs that have begun wait, because the workers of their queue cannot replay their steps.",
    label: "workers without steps",
    alert: {
      name: "TrilogJobsNeedNewerWorker",
      expression: ["max by (job, group) (trilog_jobs_need_newer_worker) > 0"],
      duration: "5m",
      severity: "warning",
      summary: "Jobs of queue {{ $labels.group }} wait for a worker that can replay their steps",
      description:
        "A job that has begun its steps goes only to a worker that supports them, which " +
        "`trilog work` and Kafka's consumers do not. Start a worker with one of trilog's libraries.",
    },
  },
  jobs_held: {
    level: "suspect",
    meaning: "Jobs of a workflow are held, because its handler does not match their stored steps.",
    label: "jobs held",
    alert: {
      name: "TrilogJobsAreHeld",
      expression: ["max by (job, group, reason) (trilog_jobs_held) > 0"],
      duration: "5m",
      severity: "warning",
      summary: "Jobs of workflow {{ $labels.group }} are held. Reason: {{ $labels.reason }}",
      description: "A handler has not called all the steps that its jobs have stored. They lose " +
        "no attempts, and continue after a rollback or a corrected release. " +
        "`trilog group describe GROUP` names the steps.",
    },
  },
  jobs_stopped: {
    level: "suspect",
    meaning:
      "Jobs of a workflow lose attempts, because its handler does not match their stored steps.",
    label: "jobs stopped",
    alert: {
      name: "TrilogJobsAreStopped",
      expression: ["max by (job, group, reason) (trilog_jobs_stopped) > 0"],
      duration: "1m",
      severity: "warning",
      summary: "Jobs of workflow {{ $labels.group }} are stopped. Reason: {{ $labels.reason }}",
      description: "A handler has skipped a failed step of jobs that began without a version. " +
        "They die after their last attempt. Release corrected code, and retry the dead ones. " +
        "`trilog group describe GROUP` names the steps.",
    },
  },
  jobs_need_higher_version: {
    level: "suspect",
    meaning: "Jobs of a workflow are postponed, because its workers have too low a version.",
    label: "version too low",
    alert: {
      name: "TrilogJobsNeedHigherVersion",
      expression: ["max by (job, group, needed_version) (trilog_jobs_need_higher_version) > 0"],
      duration: "5m",
      severity: "warning",
      summary: "Jobs of workflow {{ $labels.group }} wait for a worker with version " +
        "{{ $labels.needed_version }}",
      description: "A job never goes to a worker whose version is lower than one that has " +
        "already run it. After a rollback, deploy the corrected code with a higher version.",
    },
  },
  jobs_await_cancelled: {
    level: "busy",
    meaning: "A job waits until a cancelled job with its id has ended, together with its children.",
    label: "replacing jobs",
  },
  outbox_full: {
    level: "trouble",
    meaning:
      "A queue gets no deliveries, because its unsent messages fill the coordinator's outbox.",
    label: "outbox full",
    alert: {
      name: "TrilogOutboxIsFull",
      expression: heldBackBy("outbox_full"),
      duration: "1m",
      severity: "critical",
      summary: "Queue {{ $labels.group }} has filled its coordinator's outbox",
      description: "A queue gets no deliveries until the messages of its jobs are sent. " +
        "`trilog explain GROUP` names the receiver that does not accept them.",
    },
  },
  outbox_failing: {
    level: "suspect",
    meaning: `The messages or children of jobs could not be sent for ${MAX_FAILING_SECONDS} s.`,
    threshold: MAX_FAILING_SECONDS,
    label: "cannot send",
    alert: {
      name: "TrilogOutboxCannotSend",
      expression: [
        "max by (job, group, receiver) (trilog_jobs_outbox_failing_seconds) >= " +
        MAX_FAILING_SECONDS,
      ],
      duration: "1m",
      severity: "warning",
      summary: "Jobs of queue {{ $labels.group }} cannot send to {{ $labels.receiver }}",
      description: "A topic or a queue has not accepted what jobs have sent for " +
        `${MAX_FAILING_SECONDS} s. Nothing is lost. Run \`trilog explain\` to find the cause.`,
    },
  },
  job_messages_dropped: {
    level: "trouble",
    meaning: `A message of a job was dropped in the last ${RECENT_SECONDS / 60} minutes, because ` +
      "its topic was deleted.",
    threshold: RECENT_SECONDS,
    label: "messages dropped",
    alert: {
      name: "TrilogJobMessagesWereDropped",
      expression: [
        "min by (job, group, receiver) (trilog_jobs_since_dropped_message_seconds) < " +
        RECENT_SECONDS,
      ],
      duration: null,
      severity: "critical",
      summary: "Messages of queue {{ $labels.group }} for {{ $labels.receiver }} were dropped",
      description: "A message, a child or an outcome was dropped in the last " +
        `${RECENT_SECONDS / 60} minutes, because its topic was deleted. Create the topic again, ` +
        "or stop sending to it.",
    },
  },
} as const satisfies FindingDefinitions;
