/** `trilog manager`: one of the managers of a queue cluster. */

import { defineCommand } from "../lib/tools/cli/command.ts";
import { managerCommandFlags, runManager } from "../lib/tools/launch/manager.ts";

export const command = defineCommand({
  name: "manager",
  summary: "run a manager of a queue cluster",
  details: "Managers agree on brokers, topics and placements. Any majority of them is enough.",
  examples: [
    "trilog manager --id m1 --listen 127.0.0.1:9001 --data ./m1 --peers m1=127.0.0.1:9001",
    "trilog manager --id m2 --listen 127.0.0.1:9002 --data ./m2" +
    " --peers m1=127.0.0.1:9001,m2=127.0.0.1:9002,m3=127.0.0.1:9003",
  ],
  interruption: "server",
  flags: managerCommandFlags,
  run: runManager,
});
