/** `trilog manager`: one of the managers of a queue cluster. */

import { defineCommand } from "../lib/tools/cli/command.ts";
import { nodeFlags } from "../lib/tools/cli/common_flags.ts";
import { runManager } from "../lib/tools/launch/manager.ts";
import { httpAddressFlags, managerFlags } from "../lib/tools/launch/server_flags.ts";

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
  flags: {
    id: { type: "name", required: true, help: "name of this manager, such as m1" },
    listen: {
      type: "address",
      required: true,
      help: "address for managers, brokers and clients alike; port 0 picks one",
    },
    peers: { type: "members", required: true, help: "every manager, this one included" },
    data: { type: "path", required: true, help: "directory of this manager's own data" },
    ...httpAddressFlags,
    ...managerFlags,
    ...nodeFlags,
  },
  run: runManager,
});
