/** `trilog work`: runs a command for each message of a topic, shared with other workers. */

import { defineCommand } from "../lib/tools/cli/command.ts";
import { workFlags, workOnTopic } from "../lib/tools/messages/work.ts";

export const command = defineCommand({
  name: "work",
  summary: "run a command for each message of a topic, shared with other workers",
  details: "Each message is a job of its own: any number of workers share the jobs of a group,\n" +
    "whatever the number of partitions. The command gets the message on standard input, and\n" +
    "TRILOG_KEY, TRILOG_OFFSET, TRILOG_ATTEMPT and TRILOG_HEADER_... in its environment.\n" +
    "Exit status 0: the job is done. 75: it is tried again, and that does not count. Any other:\n" +
    "it is tried again after a pause, and after the last retry given up. A worker that is\n" +
    "killed loses its jobs to others after the lease. --retries, --backoff, --dead-letters,\n" +
    "--ordered and --lease are settings of the group: they hold for all its workers.\n" +
    "Ctrl-C lets running commands finish, and gives the other jobs back.",
  examples: [
    "trilog work jobs --group mail --parallel 4 -- ./send.sh",
    "trilog work jobs --group mail --retries 5 --backoff 1s..10m --dead-letters dead -- ./send.sh",
    "trilog work orders --group index --batch 100 --idle 10s -- ./index.py",
  ],
  positionals: { topic: { help: "the topic", completion: "topic" } },
  words: "the command to run, with its arguments",
  interruption: "graceful",
  flags: workFlags,
  run: workOnTopic,
});
