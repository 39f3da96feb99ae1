/** This module declares `trilog consume`, which prints the messages of a topic on stdout. */

import { defineCommand } from "../lib/terminal/command.ts";
import { consumeFlags, consumeTopic } from "../lib/cli/consume/consume.ts";

export const command = defineCommand({
  name: "consume",
  summary: "print the messages of a topic",
  details: "Prints one message per line, exactly as it was produced. It stops after the last\n" +
    "message that existed when it started, unless --follow is given. --json and\n" +
    "--with-metadata also show each message's partition and offset. With --json, a\n" +
    "message that is not UTF-8 is printed in base64 and marked with\n" +
    '"encoding":"base64". At a terminal, control characters are shown as escapes.\n' +
    "\n" +
    "--until goes by the timestamps of producers, which may be out of order. It skips\n" +
    "messages outside the period, and reads each partition to its end.\n" +
    "\n" +
    "With --group, it joins a consumer group and shares the partitions with the other\n" +
    "members. It resumes from the group's committed offsets, and commits the messages\n" +
    "that it has printed. On Ctrl-C or SIGTERM, it commits and leaves the group.\n" +
    "\n" +
    "A message counts as printed once it is written to a pipe, even if the reader\n" +
    "discards it. So `| head -1` may consume a hundred messages and show only one;\n" +
    "use --max 1 instead. If the pipe breaks, the last 64 KiB of output are not\n" +
    "committed and will be delivered again. To acknowledge messages one by one, use\n" +
    "`trilog work`.\n" +
    "\n" +
    "A --format template adds no newline of its own, and may contain:\n" +
    "  %s value    %S value length    %R value length as 4 bytes\n" +
    "  %k key      %K key length, or -1 if there is no key\n" +
    "  %t topic    %p partition       %o offset\n" +
    "  %h headers  %T timestamp, in milliseconds since 1970\n" +
    "  %c compression of the batch    %% a percent sign\n" +
    "  the escapes \\n \\r \\t \\\\ and \\xHH",
  examples: [
    "trilog consume logs",
    "trilog consume logs --last 20 --follow --with-metadata",
    "trilog consume logs --from 2026-11-21T08:00Z --until 2026-11-21T09:00Z | grep error",
    "trilog consume logs --group billing --follow",
    "trilog consume logs --group billing --max 100 | jq -R .",
    "trilog consume logs --format '%p/%o %k %s %h\\n'",
  ],
  positionals: { topic: { help: "the topic to read", completion: "topic" } },
  interruption: "graceful",
  flags: consumeFlags,
  run: consumeTopic,
});
