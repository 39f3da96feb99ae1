/** `trilog up`: a whole cluster on this machine, every server a process of its own. */

import { defineCommand } from "../lib/tools/cli/command.ts";
import { runCluster, upFlags } from "../lib/tools/launch/up.ts";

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
  flags: upFlags,
  run: runCluster,
});
