/** PURE. This module diagnoses the records and the outbox of a group from `step_reports.ts`. */

import { counted, roundedDuration, roundedSize } from "../../../base/text/units.ts";
import { deadRecordsAdvice, deadRecordsText } from "../../../protocol/jobs/dead_records.ts";
import { codeAndLevel, FINDINGS } from "../catalog/mod.ts";
import { STEP_FINDINGS } from "../catalog/steps.ts";
import type { Finding } from "../evidence.ts";
import { printable } from "../../../base/text/visible.ts";
import type { ObstructedJobs, StepReport } from "../reports/step_reports.ts";
import { argumentWord, flagWord } from "../../../base/text/shell_words.ts";
import type { GroupTerms } from "../../../protocol/jobs/queue_terms.ts";

type Report = StepReport & { readonly terms: GroupTerms };

type Statement = Pick<Finding, "text" | "fact" | "advice"> & {
  readonly code: keyof typeof STEP_FINDINGS;
  /** The arguments of the `trilog` command that helps. */
  readonly args: string;
};

/** `command` returns a complete command for its arguments, and `ageMs` is the age of the report. */
export function explainSteps(
  report: Report,
  command: (args: string) => string,
  ageMs: number,
): Finding[] {
  const { server, group } = report;
  const ofJobs = [largeRecords, deadRecords, olderWorkers, heldJobs, stoppedJobs, lowerVersions];
  return [...ofJobs, waitingReplacements, fullOutbox, failingOutbox, droppedMessages]
    .flatMap((rule) => rule(report) ?? [])
    .map(({ code, text, fact, advice, args }) => ({
      ...codeAndLevel(code),
      subject: group,
      text,
      advice,
      ageMs,
      queue: { group, label: STEP_FINDINGS[code].label },
      fact: `its coordinator, ${server}, ${fact}`,
      command: command(args),
    }));
}

function largeRecords(report: Report): Statement | null {
  const { group, terms, heldBackBy, recordsBytes, deadRecordsBytes, limitBytes, usedRatio } =
    report;
  if (heldBackBy !== "records_large" && heldBackBy !== "records_full") return null;
  const isFull = heldBackBy === "records_full";
  const state = 2 * deadRecordsBytes > recordsBytes ? "dead" : "suspended";
  return {
    code: isFull ? "job_records_full" : "job_records_large",
    text: isFull
      ? `${terms.leading} runs one job at a time, and refuses signals for jobs that are not ` +
        "waiting yet: the memory for the steps and signals of jobs is full"
      : `${terms.leading} starts no new jobs: the memory for the steps and signals of jobs is ` +
        "nearly full",
    fact: `has used ${Math.floor(100 * usedRatio)}% of ${roundedSize(limitBytes)} for the groups ` +
      `of one internal partition; this group holds ${roundedSize(recordsBytes)}, of which dead ` +
      `jobs hold ${roundedSize(deadRecordsBytes)}`,
    advice:
      `A job frees this memory when it finishes. Cancel the ${state} jobs that are no longer ` +
      `needed, or raise --max-job-records on every broker. If ${roundedSize(limitBytes)} is less ` +
      "than the value of that flag, give the brokers more memory instead. To see the jobs",
    args: `job list ${argumentWord(group)} --state ${state}`,
  };
}

function deadRecords({ group, terms, deadRatio, deadRecordsBytes }: Report): Statement | null {
  if (deadRatio < FINDINGS.dead_records_large.threshold) return null;
  return {
    code: "dead_records_large",
    text: deadRecordsText(terms.label, deadRatio),
    fact: `keeps ${roundedSize(deadRecordsBytes)} for the dead jobs of ${group}`,
    advice: `${deadRecordsAdvice(group)}. To see them`,
    args: `job list ${argumentWord(group)} --state dead`,
  };
}

function olderWorkers({ group, terms, postponedJobs }: Report): Statement | null {
  if (postponedJobs === 0) return null;
  return {
    code: "jobs_need_newer_worker",
    text: `${terms.leading} has ${counted(postponedJobs, "job")} with steps that its workers ` +
      "cannot replay",
    fact:
      "delivers a job that has begun only to workers that support its steps, failures and values",
    advice:
      "Nothing is lost. Start a worker with one of trilog's libraries, or an HTTP worker that " +
      "sends Trilog-Knows-Failures, Trilog-Knows-Large-Values and Trilog-Knows-Library-Entries. " +
      "Libraries of 0.10.0 must be upgraded. To see the jobs",
    args: `job list ${argumentWord(group)} --state delayed`,
  };
}

function heldJobs({ group, terms, held }: Report): Statement | null {
  return held && {
    code: "jobs_held",
    text: `${terms.leading} holds ${
      counted(held.count, "job")
    } whose stored steps do not match its handler`,
    fact: "was told so by a worker (a nondeterminism error), and delivers each job again after a " +
      "minute, without using its retries",
    ...remedyFor(group, held),
  };
}

function stoppedJobs({ group, terms, stopped }: Report): Statement | null {
  return stopped && {
    code: "jobs_stopped",
    text: `${terms.leading} has stopped ${
      counted(stopped.count, "job")
    } whose stored steps do not match its handler`,
    fact: "was told so by a worker (a nondeterminism error), and counts that as a failed attempt " +
      "each time",
    ...remedyFor(group, stopped),
  };
}

function lowerVersions({ group, terms, needHigherVersion: jobs }: Report): Statement | null {
  return jobs && {
    code: "jobs_need_higher_version",
    text: `${terms.leading} postpones ${
      counted(jobs.count, "job")
    }: the version of its workers is too low`,
    fact: "never gives a job to a worker whose workflow version is lower than one that has " +
      "already run it",
    ...remedyFor(group, jobs),
  };
}

function waitingReplacements({ group, terms, replacements }: Report): Statement | null {
  if (replacements === null) return null;
  const { count, awaited } = replacements;
  const subject = count === 1
    ? `the cancelled job ${awaited}, which has its id, has`
    : `the cancelled jobs with their ids, such as ${awaited}, have`;
  return {
    code: "jobs_await_cancelled",
    text: `${terms.leading} postpones ${counted(count, "job")} until ${subject} ended`,
    fact: "lets a cancelled job and its children end before it starts the new job with the " +
      "same id",
    advice:
      "If a handler hangs, cancel the old job with --force, unless the queue is ordered. Use " +
      "its address, because the id now refers to the new job. To see the old one",
    args: `job show ${argumentWord(group)} ${argumentWord(awaited)}`,
  };
}

/** The reason is a worker's text. */
function remedyFor(group: string, { reason }: ObstructedJobs): Pick<Statement, "advice" | "args"> {
  return {
    advice: `The reason for one job: ${printable(reason)}. To see the jobs`,
    args: `job list ${argumentWord(group)} --state delayed`,
  };
}

function fullOutbox({ terms, heldBackBy, outboxBytes, failing }: Report): Statement | null {
  if (heldBackBy !== "outbox_full") return null;
  return {
    code: "outbox_full",
    text: `${terms.leading} runs no jobs: the messages that its jobs have sent are still waiting ` +
      "in the coordinator's buffer (the outbox), which is full",
    fact: `holds ${roundedSize(outboxBytes)} of them` +
      (failing === null ? "" : `, and cannot send to ${failing.receiver}`),
    advice: "Nothing is lost, and deliveries resume as the messages are sent. To check the cluster",
    args: "explain",
  };
}

function failingOutbox({ terms, outboxBytes, failing }: Report): Statement | null {
  if (failing === null || failing.ageMs < FINDINGS.outbox_failing.threshold * 1_000) return null;
  return {
    code: "outbox_failing",
    text: `Jobs of ${terms.label} have been unable to send to ${failing.receiver} for ` +
      roundedDuration(failing.ageMs),
    fact: `holds ${roundedSize(outboxBytes)} that they have sent`,
    advice: "Nothing is lost, and the coordinator keeps trying. Its log has the error. To check " +
      "the receiver",
    args: `explain ${argumentWord(failing.receiver)}`,
  };
}

function droppedMessages({ group, terms, droppedMessages, lastDrop }: Report): Statement | null {
  const maxAgeMs = FINDINGS.job_messages_dropped.threshold * 1_000;
  if (lastDrop === null || lastDrop.ageMs >= maxAgeMs) return null;
  const isOwnTopic = terms.noun === "queue" && lastDrop.receiver === group;
  const receiver = isOwnTopic ? terms.label : `topic ${lastDrop.receiver}`;
  return {
    code: "job_messages_dropped",
    text: `Messages from jobs of ${terms.label} were dropped, most recently ` +
      `${roundedDuration(lastDrop.ageMs)} ago: their destination ${receiver} was deleted`,
    fact: `has dropped ${counted(droppedMessages, "message")}`,
    advice: "If it was deleted by mistake, restore it before a new topic takes its name. Without " +
      `a backup, run \`trilog topic create --until-done ${argumentWord(lastDrop.receiver)}\`, ` +
      "but omit --until-done if it is not a queue. To restore it",
    args: `cluster restore FILE ${flagWord("only", lastDrop.receiver)}`,
  };
}
