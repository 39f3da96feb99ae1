/** This module declares `trilog job` and its subcommands, which manage the jobs of a work group. */

import {
  cancelFlags,
  cancelJobs,
  listFlags,
  listJobs,
  retryFlags,
  retryJobs,
  showFlags,
  showJob,
} from "../lib/cli/job/jobs.ts";
import { rerunCommand, rerunFlags } from "../lib/cli/job/job_rerun.ts";
import { listResults, resultsFlags, waitFlags, waitForJob } from "../lib/cli/job/job_results.ts";
import { logsFlags, showJobLogs } from "../lib/cli/job/job_logs.ts";
import { findJobs, searchFlags } from "../lib/cli/job/job_search.ts";
import { signalFlags, signalJob } from "../lib/cli/job/job_signal.ts";
import { deleteQueueCommand } from "../lib/cli/job/queue_deletion.ts";
import { defineCommand } from "../lib/terminal/command.ts";
import { queueFlags } from "../lib/terminal/common_flags.ts";

const group = {
  help: "name of the queue, subscription or work group",
  completion: "group",
} as const;
const address = { help: "address of one job, as TOPIC/PARTITION/OFFSET", optional: true } as const;

const list = defineCommand({
  name: "list",
  summary: "list the unfinished jobs of a queue, ordered by address",
  details: "A job's address is TOPIC/PARTITION/OFFSET. A job is ready, delayed (scheduled\n" +
    "for later or waiting for a retry), blocked (waiting for an earlier job with the\n" +
    "same key), running, suspended (waiting for a time, a signal or its children), or\n" +
    "dead (it will not be retried automatically). A job with steps is also marked\n" +
    "as held, stopped or postponed if its workers cannot continue it.",
  examples: [
    "trilog job list senders",
    "trilog job list senders --state dead --error timeout --after mail/0/900",
  ],
  positionals: { group },
  flags: listFlags,
  run: listJobs,
});

const search = defineCommand({
  name: "search",
  summary: "find finished and unfinished jobs in one queue or in all, newest first",
  details: "A finished job has the time at which it finished, and any other job the time at\n" +
    "which it was added. Finished jobs are found in the queue's history, or else among\n" +
    "its results. Warnings name what could not be searched, and the command fails\n" +
    "after its output if a queue was unavailable.",
  examples: [
    "trilog job search --id-prefix order-42",
    "trilog job search hooks --text timeout --ended-since 24h --json",
  ],
  positionals: {
    group: {
      ...group,
      help: "name of the queue, subscription or work group; all by default",
      optional: true,
    },
  },
  flags: searchFlags,
  run: findJobs,
});

const show = defineCommand({
  name: "show",
  summary: "show a job's message and the errors of its attempts, or its stored result",
  details: "For a job with steps, the command also draws the job's timeline, and lists its\n" +
    "parent and its children. In the bars, = is a step, - is a wait, > means that the\n" +
    "wait still lasts, x is a failed attempt, and * is a signal that is not consumed.\n" +
    "A finished job has only its result, unless the queue has a history. The command\n" +
    "then also shows its message, its errors, its timeline and the end of its log.\n" +
    "An unfinished job that has begun has its version, its restarts and their state,\n" +
    "its messages at the end, and the reason if it is held, stopped or postponed.",
  examples: ["trilog job show senders mail/0/1234", "trilog job show senders --id welcome-42"],
  positionals: { group, address },
  flags: showFlags,
  run: showJob,
});

const logs = defineCommand({
  name: "logs",
  summary: "print the log lines of a running or finished job",
  details: "The queue must have a history, as a new one does (trilog group set GROUP --history\n" +
    "TOPIC). Each line begins with its time and the number of its attempt.",
  examples: ["trilog job logs hooks hooks/0/1234", "trilog job logs hooks --id order-42"],
  positionals: { group, address },
  flags: logsFlags,
  run: showJobLogs,
});

const wait = defineCommand({
  name: "wait",
  summary: "wait for a job, and print its result",
  details: "The queue must keep results, as a new one does (trilog group set GROUP\n" +
    "--keep-results 1h). A text is printed as it is, and any other value as JSON. The\n" +
    "command fails if the job is dead, cancelled, expired or lost, if it is unknown, or\n" +
    "if its result is no longer stored. The wait continues while servers fail.",
  examples: [
    "trilog job wait resize --id upload-42 --timeout 1m",
    "trilog job wait resize resize/0/7 --progress",
  ],
  positionals: { group, address },
  flags: waitFlags,
  run: waitForJob,
});

const signal = defineCommand({
  name: "signal",
  summary: "send a signal to a job of a queue",
  details: "The signal is stored, so the job need not be waiting for it yet. If the job has a\n" +
    "signal of this name that it has not consumed, that one stays and nothing is sent.\n" +
    "With --signal-id, the signal queues behind that one instead, and a repetition of\n" +
    "one of the job's last 1,000 ids succeeds without effect.\n" +
    "The command fails if the job is finished.",
  examples: [
    "trilog job signal orders orders/0/7 --name approved",
    `trilog job signal orders --id order-42 --name approved --value '{"by":"ann"}'`,
    "trilog job signal orders --id order-42 --name paid --signal-id evt-7",
  ],
  positionals: { group, address },
  flags: signalFlags,
  run: signalJob,
});

const results = defineCommand({
  name: "results",
  summary: "list the stored results of a queue, newest first",
  examples: ["trilog job results resize", "trilog job results resize --state cancelled --json"],
  positionals: { group },
  flags: resultsFlags,
  run: listResults,
});

const retry = defineCommand({
  name: "retry",
  summary: "make dead, delayed or suspended jobs ready now",
  details: "A dead job gets all its retries again, even if it was copied to the dead-letter\n" +
    "topic. Other subscriptions or groups that have the job do not run it again.\n" +
    "A suspended job runs its handler again, and goes on waiting unless a deployment\n" +
    "has removed its wait. A dead job that has sent a message with ifDead is not\n" +
    "retried: the command fails if you name it, and warns if a filter selects it.\n" +
    "A filter without --state selects only dead jobs. If the command is interrupted,\n" +
    "run it again.",
  examples: [
    "trilog job retry senders mail/0/1234",
    "trilog job retry senders --state dead --error timeout",
  ],
  positionals: { group, address },
  flags: retryFlags,
  run: retryJobs,
});

const rerun = defineCommand({
  name: "rerun",
  summary: "add new jobs with the inputs of finished or dead ones",
  details: "A new job has the id ID~rerun-TAG, and no delay, expiry or parent. With a filter,\n" +
    "the oldest job comes first, and warnings name the jobs that were left out, such as\n" +
    "those without a stored input. The command refuses a debounced queue. No other\n" +
    "subscription or work group runs the new jobs. A dead original is cancelled, or\n" +
    "else a warning says why not. A job that you name must also meet any filter.\n" +
    "A job that has restarted is refused, or left out with a warning.",
  examples: [
    "trilog job rerun hooks hooks/0/1234",
    "trilog job rerun hooks --state done --text timeout --ended-since 24h --tag fix-1",
  ],
  positionals: { group, address },
  flags: rerunFlags,
  run: rerunCommand,
});

const cancel = defineCommand({
  name: "cancel",
  summary: "cancel jobs, so that they count as finished and do not run",
  details: "A cancelled job ends when its running handler or step, and its running children,\n" +
    "have ended. Its clean-up messages, and a new job with its id, wait for that.\n" +
    "With --force it ends at once, which an ordered queue refuses for a running job.\n" +
    "New jobs can use the ids of the cancelled ones, unless you add --keep-id.\n" +
    "If the command is interrupted, run it again.",
  examples: [
    "trilog job cancel senders --id welcome-42",
    "trilog job cancel senders --state delayed --topic mail",
  ],
  positionals: { group, address },
  flags: cancelFlags,
  run: cancelJobs,
});

const deleteQueue = defineCommand({
  name: "delete-queue",
  summary: "delete a queue with its jobs, results, schedules and history",
  details: "The queue must have no workers. The jobs that owe a clean-up message or an outcome\n" +
    "are cancelled first, for up to ten seconds, and a warning says if some were left.\n" +
    "The history is deleted only if its topics have their default names. If the command\n" +
    "is interrupted, run it again. To delete a subscription, use `trilog group delete`.",
  examples: ["trilog job delete-queue mail", "trilog job delete-queue mail --json"],
  positionals: { queue: { help: "name of the queue", completion: "group" } },
  flags: queueFlags,
  run: deleteQueueCommand,
});

export const command = defineCommand({
  name: "job",
  summary: "list, find, show, await, signal, retry and cancel the jobs of a queue",
  details: "GROUP is the name of a queue. It may also name a subscription, as EVENT.NAME, or\n" +
    "any other work group.",
  examples: ["trilog job list senders --state dead", "trilog job retry senders mail/0/1234"],
  subcommands: [list, search, show, logs, wait, signal, results, retry, rerun, cancel, deleteQueue],
});
