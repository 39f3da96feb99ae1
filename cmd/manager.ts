/** This module declares `trilog manager`, which runs one manager of a queue cluster. */

import { defineCommand } from "../lib/terminal/command.ts";
import { managerCommandFlags, runManager } from "../lib/cli/server/manager.ts";

export const command = defineCommand({
  name: "manager",
  summary: "run only a manager, which stores a cluster's list of brokers and topics",
  details: "Managers store the cluster's metadata: its brokers, its topics, and the\n" +
    "assignment of replicas to brokers. They replicate it with Raft, so a majority of\n" +
    "them must be running.",
  examples: [
    "trilog manager --id m1 --listen 127.0.0.1:9001 --data ./m1 --peers m1=127.0.0.1:9001",
    "trilog manager --id m2 --listen 127.0.0.1:9002 --data ./m2" +
    " --peers m1=127.0.0.1:9001,m2=127.0.0.1:9002,m3=127.0.0.1:9003",
  ],
  interruption: "server",
  flags: managerCommandFlags,
  run: runManager,
});
