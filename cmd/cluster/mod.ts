/** `trilog cluster`: the state of a queue cluster, moves of its partitions, and its upkeep. */

import { movePartition, showStatus } from "../../lib/tools/admin/status.ts";
import { defineCommand } from "../../lib/tools/cli/command.ts";
import { managersCommand } from "../../lib/tools/operations/managers_client.ts";
import { audit } from "./audit.ts";
import { backup, restore } from "./backup.ts";
import { drain, rebalance, remove } from "./brokers.ts";
import { level } from "./level.ts";
import { managerCommands } from "./managers.ts";
import { recover } from "./recover.ts";

const status = managersCommand({
  name: "status",
  summary: "show managers, brokers and topics",
  details:
    "Where no majority of the managers answers, shows the last state that one of them has.\n" +
    "The exit status is 0 for HEALTHY and BUSY (partitions move or start), 1 for SUSPECT\n" +
    "(a broker is late or slow) and TROUBLE, 3 where no majority of the managers answers.",
  examples: ["trilog cluster status", "trilog cluster status --watch"],
  interruption: "graceful",
  flags: {
    watch: { type: "boolean", help: "show it again and again, until Ctrl-C" },
    every: { type: "duration", default: "1s", help: "time between two looks of --watch" },
  },
  run: showStatus,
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
  flags: {
    to: { type: "names", required: true, help: "its brokers, the preferred leader first" },
  },
  run: movePartition,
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
    ...managerCommands,
    recover,
    backup,
    restore,
    audit,
    level,
  ],
});
