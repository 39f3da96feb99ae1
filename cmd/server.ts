/**
 * This module declares `trilog server`, which runs a manager and a broker in one process. Several
 * such servers can form a cluster.
 */

import { defineCommand } from "../lib/terminal/command.ts";
import { runServer, serverCommandFlags } from "../lib/cli/server/server.ts";

export const command = defineCommand({
  name: "server",
  summary: "run a complete queue server in one process, alone or as part of a cluster",
  details: "One address serves trilog clients, Kafka clients, HTTP clients and the web\n" +
    "dashboard. A single server stores one replica of all data. A second server that\n" +
    "joins it stores a second replica. With three servers, the cluster survives the\n" +
    "failure of any one of them.\n" +
    "\n" +
    "On an empty directory, a server joins the cluster of the servers in --join. If that\n" +
    "list includes the server itself, and all of them are empty and have the same list,\n" +
    "they create a cluster. A server that has data stays in its own cluster.\n" +
    "\n" +
    "With --cores, the processes divide the memory equally, and clients must reach all of\n" +
    "their ports. Each partition is served by one process. If you restart the server with\n" +
    "fewer cores, it moves the data of the surplus processes to the others.\n" +
    "\n" +
    "SIGTERM or Ctrl-C stops the server cleanly. The file manager/lock in its directory\n" +
    "holds its process id.\n" +
    "\n" +
    "The server raises its limit of open files to the hard limit, which must be at least\n" +
    "128. A limit of 4,096 suits about 900 partitions, and 16,384 about 9,000.\n" +
    "\n" +
    'With --json, the server prints {"address":"HOST:PORT"} on standard output. If the\n' +
    "port in --listen is 0, that line shows which free port was chosen.",
  examples: [
    "trilog server",
    "trilog server --json --listen 127.0.0.1:0 --data /tmp/test-queue",
    "trilog server --listen 10.0.0.1:9001 --token-file T",
    "trilog server --listen 10.0.0.2:9001 --token-file T --join 10.0.0.1:9001",
    "trilog server --listen 0.0.0.0:9001 --token-file T --public localhost:19001",
  ],
  interruption: "server",
  permissions: ["run", "ffi"],
  flags: serverCommandFlags,
  run: runServer,
});
