/** `trilog bench`: how fast it is, here and now. */

import { compressions } from "../../lib/queue/batch/compression.ts";
import { benchFailover } from "../../lib/tools/bench/deno_failover.ts";
import { measureConsume, measureLatency, measureProduce } from "../../lib/tools/bench/queue.ts";
import { defineCommand } from "../../lib/tools/cli/command.ts";
import { queueFlags } from "../../lib/tools/cli/common_flags.ts";
import { benchAtm, benchKv } from "./store.ts";

const loadFlags = {
  size: { type: "size", default: "100", help: "bytes of a message" },
  partitions: {
    type: "integer",
    min: 1,
    max: 1_000,
    default: "1",
    help: "partitions of the topic",
  },
  compression: {
    type: "choice",
    choices: compressions,
    default: "none",
    help: "how batches are compressed",
  },
  ...queueFlags,
} as const;

const produce = defineCommand({
  name: "produce",
  summary: "acknowledged messages a second, many in flight",
  examples: ["trilog bench produce", "trilog bench produce --size 1KiB --in-flight 10000 --json"],
  flags: {
    messages: { type: "integer", min: 1, default: "500000", help: "messages to send" },
    inFlight: { type: "integer", min: 1, default: "1000", help: "messages not yet acknowledged" },
    ...loadFlags,
  },
  interruption: "graceful",
  run: measureProduce,
});

const latency = defineCommand({
  name: "latency",
  summary: "time of one acknowledged message, one at a time",
  examples: ["trilog bench latency", "trilog bench latency --size 1KiB --messages 10000 --json"],
  flags: {
    messages: { type: "integer", min: 1, default: "3000", help: "messages to send" },
    ...loadFlags,
  },
  interruption: "graceful",
  run: measureLatency,
});

const consume = defineCommand({
  name: "consume",
  summary: "messages a second read from the beginning",
  examples: ["trilog bench consume", "trilog bench consume --size 1KiB --partitions 4 --json"],
  flags: {
    messages: { type: "integer", min: 1, default: "500000", help: "messages to write and read" },
    ...loadFlags,
  },
  interruption: "graceful",
  run: measureConsume,
});

const failover = defineCommand({
  name: "failover",
  summary: "gap in acknowledgements when a partition's leader is killed (-9)",
  details: "Runs a cluster of its own in a temporary directory, since it kills servers.",
  examples: ["trilog bench failover", "trilog bench failover --runs 10 --json"],
  flags: {
    runs: { type: "integer", min: 1, max: 100, default: "5", help: "leaders to kill" },
    basePort: { type: "integer", min: 1_024, max: 65_000, default: "19000", help: "as of `up`" },
  },
  interruption: "graceful",
  run: benchFailover,
});

export const command = defineCommand({
  name: "bench",
  summary: "measure a running cluster",
  examples: ["trilog bench produce --in-flight 10000", "trilog bench latency --json"],
  subcommands: [produce, consume, latency, failover, benchKv, benchAtm],
});
