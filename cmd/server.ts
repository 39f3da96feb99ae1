/** `trilog server`: a queue in one process, which grows into a cluster. */

import { defineCommand } from "../lib/tools/cli/command.ts";
import { nodeFlags } from "../lib/tools/cli/common_flags.ts";
import { runServer } from "../lib/tools/launch/server.ts";
import {
  brokerFlags,
  httpAddressFlags,
  managerFlags,
  rackFlag,
} from "../lib/tools/launch/server_flags.ts";

export const command = defineCommand({
  name: "server",
  summary: "run a queue in one process, alone or as one of several servers",
  details: "It serves trilog's and Kafka's clients, curl and browsers at one address. Alone it\n" +
    "keeps one copy of everything. A second server that joins it keeps another one; with\n" +
    "the third any of them may fail.",
  examples: [
    "trilog server",
    "trilog server --listen 10.0.0.1:9001 --token-file T",
    "trilog server --listen 10.0.0.2:9001 --token-file T --join 10.0.0.1:9001",
  ],
  interruption: "server",
  flags: {
    listen: {
      type: "address",
      default: "127.0.0.1:9001",
      help: "address for servers and clients of every kind",
    },
    join: {
      type: "addresses",
      help: "other servers of the cluster; with this one among them, all found it together",
    },
    data: { type: "path", default: "./trilog-data", help: "directory of this server's own data" },
    id: { type: "name", help: "name of this server (default: its first address)" },
    rack: rackFlag,
    cores: {
      type: "integer",
      min: 1,
      max: 64,
      default: "1",
      help: "processes to share the load; each further one is a broker at a port 100 higher",
    },
    ...httpAddressFlags,
    http: { type: "address", help: "one more address for HTTP alone (default: none)" },
    ...managerFlags,
    ...brokerFlags,
    ...nodeFlags,
  },
  run: runServer,
});
