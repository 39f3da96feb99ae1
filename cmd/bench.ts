/** `trilog bench`: how fast it is, here and now. */

import { benchFailover } from "../lib/tools/bench/deno_failover.ts";
import {
  loadFlags,
  measureConsume,
  measureLatency,
  measureProduce,
} from "../lib/tools/bench/queue.ts";
import { ACCOUNTS, KEYS, measureAtm, measureKv, storeFlags } from "../lib/tools/bench/store.ts";
import { defineCommand } from "../lib/tools/cli/command.ts";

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

const benchKv = defineCommand({
  name: "kv",
  summary: "sets and gets a second of a key-value store",
  details:
    `Writes ${KEYS} keys, bench-ID-0 and so on, and deletes them at the end, also after a\n` +
    "failure or Ctrl-C.",
  examples: [
    "trilog bench kv --connect 127.0.0.1:6001",
    "trilog bench kv --connect 127.0.0.1:6001 --in-flight 1 --messages 2000 --json",
    "trilog bench kv --connect 127.0.0.1:6001 --record history.jsonl",
  ],
  flags: { ...storeFlags, size: { type: "size", default: "100", help: "bytes of a value" } },
  interruption: "graceful",
  run: measureKv,
});

const benchAtm = defineCommand({
  name: "atm",
  summary: "deposits, transfers and balances a second of a bank",
  details:
    `Deposits into ${ACCOUNTS} accounts, bench-0 and so on, moves the money in a circle, and\n` +
    "withdraws it at the end, also after a failure or Ctrl-C. Accounts cannot be deleted:\n" +
    "the empty accounts remain, and with --record they are new ones, bench-ID-0 and so on.",
  examples: [
    "trilog bench atm --connect 127.0.0.1:7001",
    "trilog bench atm --connect 127.0.0.1:7001 --in-flight 1 --messages 2000 --json",
    "trilog bench atm --connect 127.0.0.1:7001 --in-flight 4 --messages 500 --record history.jsonl",
  ],
  flags: storeFlags,
  interruption: "graceful",
  run: measureAtm,
});

export const command = defineCommand({
  name: "bench",
  summary: "measure a running cluster",
  examples: ["trilog bench produce --in-flight 10000", "trilog bench latency --json"],
  subcommands: [produce, consume, latency, failover, benchKv, benchAtm],
});
