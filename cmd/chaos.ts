/**
 * This module declares `trilog chaos`, which injects faults into a temporary cluster and checks
 * that its guarantees hold.
 */

import { defineCommand } from "../lib/terminal/command.ts";
import { runChaos, testApp } from "../lib/verify/chaos/runs.ts";
import { MAX_SEED, WORKLOAD_NAMES } from "../lib/verify/chaos/settings.ts";

export const command = defineCommand({
  name: "chaos",
  summary: "inject faults into a temporary cluster and check that its guarantees hold",
  details: [
    "Starts servers as local processes in a temporary directory. Clients send requests and",
    "record the responses while servers are killed, paused and disconnected. At the end, " + "the",
    "recorded history must be linearizable, no data may be lost, and every file must be " +
    "intact.",
    "The command prints the results and writes an HTML report. If a guarantee was " +
    "violated, the",
    "exit status is 1. If the run is inconclusive, as after a timeout on a busy machine, it is 3.",
    "In both cases the history, the data and the logs are kept.",
    "",
    "Workloads:\n" +
    "  bank:      clients transfer money between accounts; the total must not change",
    "  register:  clients read, write and compare-and-set keys of the key-value store",
    "  queue:     clients produce and consume; no message may be lost, duplicated or " +
    "reordered",
    "  store:     library and HTTP clients use the key-value store of `trilog server`",
    "  steps:     jobs run steps, wait, create children and send messages; no stored step may",
    "             run again, no parent may be left waiting, and each message must be sent once",
    "",
    "Faults:\n" + "  kill:       a server is killed with SIGKILL and restarted\n" +
    "  pause:      a server is paused, as by SIGSTOP, and resumed\n" +
    "  partition:  network links are cut in both directions\n" +
    "  one-way:    network links are cut in one direction\n" +
    "  power:      all servers lose power, and their unsynced data is lost\n" +
    "  slow-disk:  every disk sync of a server is delayed\n" +
    "  io-error:   a disk read, write or sync fails\n" +
    "  clock:      the clocks of a server jump\n" +
    "  disk-full:  the disk of a server runs out of space\n" +
    "  silence:    a server hangs for 12s and returns, and no client may wait for 8s\n" +
    "  kill-two:   two servers are killed, and the others must keep working (--replicas 5)\n" +
    "  replicas:   the number of replicas changes while a server fails (--nodes 5)\n" +
    "  disk-low:   a broker dies, and must not be rebuilt on nearly full disks (--nodes 4)\n" +
    "\n" +
    "The faults `kill`, `pause`, `partition` and `one-way` are always available. The faults\n" +
    "`power`, `slow-disk`, `io-error` and `clock` need Linux and permission to run a C compiler.",
    "`disk-full` and `disk-low` need Linux and permission to mount. In a source checkout, `deno " +
    "task chaos`",
    "takes the same flags and has these permissions. A fault that is not available is " + "skipped",
    "with a notice.",
    "",
    "--app tests your own consumer instead, against a healthy cluster. Your program must " +
    "consume",
    "$TRILOG_TOPIC in the group $TRILOG_GROUP. The TypeScript library connects to",
    "$TRILOG_BOOTSTRAP, and a Kafka client to $KAFKA_BOOTSTRAP_SERVERS.",
    "For each message, such as `order 17`, it must print what it did, such as `charged " +
    "order 17`.",
    "Sometimes trilog kills the program after it has printed such a line and before it can",
    "acknowledge the message, and then restarts it.",
    "The kills stop after --duration, and the program must then process the remaining " +
    "messages.",
  ].join("\n"),
  examples: [
    "trilog chaos",
    "trilog chaos --workload bank,register,queue --duration 1m --nodes 5",
    "trilog chaos --chaos kill,pause --seed 7 --html run.html",
    "trilog chaos --workload steps --replicas 5 --chaos kill-two,replicas",
    "trilog chaos --workload store --chaos silence",
    "trilog chaos --app 'node worker.js'",
  ],
  interruption: "graceful",
  permissions: ["run"],
  flags: {
    workload: {
      type: "list",
      default: "bank",
      help: `one or more of ${WORKLOAD_NAMES.join(", ")}`,
    },
    chaos: {
      type: "list",
      default: "kill,pause,partition,one-way",
      help: "kinds of faults to inject",
    },
    duration: { type: "duration", default: "30s", help: "how long to inject faults, per workload" },
    nodes: {
      type: "integer",
      min: 3,
      max: 9,
      default: "3",
      help: "number of bank nodes, key-value nodes, brokers or servers",
    },
    replicas: {
      type: "choice",
      choices: ["3", "5"],
      default: "3",
      help: "number of replicas of each partition; there are at least as many nodes",
    },
    app: {
      type: "string",
      placeholder: "COMMAND",
      help: "test this consumer program instead of the cluster; sh runs it, or cmd on Windows",
    },
    orders: {
      type: "integer",
      min: 1,
      max: 100_000,
      default: "200",
      help: "with --app, the number of messages to send to the program",
    },
    seed: {
      type: "integer",
      min: 0,
      max: MAX_SEED,
      help: "seed that determines the sequence of faults (default: random)",
    },
    html: { type: "path", help: "file for the HTML report (default: chaos-SEED.html)" },
    basePort: {
      type: "integer",
      min: 1_024,
      max: 65_000,
      default: "21000",
      help: "lowest port to use; servers listen on free ports from this one upwards",
    },
  },
  run: ({ flags: { app, ...flags }, ...output }) =>
    app === undefined ? runChaos(flags, output) : testApp({ ...flags, app }, output),
});
