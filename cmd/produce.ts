/** `trilog produce`: the lines of stdin as messages of a topic. */

import { defineCommand } from "../lib/tools/cli/command.ts";
import { produceFlags, produceLines } from "../lib/tools/messages/produce.ts";

export const command = defineCommand({
  name: "produce",
  summary: "send the lines of stdin to a topic",
  details:
    "Messages are bytes: every line comes out of `consume` as it went in. An acknowledged\n" +
    "message is on the disks of a majority of its replicas, exactly once. A message that is\n" +
    "refused ends the command at once. Ctrl-C sends what was read, then ends it.\n" +
    "With --input json a line is what `consume --json` prints: an object with value (null for\n" +
    "none) and perhaps key, headers, partition, time and encoding. Other fields are ignored,\n" +
    "with a warning.",
  examples: [
    "cat access.log | trilog produce logs",
    "echo reminder | trilog produce mails --delay 1h --ttl 1d",
    "trilog produce orders --key-separator : --compression gzip < orders.txt",
    "trilog produce orders --header source=web --header trace=4bf92f < orders.txt",
    "trilog consume orders --json | trilog produce copy --input json",
  ],
  positionals: { topic: { help: "the topic", completion: "topic" } },
  interruption: "graceful",
  flags: produceFlags,
  run: produceLines,
});
