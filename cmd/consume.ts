/** `trilog consume`: the messages of a topic as lines on stdout. */

import { defineCommand } from "../lib/tools/cli/command.ts";
import { consumeFlags, consumeTopic } from "../lib/tools/messages/consume.ts";

export const command = defineCommand({
  name: "consume",
  summary: "print the messages of a topic",
  details:
    "Stops at the end there was when it started; --follow goes on. One message a line, as\n" +
    "the bytes that were produced; --json and --with-metadata show the place of each.\n" +
    'With --json a message that is not UTF-8 is shown in base64, with "encoding":"base64".\n' +
    "With --group it shares the topic with the group's other members, goes on where the\n" +
    "group has come to, and commits what it has printed; Ctrl-C and SIGTERM commit and leave.\n" +
    "What a pipe has taken is printed: `| head -1` may take a hundred messages from the group\n" +
    "and show one. --max 1 takes one. Of a pipe that breaks the last 64 KiB come again.\n" +
    "`trilog work` finishes each message by itself.\n" +
    "A template may hold: %s value, %S its length, %R the same as 4 bytes, %k key, %K its\n" +
    "length (-1: there is none), %t topic, %p partition, %o offset, %T milliseconds since\n" +
    "1970, %h headers, %c how the batch is compressed, %% a percent sign, \\n \\r \\t \\\\\n" +
    "\\xHH. No newline is added.",
  examples: [
    "trilog consume logs",
    "trilog consume logs --last 20 --follow --with-metadata",
    "trilog consume logs --group billing --follow",
    "trilog consume logs --group billing --max 100 | jq -R .",
    "trilog consume logs --format '%p/%o %k %s %h\\n'",
  ],
  positionals: { topic: { help: "the topic", completion: "topic" } },
  interruption: "graceful",
  flags: consumeFlags,
  run: consumeTopic,
});
