/**
 * This module declares `trilog work`, which runs a command or sends an HTTP request for each message
 * of a topic as a worker in a work group.
 */

import { defineCommand } from "../lib/terminal/command.ts";
import { workFlags, workOnTopic } from "../lib/cli/work/work.ts";

export const command = defineCommand({
  name: "work",
  summary: "run a command for each job of a queue, or for each message of a topic",
  details: "For a queue, give its name both as TOPIC and as --group. A missing queue is created\n" +
    "with a timeout of an hour, results and a history. Use --timeout 0 for commands that\n" +
    "run longer. A second group on a queue's topic runs every job again, so it is created\n" +
    "only with --from. A job that has begun its steps waits for a worker that runs steps.\n" +
    "\n" +
    "Each message is a separate job. Any number of workers can share the jobs of a\n" +
    "group, regardless of the number of partitions. The command receives the message\n" +
    "on standard input, and TRILOG_JOB, TRILOG_JOB_ID, TRILOG_KEY, TRILOG_OFFSET,\n" +
    "TRILOG_ATTEMPT, TRILOG_LAST_ATTEMPT, TRILOG_IDEMPOTENCY_KEY and\n" +
    "TRILOG_HEADER_NAME in its environment.\n" +
    "\n" +
    "The command's exit status decides what happens to the job:\n" +
    "  0      the job is done\n" +
    "  75     the job is retried, and this attempt does not count towards --retries\n" +
    "  other  the job is retried after a delay, and becomes a dead job after the last retry\n" +
    "\n" +
    "If an attempt fails, the last part of the command's standard error is stored,\n" +
    "and `trilog job show` prints it. A running command is killed when its job times\n" +
    "out, is cancelled or loses its lease. While the worker cannot reach the cluster,\n" +
    "it notices a lost lease only with --abort-when-cut-off.\n" +
    "\n" +
    "If the group keeps results, the command's standard output is also stored as the\n" +
    "job's result, except with --batch. Output that cannot be stored is omitted, but with\n" +
    "--result it makes the job dead. A line such as `trilog-progress: 40` on standard\n" +
    "error reports progress. With --batch, a job that contains a newline becomes dead.\n" +
    "\n" +
    "With --url, each job is instead posted to that URL as JSON, signed as the Standard\n" +
    "Webhooks specification says. A status from 200 to 299 means that the job is done,\n" +
    "and the response is its result. Retry-After is honoured, and redirects are not\n" +
    "followed.\n" +
    "\n" +
    "If a worker is killed, its jobs go to other workers when their leases expire.\n" +
    "--retries, --backoff, --dead-letters, --ordered, --lease and --timeout are settings\n" +
    "of the group, so they apply to all of its workers. On Ctrl-C or SIGTERM, running\n" +
    "commands finish and the jobs that this worker has not started return to the group.\n" +
    "A job that then fails returns without losing an attempt, unless it is rejected or\n" +
    "times out. So do the jobs of commands that still run after --grace, which are\n" +
    "killed. A second Ctrl-C kills the commands.",
  examples: [
    "trilog work mail --group mail --parallel 4 -- ./send.sh",
    "trilog work mail --group mail --retries 5 --backoff 1s..10m --dead-letters dead -- ./send.sh",
    "trilog work orders --group index --batch 100 --idle 10s -- ./index.py",
    "trilog work mail --group mail --url https://app.example.com/jobs --secret-file webhook.secret",
  ],
  positionals: {
    topic: { help: "the queue or topic that contains the jobs", completion: "topic" },
  },
  words: "the command to run, with its arguments",
  interruption: "graceful",
  permissions: ["run", "ffi"],
  flags: workFlags,
  run: workOnTopic,
});
