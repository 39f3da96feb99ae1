/** `trilog cluster`: the state of a queue cluster, moves of its partitions, and its upkeep. */

import { printAddressHints } from "../lib/tools/admin/address_hints.ts";
import { drainBroker, rebalanceBrokers, removeBroker } from "../lib/tools/admin/brokers.ts";
import { showLevel } from "../lib/tools/admin/level.ts";
import { admitManager, dismissManager, exchangeManager } from "../lib/tools/admin/managers.ts";
import { movePartition, showStatus } from "../lib/tools/admin/status.ts";
import { showAudit } from "../lib/tools/admin/users.ts";
import { defineCommand } from "../lib/tools/cli/command.ts";
import { queueFlags } from "../lib/tools/cli/common_flags.ts";
import { backUpTo } from "../lib/tools/operations/backup.ts";
import { managersCommand } from "../lib/tools/operations/managers_client.ts";
import { recoverPartitions } from "../lib/tools/operations/partition_recovery.ts";
import { restoreFrom } from "../lib/tools/operations/restore.ts";

const status = managersCommand({
  name: "status",
  summary: "show managers, brokers and topics",
  details:
    "Where no majority of the managers answers, shows the last state that one of them has.\n" +
    "The exit status is 0 for HEALTHY and BUSY (partitions move or start, or the cluster\n" +
    "grows), 1 for SUSPECT (a broker is late or slow) and TROUBLE, 3 where no majority of\n" +
    "the managers answers.\n" +
    "--wait blocks until any one server may fail, which needs three servers, and then exits\n" +
    "with 0. After --timeout it exits with 1, or with 3 without a majority of the managers.",
  examples: [
    "trilog cluster status",
    "trilog cluster status --watch",
    "trilog cluster status --wait --timeout 10m",
  ],
  interruption: "graceful",
  flags: {
    watch: { type: "boolean", help: "show it again and again, until Ctrl-C" },
    every: { type: "duration", default: "1s", help: "time between two looks of --watch" },
    wait: { type: "boolean", help: "first wait until any one server may fail" },
    timeout: { type: "duration", help: "longest time for --wait (default: no limit)" },
  },
  run: (context, ask, caller) =>
    showStatus(context, ask, caller).then((status) =>
      printAddressHints(context, caller).then(() => status)
    ),
});

const move = managersCommand({
  name: "move",
  summary: "place the replicas of a partition by hand",
  details: "Waits until the move is done and shows how far it is. Ctrl-C ends the waiting, not\n" +
    "the move; the same command again waits on.",
  examples: [
    "trilog cluster move logs/0 --to b1,b2,b4",
    "trilog cluster move orders/3 --to b5,b1,b2 --json",
  ],
  interruption: "graceful",
  positionals: { partition: { help: "TOPIC/PARTITION", completion: "partition" } },
  flags: { to: { type: "names", required: true, help: "its brokers, the preferred leader first" } },
  run: movePartition,
});

const brokerArgument = {
  broker: { help: "name of the broker, such as b1", completion: "broker" },
} as const;

const drain = managersCommand({
  name: "drain",
  summary: "empty a broker: its leaderships first, then its replicas",
  details:
    "Waits until the broker holds nothing. Ctrl-C ends the waiting, not the draining; the\n" +
    "same command again waits on. A drained broker gets no replicas until --cancel.",
  examples: ["trilog cluster drain b1", "trilog cluster drain b1 --cancel"],
  interruption: "graceful",
  positionals: brokerArgument,
  flags: { cancel: { type: "boolean", help: "let the broker have replicas again" } },
  run: drainBroker,
});

const remove = managersCommand({
  name: "remove",
  summary: "delete the registration of a broker that holds nothing",
  details: "A broker that was drained, or that died and was replaced. If it starts again, it\n" +
    "is refused and ends; with an empty data directory it may join as a new one.",
  examples: ["trilog cluster remove b1", "trilog cluster remove b4 --json"],
  positionals: brokerArgument,
  run: removeBroker,
});

const rebalance = managersCommand({
  name: "rebalance",
  summary: "even out replicas and leaders over the brokers",
  details: "Also partitions that were placed by hand. A few are moved at a time. Ctrl-C ends it\n" +
    "after those that are on their way; the same command again goes on.",
  examples: ["trilog cluster rebalance", "trilog cluster rebalance --json"],
  interruption: "graceful",
  run: rebalanceBrokers,
});

const newArgument = { manager: { help: "NEW=HOST:PORT of a manager that was never one before" } };

const addManager = managersCommand({
  name: "add-manager",
  summary: "add a manager",
  details:
    "Start it with an empty data directory and --peers naming the others and itself, before\n" +
    "or after this. It votes as soon as it has caught up. Ctrl-C ends the waiting only.",
  examples: [
    "trilog cluster add-manager m4=127.0.0.1:9004",
    "trilog cluster add-manager m4=127.0.0.1:9004 --json",
  ],
  interruption: "graceful",
  positionals: newArgument,
  run: admitManager,
});

const replaceManager = managersCommand({
  name: "replace-manager",
  summary: "put a new manager in the place of another, dead or alive",
  details: "Start the new one with an empty data directory and --peers naming the others and\n" +
    "itself, before or after this. When it has caught up and votes, the old one is removed;\n" +
    "if it still runs, it ends. Ctrl-C leaves it where it is; the same command again goes\n" +
    "on. The new one must not be a manager already.",
  examples: [
    "trilog cluster replace-manager m1 m4=127.0.0.1:9004",
    "trilog cluster replace-manager m1 m4=127.0.0.1:9004 --json",
  ],
  interruption: "graceful",
  positionals: {
    old: { help: "name of the manager that leaves", completion: "manager" },
    ...newArgument,
  },
  run: exchangeManager,
});

const removeManager = managersCommand({
  name: "remove-manager",
  summary: "remove a manager, such as from five to three",
  details: "The managers that stay must have a majority that is alive. The removed one ends if\n" +
    "it runs. Ctrl-C ends the waiting only.",
  examples: ["trilog cluster remove-manager m5", "trilog cluster remove-manager m5 --json"],
  interruption: "graceful",
  positionals: { manager: { help: "name of the manager that leaves" } },
  run: dismissManager,
});

const recover = defineCommand({
  name: "recover",
  summary: "continue partitions that lost their majority for good",
  details: "Only when the lost brokers will never return: what was acknowledged after the\n" +
    "highest offset that --dry-run names is lost. The most complete survivor's log goes on\n" +
    "in a new epoch; old replicas that return are refused and kept aside.",
  examples: [
    "trilog cluster recover --dry-run",
    "trilog cluster recover logs/0 logs/1 --accept-loss",
  ],
  interruption: "graceful",
  positionals: {
    partition: {
      help: "each TOPIC/PARTITION; by default all without a living majority",
      rest: true,
      completion: "partition",
    },
  },
  flags: {
    dryRun: { type: "boolean", help: "say what is known and what may be lost; change nothing" },
    acceptLoss: { type: "boolean", help: "do it" },
    ...queueFlags,
  },
  run: recoverPartitions,
});

const fileArgument = { file: { help: "the backup's file", completion: "file" } } as const;

const backup = defineCommand({
  name: "backup",
  summary: "write topics, users and, with --with-data, all messages to a file",
  details:
    "Without --with-data the file holds no messages. With it, the file holds the cluster at\n" +
    "one moment, while everything runs: whole transactions, the committed offsets of consumer\n" +
    "groups, and the jobs of work groups. Transactions wait a moment for their commits.\n" +
    "The file gets its name only after it has passed the test of `restore --check`. An existing\n" +
    "file is kept unless --overwrite is given.",
  examples: [
    "trilog cluster backup topics.backup",
    "trilog cluster backup everything.backup --with-data",
  ],
  positionals: fileArgument,
  // A backup that is ended leaves no unfinished file behind.
  interruption: "server",
  flags: {
    withData: { type: "boolean", help: "messages, too" },
    overwrite: { type: "boolean", help: "replace the file where it exists" },
    maxLevel: {
      type: "integer",
      min: 2,
      help: "write a file that releases of this level can read",
    },
    ...queueFlags,
  },
  run: backUpTo,
});

const restore = defineCommand({
  name: "restore",
  summary: "create the topics of a backup, with the messages that are in it",
  details: "None of the topics may exist. Keys, values, headers, times and offsets become what\n" +
    "they were. The topics stay closed to clients until everything is restored. If a restore\n" +
    "is interrupted, the same command resumes it.",
  examples: [
    "trilog cluster restore all.backup",
    "trilog cluster restore all.backup --check",
    "trilog cluster restore all.backup --abandon",
  ],
  positionals: fileArgument,
  flags: {
    check: { type: "boolean", help: "only verify that the file can be restored; needs no cluster" },
    abandon: { type: "boolean", help: "delete what an unfinished restore of the file has created" },
    ...queueFlags,
  },
  run: restoreFrom,
});

const audit = managersCommand({
  name: "audit",
  summary: "show administrative acts with their callers and outcomes",
  details: "Refusals for lack of a right are among them. The managers keep the last 1,000 entries.",
  examples: ["trilog cluster audit", "trilog cluster audit --last 100 --json"],
  flags: { last: { type: "integer", min: 1, default: "20", help: "how many, newest last" } },
  run: showAudit,
});

const level = managersCommand({
  name: "level",
  summary: "what the servers agree on, and who is missing for more",
  details:
    "A cluster of servers of several releases does what all of them know: its level. It rises\n" +
    "by itself when every server has been connected for an hour and knows a higher one, or at\n" +
    "once with --raise. After that an older trilog does not start on its data any more.\n" +
    "--bootstrap may also name a node of a bank or a store.",
  examples: [
    "trilog cluster level",
    "trilog cluster level --raise",
    "trilog cluster level --bootstrap 127.0.0.1:7001",
  ],
  flags: { raise: { type: "boolean", help: "raise it now, or say who is missing" } },
  run: showLevel,
});

export const command = defineCommand({
  name: "cluster",
  summary: "inspect and operate a queue cluster",
  examples: ["trilog cluster status", "trilog cluster move logs/0 --to b1,b2,b4"],
  subcommands: [
    status,
    drain,
    remove,
    rebalance,
    move,
    addManager,
    replaceManager,
    removeManager,
    recover,
    backup,
    restore,
    audit,
    level,
  ],
});
