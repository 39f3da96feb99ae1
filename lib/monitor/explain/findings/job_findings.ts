/**
 * PURE. This module diagnoses job queues from the reports of `job_reports.ts`. A queue is the jobs
 * of one work group in one topic, and the subject of its findings is that topic.
 */

import { counted, groupedNumber, roundedDuration } from "../../../base/text/units.ts";
import { visible } from "../../../base/text/visible.ts";
import { JOB_STATES } from "../../../protocol/jobs/jobs.ts";
import { overrideText } from "../../../protocol/jobs/overrides.ts";
import { sqsGroupOf } from "../../../protocol/sqs/sqs.ts";
import { eventOfGroup } from "../../../protocol/groups/subscriptions.ts";
import type { FindingDefinition } from "../../../consensus/diagnosis/definition.ts";
import { recentCopyStart } from "./copy_findings.ts";
import { codeAndLevel, FINDINGS } from "../catalog/mod.ts";
import { clientCommand } from "../remedies/commands.ts";
import type { Evidence, Finding } from "../evidence.ts";
import { listNames } from "../reports/growth.ts";
import type {
  EvictionReport,
  QueueReport,
  RetentionReport,
  TransactionReport,
  UnclaimedReport,
} from "../reports/job_reports.ts";
import { explainHistory } from "./history_findings.ts";
import { explainSteps } from "./step_findings.ts";
import { type GroupTerms, groupTerms } from "../../../protocol/jobs/queue_terms.ts";
import { argumentWord, flagWord } from "../../../base/text/shell_words.ts";

/** Restricts a diagnosis to one topic or one group. */
export interface JobScope {
  readonly topic?: string | undefined;
  readonly group?: string;
}

type Statement = Pick<Finding, "code" | "level" | "text" | "advice" | "command">;
/** Returns a complete `trilog` command for the given arguments. */
type CommandLine = (args: string) => string;
type QueueRule = (queue: QueueReport, command: CommandLine, evidence: Evidence) => Statement | null;

/** The states that are named only if they have jobs. */
const RARE_STATES = ["blocked", "suspended", "unscanned"];

const QUEUE_RULES: readonly QueueRule[] = [
  waitingJobs,
  lostJobs,
  fullTable,
  fullLines,
  unsentLetters,
  deadJobs,
  deadChildren,
  stuckKey,
  heldKey,
  failingJobs,
];

/** Returns the problems of the job queues within a scope. */
export function explainJobs(evidence: Evidence, scope: JobScope = {}): Finding[] {
  const { queues = [], unclaimed = [], retention = [] } = evidence.jobs ?? {};
  const command: CommandLine = (args) => clientCommand(evidence.status, args);
  const byTopic = Map.groupBy(unclaimed.filter(isIn(scope)), ({ topic }) => topic);
  const atRisk = retention.filter(isIn(scope)).filter(({ ratio }) =>
    ratio >= FINDINGS.jobs_near_retention.threshold
  )
    .sort((left, right) => right.ratio - left.ratio);
  const byQueue = Map.groupBy(atRisk, ({ group, topic }) => `${group} ${topic}`);
  const ofGroups = [
    ...recentEvictions(evidence, scope).map((report) => evictedResults(report, evidence, command)),
    ...stepFindings(evidence, scope, command),
    ...overrideFindings(evidence, scope, command),
    ...(evidence.jobs?.histories ?? []).filter(coversGroup(evidence, scope))
      .flatMap((report) =>
        explainHistory(
          { ...report, terms: termsOfGroup(report, evidence) },
          command,
          ageOf(report.server, evidence),
        )
      ),
  ];
  return [
    ...queues.filter(isIn(scope)).flatMap((queue) =>
      QUEUE_RULES.flatMap((rule) => rule(queue, command, evidence) ?? [])
        .map((statement) => queueFinding(statement, queue, evidence))
    ),
    ...[...byTopic.values()].flatMap((reports) => withoutGroup(reports, evidence, command)),
    ...[...byQueue.values()].map(([worst]) => nearRetention(worst, evidence, command)),
    ...longTransactions(evidence, scope).map((report) => behindTransaction(report, evidence)),
    ...ofGroups,
  ];
}

/** Returns the advance warnings about dead jobs that will stop their queues. */
export function explainDeadRecords(evidence: Evidence): Finding[] {
  return stepFindings(evidence, {}, (args) => clientCommand(evidence.status, args))
    .filter(({ code }) => code === "dead_records_large");
}

function overrideFindings(evidence: Evidence, scope: JobScope, command: CommandLine): Finding[] {
  const reports = (evidence.jobs?.overrides ?? []).filter(coversGroup(evidence, scope));
  return [...Map.groupBy(reports, ({ group }) => group)].map(([group, overrides]) => ({
    ...codeAndLevel("settings_overridden"),
    subject: group,
    text: `${termsOfGroup({ group }, evidence).leading} has settings that differ from its code`,
    fact: overrides.map(overrideText).join(", "),
    ageMs: ageOf(overrides[0].server, evidence),
    advice:
      "Each lasts until the code changes that setting. To return to the code's settings now, run",
    command: command(`group set --reset-omitted ${argumentWord(group)}`),
  }));
}

function stepFindings(evidence: Evidence, scope: JobScope, command: CommandLine): Finding[] {
  return (evidence.jobs?.steps ?? []).filter(coversGroup(evidence, scope))
    .flatMap((report) =>
      explainSteps(
        { ...report, terms: termsOfGroup(report, evidence) },
        command,
        ageOf(report.server, evidence),
      )
    );
}

/** Returns a test for reports about whole groups. The scope of a topic covers all its groups. */
function coversGroup({ jobs }: Evidence, scope: JobScope): (report: { group: string }) => boolean {
  const groups = new Set(jobs?.queues.filter(isIn(scope)).map(({ group }) => group));
  return ({ group }) =>
    scope.topic === undefined ? (scope.group ?? group) === group : groups.has(group);
}

/**
 * Returns a `fine` finding, with the job counts, for each queue in the scope about which
 * nothing but advance warnings are reported.
 */
export function describeQueues(evidence: Evidence, scope: JobScope): Finding[] {
  const command: CommandLine = (args) => clientCommand(evidence.status, args);
  const problems = stepFindings(evidence, scope, command).filter(({ level }) =>
    level !== "warning"
  );
  const troubled = new Set(problems.map(({ subject }) => subject));
  return (evidence.jobs?.queues ?? []).filter(isIn(scope))
    .filter(({ group }) => !troubled.has(group))
    .filter((queue) =>
      QUEUE_RULES.every((rule) =>
        (rule(queue, command, evidence)?.level ?? "warning") === "warning"
      )
    )
    .map((queue) => {
      const { workers, isPaused } = queue;
      const text = `${termsOf(queue).leading} ${isPaused ? "is paused and " : ""}has ` +
        `${counted(workers, "worker")}, and no job${inTopic(queue)} is overdue`;
      return queueFinding(
        { ...codeAndLevel("healthy"), text, advice: null, command: null },
        queue,
        evidence,
      );
    });
}

function isIn(scope: JobScope): (report: JobScope) => boolean {
  return ({ topic, group }) => (scope.topic ?? topic) === topic && (scope.group ?? group) === group;
}

function queueFinding(statement: Statement, queue: QueueReport, evidence: Evidence): Finding {
  const { server, topic, ready, oldestReadyMs, failedAttempts } = queue;
  const states = [...JOB_STATES, "unscanned" as const]
    .filter((state) => queue[state] > 0 || !RARE_STATES.includes(state))
    .map((state) => `${groupedNumber(queue[state])} ${state}`);
  const age = ready > 0
    ? `; the oldest ready job has waited ${roundedDuration(oldestReadyMs)}`
    : "";
  const fact = `its coordinator, ${server}, counts ${states.join(", ")} and ` +
    `${counted(failedAttempts, "failed attempt")}${age}`;
  const { label }: FindingDefinition = FINDINGS[statement.code];
  return {
    ...statement,
    ...label !== undefined && { queue: { group: queue.group, label } },
    subject: topic,
    fact,
    ageMs: ageOf(server, evidence),
  };
}

function termsOf({ group, topic }: Pick<QueueReport, "group" | "topic">): GroupTerms {
  return groupTerms(group, [topic]);
}

/** Like {@link termsOf}, for a report about a whole group. */
function termsOfGroup({ group }: { readonly group: string }, { jobs }: Evidence): GroupTerms {
  const queues = jobs?.queues.filter((queue) => queue.group === group) ?? [];
  return groupTerms(group, queues.map(({ topic }) => topic));
}

/** Names the topic of some jobs, unless the name of their queue already does. */
function inTopic({ group, topic }: JobScope, preposition = "in"): string {
  return group === topic ? "" : ` ${preposition} ${topic}`;
}

function ageOf(server: string, { contacts, ageMs }: Evidence): number {
  return contacts.get(server)?.ageMs ?? ageMs;
}

function waitingJobs(queue: QueueReport, command: CommandLine): Statement | null {
  const { group, topic, ready, unscanned, running, workers, isPaused, oldestReadyMs } = queue;
  const jobs = `${counted(ready + unscanned, "job")} ${ready + unscanned === 1 ? "waits" : "wait"}`;
  if (isPaused) {
    if (oldestReadyMs < FINDINGS.jobs_paused.threshold * 1_000) return null;
    return {
      ...codeAndLevel("jobs_paused"),
      text: `${termsOf(queue).leading} is paused, and ${jobs}${inTopic(queue)}`,
      advice: "To resume it",
      command: command(`group resume ${argumentWord(group)}`),
    };
  }
  const maxWaitMs = FINDINGS.jobs_no_worker.threshold * 1_000;
  // A new coordinator learns of a busy worker only when that worker renews its leases, and a client
  // that polls may be neither a worker nor running a job at this moment.
  if (workers === 0 && running === 0 && queue.sinceRequestMs >= maxWaitMs) {
    if (oldestReadyMs < maxWaitMs) return null;
    // `trilog work` would take the messages away from the application that uses the queue.
    if (group === sqsGroupOf(topic)) {
      return {
        ...codeAndLevel("jobs_no_worker"),
        text: `SQS queue ${topic} has no receiver, and ${jobs} in it`,
        advice: "Start the program that receives from it. If it is a dead-letter queue, " +
          "StartMessageMoveTask moves its messages back. To see them",
        command: command(`job list ${argumentWord(group)}`),
      };
    }
    if (eventOfGroup(group) === topic) {
      return {
        ...codeAndLevel("jobs_no_worker"),
        text: `Subscription ${group} has no worker, and ${jobs} in ${topic}`,
        advice: "Start its worker. If it is no longer needed, remove it from the application and " +
          "delete it, because the topic keeps every event for it until then",
        command: command(`group delete ${argumentWord(group)}`),
      };
    }
    return {
      ...codeAndLevel("jobs_no_worker"),
      text: `${termsOf(queue).leading} has no worker, and ${jobs}${inTopic(queue)}`,
      ...workerAdvice(queue, command),
    };
  }
  // More workers would not help a group that is held back, which has its own finding.
  if (queue.isHeldBack) return null;
  const behindMs = queue.unthrottledMs ?? oldestReadyMs;
  if (behindMs < FINDINGS.jobs_behind.threshold * 1_000) return null;
  return {
    ...codeAndLevel("jobs_behind"),
    text: `${termsOf(queue).leading} is ${roundedDuration(behindMs)} behind, and ${jobs}${
      inTopic(queue)
    }`,
    advice:
      `Add workers${group === topic ? "" : " for this topic"}, or check the ${
        termsOf(queue).noun
      }'s ` +
      "rate and concurrency limits",
    command: command(`group describe ${argumentWord(group)}`),
  };
}

/** The queues of the libraries have the name of their topic, and their handlers are not commands. */
function workerAdvice({ group, topic }: QueueReport, command: CommandLine) {
  if (group === topic) {
    const advice = "Start the application's worker, which calls `process` in TypeScript, or is " +
      "run by `python -m trilog worker` in Python. To see the jobs";
    return { advice, command: command(`job list ${argumentWord(group)}`) };
  }
  return {
    advice: "Start the program that handles these jobs. If that is a shell command",
    command: `${command(`work ${argumentWord(topic)} ${flagWord("group", group)}`)} -- COMMAND`,
  };
}

function lostJobs(
  queue: QueueReport,
  command: CommandLine,
  { status, jobs, contacts }: Evidence,
): Statement | null {
  const { topic, lost, sinceLossMs } = queue;
  if (sinceLossMs >= FINDINGS.jobs_lost.threshold * 1_000) return null;
  const loss =
    `${termsOf(queue).leading} has lost ${counted(lost, "job")}${inTopic(queue)}, most recently ` +
    `${roundedDuration(sinceLossMs)} ago`;
  const wasRecovered = status.partitions.some((one) => one.topic === topic && one.epoch > 1) ||
    contacts.values().some((contact) => recentCopyStart(contact) !== undefined);
  if (wasRecovered && !jobs?.retention.some((limit) => limit.topic === topic)) {
    return {
      ...codeAndLevel("jobs_lost"),
      text: `${loss}, probably in an unclean recovery`,
      advice: "Add the jobs again (see docs/operations/recovery.md#after-a-recovery)",
      command: null,
    };
  }
  return {
    ...codeAndLevel("jobs_lost"),
    text: `${loss}: the messages were deleted before the jobs finished`,
    advice: "Raise or remove the topic's retention limits, and then add the lost jobs again. To " +
      "see the limits",
    command: command(`topic describe ${argumentWord(topic)}`),
  };
}

function deadJobs(queue: QueueReport, command: CommandLine): Statement | null {
  const { group, dead, sinceDeathMs } = queue;
  if (sinceDeathMs >= FINDINGS.jobs_died.threshold * 1_000) return null;
  const exception = queue.hasDeadSteps
    ? "A job that has sent a clean-up message (ifDead) cannot be retried, so add a new one " +
      "instead. "
    : "";
  return {
    ...codeAndLevel("jobs_died"),
    text:
      `${termsOf(queue).leading} has ${counted(dead, "dead job")}${
        inTopic(queue)
      }, and the newest died ` +
      `${roundedDuration(sinceDeathMs)} ago`,
    advice: "Fix or roll back the cause, and then run " +
      `\`${
        command(`job retry ${argumentWord(group)} --state dead`)
      }\`, or cancel the jobs. ${exception}To read their errors`,
    command: command(`job list ${argumentWord(group)} --state dead`),
  };
}

function deadChildren(queue: QueueReport, command: CommandLine): Statement | null {
  if (queue.deadChild === undefined) return null;
  const { group, address, parent } = queue.deadChild;
  const retry = command(`job retry ${argumentWord(group)} ${argumentWord(address)}`);
  return {
    ...codeAndLevel("children_dead"),
    text: `Job ${parent} of ${termsOf(queue).label} waits for its dead child ${address}, and ` +
      "other suspended jobs may wait for theirs",
    advice: `Fix the cause, and then run \`${retry}\`. If you cancel the ` +
      "child instead, its parent continues without its result. To read the child's error",
    command: command(`job show ${argumentWord(group)} ${argumentWord(address)}`),
  };
}

function failingJobs(queue: QueueReport, command: CommandLine): Statement | null {
  const { group, recentFailures: failed } = queue;
  const succeeded = queue.recentCompletions + queue.recentSuspensions;
  if (failed < FINDINGS.jobs_failing.threshold || failed <= succeeded) return null;
  // With few retries or a short backoff, the failed jobs are already dead.
  const state = queue.delayed === 0 && queue.dead > 0 ? "dead" : "delayed";
  return {
    ...codeAndLevel("jobs_failing"),
    text:
      `Most attempts of ${termsOf(queue).label}${inTopic(queue)} fail: ${
        groupedNumber(failed)
      } of the last ` +
      groupedNumber(failed + succeeded),
    advice: "Read the errors",
    command: command(`job list ${argumentWord(group)} --state ${state}`),
  };
}

function unsentLetters(queue: QueueReport, command: CommandLine): Statement | null {
  const { group, unsentLetters, refusedLetters, letterLagMs } = queue;
  if (refusedLetters > 0) {
    return {
      ...codeAndLevel("dead_letters_refused"),
      text: `The dead-letter topic of ${termsOf(queue).label} refuses ` +
        `${counted(refusedLetters, "dead job")}${inTopic(queue, "from")}`,
      advice: "Change that topic's settings, or retry or cancel the jobs. To see the reason",
      command: command(`group describe ${argumentWord(group)}`),
    };
  }
  if (letterLagMs < FINDINGS.dead_letters_behind.threshold * 1_000) return null;
  return {
    ...codeAndLevel("dead_letters_behind"),
    text:
      `${termsOf(queue).leading} has not copied ${counted(unsentLetters, "dead job")}${
        inTopic(queue, "from")
      } to ` +
      `its dead-letter topic, and the oldest has waited ${roundedDuration(letterLagMs)}`,
    advice: "Check that the dead-letter topic exists and is writable. To see the last error",
    command: command(`group describe ${argumentWord(group)}`),
  };
}

function fullTable(queue: QueueReport, command: CommandLine): Statement | null {
  const { group, fullPartitions } = queue;
  if (fullPartitions === 0) return null;
  return {
    ...codeAndLevel("jobs_table_full"),
    text: `${termsOf(queue).leading} starts no new jobs from ` +
      `${counted(fullPartitions, "partition")}${inTopic(queue, "of")}: it already tracks a ` +
      "million unfinished jobs there, which is the limit",
    advice: "New jobs are still stored, and start as the earlier ones finish. Cancel dead, " +
      "delayed or suspended jobs that are no longer needed, or add partitions",
    command: command(`group describe ${argumentWord(group)}`),
  };
}

function fullLines(queue: QueueReport, command: CommandLine): Statement | null {
  const { group, longestLine } = queue;
  if (!queue.fullLines) return null;
  const owner = longestLine?.key === null
    ? "the jobs without a key"
    : `key ${visible(longestLine?.key ?? "")}`;
  const longest = longestLine === undefined
    ? ""
    : `. The longest of ${counted(longestLine.keyCount, "line")} is that of ${owner}, with at ` +
      `least ${counted(longestLine.waiting, "job")}`;
  return {
    ...codeAndLevel("jobs_lines_full"),
    text: `${termsOf(queue).leading} has too many waiting jobs to track them all by key, so some ` +
      `jobs${inTopic(queue)} wait in the order in which they were added, without fair ` +
      `turns${longest}`,
    advice: "Add workers, raise the limits for each key, or cancel jobs. To see the keys",
    command: command(`group keys ${argumentWord(group)}`),
  };
}

function stuckKey(queue: QueueReport, command: CommandLine): Statement | null {
  const { group, topic, blocked, stuckKeyMs, oldestReadyMs } = queue;
  const maxWaitMs = FINDINGS.jobs_key_stuck.threshold * 1_000;
  // In a backlog, the job that holds the key may merely be waiting for its turn.
  if (stuckKeyMs < maxWaitMs || oldestReadyMs >= maxWaitMs || queue.isPaused) return null;
  return {
    ...codeAndLevel("jobs_key_stuck"),
    text: `A key of ${termsOf(queue).label} has been stuck for ${roundedDuration(stuckKeyMs)}` +
      `${inTopic(queue)}, and ${counted(blocked, "job")} ${blocked === 1 ? "is" : "are"} blocked`,
    advice: "An earlier job with that key keeps failing or is still running. To find it",
    command: command(`job list ${argumentWord(group)} ${flagWord("topic", topic)}`),
  };
}

function heldKey(queue: QueueReport, command: CommandLine): Statement | null {
  const { group, keyHeldMs } = queue;
  const isLong = keyHeldMs >= FINDINGS.jobs_key_held.threshold * 1_000;
  if (!isLong) return null;
  return {
    ...codeAndLevel("jobs_key_held"),
    text: `The same running jobs have kept a key of ${termsOf(queue).label} at its concurrency ` +
      `limit for ${roundedDuration(keyHeldMs)}${inTopic(queue)}`,
    advice: `They may hang. Give the ${termsOf(queue).noun} a timeout that is longer than its ` +
      "longest job, which also removes this finding. To see the jobs",
    command: command(`job list ${argumentWord(group)} --state running`),
  };
}

/**
 * Reports a topic whose jobs no group has started to consume. `reports` holds the reports about the
 * partitions of that topic.
 */
function withoutGroup(
  reports: readonly UnclaimedReport[],
  evidence: Evidence,
  command: CommandLine,
): Finding[] {
  const [{ server, topic, oldestMs }] = reports.toSorted((left, right) =>
    right.oldestMs - left.oldestMs
  );
  if (oldestMs < FINDINGS.jobs_no_group.threshold * 1_000) return [];
  const messages = reports.reduce((sum, report) => sum + report.messages, 0);
  return [{
    ...codeAndLevel("jobs_no_group"),
    subject: topic,
    text: `No queue or subscription reads the ${counted(messages, "job")} in ${topic}, which ` +
      "keeps its messages until they are done",
    fact: `${server} reports that the oldest has waited ${roundedDuration(oldestMs)}`,
    ageMs: ageOf(server, evidence),
    // The cluster cannot tell an event without subscriptions from a queue without a group.
    advice: "If it is an event, create its subscriptions, and give them the option `from: " +
      '"earliest"` (`start="earliest"` in Python) so that they get these messages. If it needs ' +
      "no subscriptions, run `trilog topic alter` with `--until-done off` and a " +
      "`--retention-time`. If it is a queue, start a worker",
    command: `${command(`work ${argumentWord(topic)} --group GROUP`)} -- COMMAND`,
  }];
}

/** Returns the oldest transaction for each queue in the scope that has waited too long for one. */
function longTransactions({ jobs }: Evidence, scope: JobScope): TransactionReport[] {
  const long = (jobs?.transactions ?? []).filter(isIn(scope))
    .filter(({ openMs }) => openMs >= FINDINGS.jobs_behind_transaction.threshold * 1_000)
    .sort((left, right) => right.openMs - left.openMs);
  const byQueue = Map.groupBy(long, ({ group, topic }) => `${group} ${topic}`);
  return [...byQueue.values()].map(([oldest]) => oldest);
}

function behindTransaction(
  { server, group, topic, partition, openMs }: TransactionReport,
  evidence: Evidence,
): Finding {
  return {
    ...codeAndLevel("jobs_behind_transaction"),
    subject: topic,
    queue: { group, label: FINDINGS.jobs_behind_transaction.label },
    text: `${
      termsOf({ group, topic }).leading
    } gets no new jobs from ${topic}/${partition} until a transaction ends`,
    fact: `${server} reports that it has been open for ${roundedDuration(openMs)}`,
    ageMs: ageOf(server, evidence),
    advice: "If its producer has died, restart it with the same transactional id, or wait for " +
      "the transaction's timeout",
    command: null,
  };
}

function nearRetention(
  { server, group, topic, limit, ratio }: RetentionReport,
  evidence: Evidence,
  command: CommandLine,
): Finding {
  const percent = Math.floor(100 * Math.min(1, ratio));
  return {
    ...codeAndLevel("jobs_near_retention"),
    subject: topic,
    queue: { group, label: FINDINGS.jobs_near_retention.label },
    text:
      `Retention may delete jobs${inTopic({ group, topic })} before ${
        termsOf({ group, topic }).label
      } has ` +
      "finished them",
    fact: limit === "time"
      ? `${server} reports that the oldest unfinished job has reached ${percent}% of the ` +
        "retention time"
      : `${server} reports that the oldest unfinished job and the messages after it fill ` +
        `${percent}% of the size limit`,
    ageMs: ageOf(server, evidence),
    advice: "Run the jobs sooner, or raise the limit",
    command: command(
      `topic alter ${argumentWord(topic)} --retention-${limit} ${
        limit === "time" ? "DURATION" : "SIZE"
      }`,
    ),
  };
}

/** Returns one report for each group in the scope that has had results evicted. */
function recentEvictions(evidence: Evidence, scope: JobScope): EvictionReport[] {
  const recent = (evidence.jobs?.evictions ?? [])
    .filter(({ sinceEvictionMs }) => sinceEvictionMs < FINDINGS.results_evicted.threshold * 1_000)
    .filter(coversGroup(evidence, scope))
    .sort((left, right) => left.sinceEvictionMs - right.sinceEvictionMs);
  // During a change of coordinators, two servers may report the same group.
  return [...Map.groupBy(recent, ({ group }) => group).values()].map(([newest]) => newest);
}

/** The reason and the advice for each cause of an eviction, when no disk is full any more. */
const EARLIER_EVICTIONS: Readonly<Record<string, readonly [string, string]>> = {
  table: [
    "the table of results was full",
    "Return smaller results, or keep them for a shorter time",
  ],
  memory: [
    "a server's memory for results was full",
    "Give the servers more memory, or return smaller results",
  ],
  disk: ["most disks were full then", "The disks have free space again. Keep them from filling up"],
};
const UNKNOWN_EVICTION = [
  "the table of results or most disks were full",
  "Unless the disks were full, return smaller results, or keep them for a shorter time",
] as const;

function evictedResults(
  { server, group, evicted, sinceEvictionMs, oldestResultMs, cause }: EvictionReport,
  evidence: Evidence,
  command: CommandLine,
): Finding {
  const rest = oldestResultMs === null
    ? "no result is left"
    : `the oldest remaining result is ${roundedDuration(oldestResultMs)} old`;
  const full = [...evidence.contacts.keys()].filter((id) =>
    evidence.contacts.get(id)!.disk?.isFull
  );
  // A coordinator omits results for lack of space only if a majority of its replicas has none.
  const lacksSpace = cause !== "table" && cause !== "memory" &&
    (full.length > 1 || full.includes(server));
  const disks = full.length === 1
    ? `the disk of ${full[0]} is`
    : `the disks of ${listNames(full)} are`;
  const [reason, advice] = lacksSpace
    ? [`${disks} full`, "Free some disk space"]
    : EARLIER_EVICTIONS[cause ?? ""] ?? UNKNOWN_EVICTION;
  return {
    ...codeAndLevel("results_evicted"),
    subject: group,
    queue: { group, label: FINDINGS.results_evicted.label },
    text:
      `Results of ${termsOfGroup({ group }, evidence).label} were evicted early, most recently ` +
      `${roundedDuration(sinceEvictionMs)} ago: ${reason}`,
    fact: `its coordinator, ${server}, has evicted ${counted(evicted, "result")}, and ${rest}`,
    ageMs: ageOf(server, evidence),
    advice,
    command: lacksSpace || cause === "disk"
      ? null
      : command(`group set ${argumentWord(group)} --keep-results DURATION`),
  };
}
