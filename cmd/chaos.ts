/** `trilog chaos`: breaks a cluster of its own, and checks that it kept its promises. */

import { defineCommand } from "../lib/tools/cli/command.ts";
import { breakClusters, testApp } from "../lib/tools/chaos/runs.ts";
import { HIGHEST_SEED, WORKLOAD_NAMES } from "../lib/tools/chaos/settings.ts";

export const command = defineCommand({
  name: "chaos",
  summary: "break a cluster of its own, and check that it kept its promises",
  details: [
    "Starts servers as processes of this machine, in a temporary directory. Clients work and",
    "record what they are answered while servers are killed, paused and cut off. At the end the",
    "recorded history must be linearizable, the state complete and every file sound. The last",
    "lines say so, and name a page that shows the run. The exit status is 1 where a promise was",
    "broken; then the history, the data and the logs are kept.",
    "",
    "bank:      customers move money between accounts; the sum must stay",
    "register:  clients read, write and compare keys of the store",
    "queue:     producers and consumers; nothing lost, nothing twice, all in order",
    "",
    "kill, pause (SIGSTOP), partition and one-way always work. power, slow-disk, io-error and",
    "clock need Linux, a C compiler and the right to start it, and disk-full the right to mount:",
    "`deno task chaos` of the sources takes the same flags and has these rights. What cannot be",
    "had is left out, with a line that says so.",
    "",
    "--app tests a program of yours instead, on a healthy cluster. It consumes $TRILOG_TOPIC as",
    "$TRILOG_GROUP from $TRILOG_BOOTSTRAP, or from $KAFKA_BOOTSTRAP_SERVERS. For each message,",
    "such as `order 17`, it prints what it did, such as `charged order 17`. It is killed right",
    "after some of these lines, before it can acknowledge the message, and started again.",
    "The kills end after --duration; then it has to finish.",
  ].join("\n"),
  examples: [
    "trilog chaos",
    "trilog chaos --workload bank,register,queue --duration 1m --nodes 5",
    "trilog chaos --chaos kill,pause --seed 7 --html run.html",
    "trilog chaos --app 'node worker.js'",
  ],
  interruption: "graceful",
  flags: {
    workload: {
      type: "list",
      default: "bank",
      help: `one or more of ${WORKLOAD_NAMES.join(", ")}`,
    },
    chaos: { type: "list", default: "kill,pause,partition,one-way", help: "kinds of faults" },
    duration: { type: "duration", default: "30s", help: "how long faults come, for each workload" },
    nodes: { type: "integer", min: 3, max: 9, default: "3", help: "ATMs, store nodes or brokers" },
    app: { type: "string", placeholder: "COMMAND", help: "break this program, not the cluster" },
    orders: {
      type: "integer",
      min: 1,
      max: 100_000,
      default: "200",
      help: "with --app: how many messages it gets",
    },
    seed: {
      type: "integer",
      min: 0,
      max: HIGHEST_SEED,
      help: "decides which faults come (default: drawn)",
    },
    html: { type: "path", help: "file for the page (default: chaos-SEED.html)" },
    basePort: {
      type: "integer",
      min: 1_024,
      max: 65_000,
      default: "21000",
      help: "servers listen on free ports from here on",
    },
  },
  run: ({ flags: { app, ...flags }, ...telling }) =>
    app === undefined ? breakClusters(flags, telling) : testApp({ ...flags, app }, telling),
});
