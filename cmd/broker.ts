/** `trilog broker`: one of the brokers of a queue cluster. */

import { defineCommand } from "../lib/tools/cli/command.ts";
import { nodeFlags } from "../lib/tools/cli/common_flags.ts";
import { runBroker } from "../lib/tools/launch/broker.ts";
import { brokerFlags, httpAddressFlags, rackFlag } from "../lib/tools/launch/server_flags.ts";

export const command = defineCommand({
  name: "broker",
  summary: "run a broker of a queue cluster",
  details:
    "A broker hosts the partitions that the managers assign to it. It may be started before\n" +
    "them, and goes on without them.",
  examples: [
    "trilog broker --id b1 --listen 127.0.0.1:9101 --managers 127.0.0.1:9001 --data ./b1",
    "trilog broker --id b2 --listen 127.0.0.1:9102 --data ./b2 --rack east" +
    " --managers 127.0.0.1:9001,127.0.0.1:9002,127.0.0.1:9003",
  ],
  interruption: "server",
  flags: {
    id: { type: "name", required: true, help: "name of this broker, such as b1" },
    listen: {
      type: "address",
      required: true,
      help: "address for brokers and clients alike; port 0 picks one",
    },
    managers: { type: "addresses", required: true, help: "some managers of the cluster" },
    data: { type: "path", required: true, help: "directory of this broker's own data" },
    rack: rackFlag,
    server: {
      type: "name",
      help: "another broker or server of this machine: no partition has a copy on both",
    },
    ...httpAddressFlags,
    ...brokerFlags,
    ...nodeFlags,
  },
  run: runBroker,
});
