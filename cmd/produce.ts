/** `trilog produce`: the lines of stdin as messages of a topic. */

import { compressions } from "../lib/queue/batch/compression.ts";
import { defineCommand } from "../lib/tools/cli/command.ts";
import { queueFlags } from "../lib/tools/cli/common_flags.ts";
import { produceLines } from "../lib/tools/messages/produce.ts";

export const command = defineCommand({
  name: "produce",
  summary: "send the lines of stdin to a topic",
  details:
    "Messages are bytes: every line comes out of `consume` as it went in. An acknowledged\n" +
    "message is on the disks of a majority of its replicas, exactly once. A message that is\n" +
    "refused ends the command at once. Ctrl-C sends what was read, then ends it.\n" +
    "With --input json a line is what `consume --json` prints: an object with value (null for\n" +
    "none) and perhaps key, headers, partition, time and encoding.",
  examples: [
    "cat access.log | trilog produce logs",
    "echo reminder | trilog produce mails --delay 1h --ttl 1d",
    "trilog produce orders --key-separator : --compression gzip < orders.txt",
    "trilog produce orders --header source=web --header trace=4bf92f < orders.txt",
    "trilog consume orders --json | trilog produce copy --input json",
  ],
  positionals: { topic: { help: "the topic", completion: "topic" } },
  interruption: "graceful",
  flags: {
    partition: { type: "integer", min: 0, help: "send all to this partition" },
    input: {
      type: "choice",
      choices: ["lines", "json"],
      default: "lines",
      help: "whether a line is a value, or a message in JSON",
    },
    keySeparator: {
      type: "string",
      help: "the key is the part of a line before this text; '\\t' is a tab",
    },
    header: {
      type: "texts",
      placeholder: "NAME=VALUE",
      help: "a header of every message; may be given many times",
    },
    delay: { type: "duration", help: "work groups get the messages so much later" },
    at: { type: "string", help: "they get them at this time, such as 2027-01-31T08:00" },
    ttl: {
      type: "duration",
      help: "they pass messages over that are older, from when they are due",
    },
    linger: { type: "duration", default: "5ms", help: "longest wait for a fuller batch" },
    batchSize: { type: "size", default: "64KiB", help: "bytes of a full batch" },
    compression: {
      type: "choice",
      choices: compressions,
      default: "none",
      help: "how batches are compressed",
    },
    timeout: {
      type: "duration",
      default: "30s",
      help: "a message that is not acknowledged after this long fails",
    },
    receipts: {
      type: "path",
      placeholder: "FILE",
      help: "append what was acknowledged to this file, for `verify --receipts`",
    },
    acks: {
      type: "choice",
      choices: ["quorum", "leader"],
      default: "quorum",
      help: "leader: acknowledged before it is durable, and may be lost",
    },
    ...queueFlags,
  },
  run: produceLines,
});
