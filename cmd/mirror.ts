/** `trilog mirror`: copies topics to a Kafka cluster. */

import { defineCommand } from "../lib/tools/cli/command.ts";
import { mirror, mirrorFlags } from "../lib/tools/operations/mirror.ts";

export const command = defineCommand({
  name: "mirror",
  summary: "copy topics to a Kafka cluster",
  details:
    "Copies messages with their keys, headers, times, partitions and compression, and makes\n" +
    "topics that the target lacks. Stops at the end there was when it started; --follow goes\n" +
    "on. The position is kept by a consumer group of the source, `mirror-` and the target's\n" +
    "cluster id, so that a later run goes on there: see trilog group describe. Several\n" +
    "processes of one group share the work. A process that is killed may leave the last\n" +
    "messages uncommitted, which are then copied twice. With --json each line is what was\n" +
    "copied of a partition: topic, partition, first offset and number of messages.",
  examples: [
    "trilog mirror --to kafka1:9092,kafka2:9092 orders payments",
    "trilog mirror --to 10.0.0.7:9092 --follow logs",
    "trilog mirror --to kafka1:9093 --to-tls-ca system --to-user shop" +
    " --to-password-file shop.password orders",
  ],
  positionals: { topic: { help: "the topics", rest: true, completion: "topic" } },
  interruption: "graceful",
  flags: mirrorFlags,
  run: mirror,
});
