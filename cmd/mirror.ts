/** This module declares `trilog mirror`, which copies topics to a Kafka cluster. */

import { defineCommand } from "../lib/terminal/command.ts";
import { mirror, mirrorFlags } from "../lib/cli/mirror/mirror.ts";

export const command = defineCommand({
  name: "mirror",
  summary: "copy topics to a Kafka cluster or another trilog cluster",
  details: "Copies messages and preserves their keys, headers, timestamps, partitions and\n" +
    "compression. Topics that do not exist in the target cluster are created. It\n" +
    "stops after the last message that existed when it started, unless --follow is\n" +
    "given.\n" +
    "\n" +
    "Progress is stored in a consumer group in the source cluster, named `mirror-`\n" +
    "followed by the target's cluster id, so a later run resumes where this one\n" +
    "stopped. Use `trilog group describe` to see it. Several processes in the same\n" +
    "group share the work. If a process is killed before it commits, its last\n" +
    "messages are copied twice.\n" +
    "\n" +
    "With --json, each line describes one copied range: its topic, partition, first\n" +
    "offset and number of messages.",
  examples: [
    "trilog mirror --to kafka1:9092,kafka2:9092 orders payments",
    "trilog mirror --to 10.0.0.7:9092 --follow logs",
    "trilog mirror --to kafka1:9093 --to-tls-ca system --to-user shop" +
    " --to-password-file shop.password orders",
  ],
  positionals: { topic: { help: "the topics to copy", rest: true, completion: "topic" } },
  interruption: "graceful",
  flags: mirrorFlags,
  run: mirror,
});
