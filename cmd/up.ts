/** `trilog up`: a whole cluster on this machine, every server a process of its own. */

import { defineCommand } from "../lib/tools/cli/command.ts";
import { passedFlags } from "../lib/tools/launch/deno_cluster_plan.ts";
import { runCluster } from "../lib/tools/launch/up.ts";

export const command = defineCommand({
  name: "up",
  summary: "run a whole cluster on this machine",
  details: "Each manager and broker is a process of its own and may be killed. One that dies\n" +
    "returns with --restart, or by the command that is printed. Started again on\n" +
    "the same --data, the cluster has everything it had; more --managers or --brokers\n" +
    "than before are added to it. Servers go on when this command is killed (kill -9):\n" +
    "the next start then prints how to end them.",
  examples: ["trilog up", "trilog up --brokers 5 --data /var/tmp/trilog --restart"],
  interruption: "server",
  flags: {
    data: { type: "path", default: "./trilog-data", help: "directory of all data and logs" },
    managers: { type: "integer", min: 1, max: 9, default: "3", help: "how many managers" },
    brokers: { type: "integer", min: 1, max: 90, default: "3", help: "how many brokers" },
    basePort: {
      type: "integer",
      min: 1_024,
      max: 65_000,
      default: "9000",
      help: "manager i listens on this + i, broker i on this + 100 + i",
    },
    restart: { type: "boolean", help: "start a server again when it dies" },
    ...passedFlags,
  },
  run: runCluster,
});
