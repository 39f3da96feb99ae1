/** `trilog server`: a queue in one process, which grows into a cluster. */

import { defineCommand } from "../lib/tools/cli/command.ts";
import { runServer, serverCommandFlags } from "../lib/tools/launch/server.ts";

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
    "trilog server --listen 0.0.0.0:9001 --token-file T --public localhost:19001",
  ],
  interruption: "server",
  flags: serverCommandFlags,
  run: runServer,
});
