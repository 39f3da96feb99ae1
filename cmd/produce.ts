/** This module declares `trilog produce`, which sends each line of stdin as a message. */

import { defineCommand } from "../lib/terminal/command.ts";
import { produceFlags, produceLines } from "../lib/cli/produce/produce.ts";

export const command = defineCommand({
  name: "produce",
  summary: "send each line of stdin as a message to a topic",
  details: "Lines are sent as raw bytes, so `trilog consume` prints them unchanged. An\n" +
    "acknowledged message is stored exactly once, on the disks of a majority of the\n" +
    "partition's replicas. If a message is refused, the command stops immediately. On\n" +
    "Ctrl-C, it sends the lines that it has already read and then exits.\n" +
    "\n" +
    "With --input text, the default on Windows, CRLF ends a line, a byte order mark\n" +
    "is removed, UTF-16 is converted, and other encodings than UTF-8 are refused.\n" +
    "--input bytes sends raw bytes on every system. Elsewhere than on Windows, so\n" +
    "does the default, but it refuses an input that begins with a byte order mark,\n" +
    "as UTF-16 does. A CR alone never ends a line, and every format but bytes warns\n" +
    "about an input that has only such line endings.\n" +
    "\n" +
    "With --input json, each line is a JSON object in the format that `consume\n" +
    "--json` prints. The field value is required and may be null. The fields key,\n" +
    "headers, partition, time and encoding are optional. A field that `consume\n" +
    "--json` does not print is refused.\n" +
    "\n" +
    "With --input jobs, each line is a JSON object with either a value, which is\n" +
    "stored as JSON, or a text, which is stored without quotes. It may have key,\n" +
    "headers, id, priority, delay, at, ttl, uniqueFor and singleton, whose defaults\n" +
    "are the flags. Other fields are refused.",
  examples: [
    "cat access.log | trilog produce logs",
    "echo reminder | trilog produce mails --delay 1h --ttl 1d",
    "echo ann@example.com | trilog produce mails --id welcome-42 --priority high",
    "echo 42 | trilog produce thumbnails --id photo-42 --singleton replace",
    "trilog produce orders --key-separator : --compression gzip < orders.txt",
    "trilog produce orders --header source=web --header trace=4bf92f < orders.txt",
    "trilog consume orders --json | trilog produce copy --input json",
  ],
  positionals: { topic: { help: "the topic to write to", completion: "topic" } },
  interruption: "graceful",
  flags: produceFlags,
  run: produceLines,
});
