/** This module declares `trilog raft`, which serves the Raft page for nodes of the library. */

import { serveRaftPage } from "../lib/cli/apps/raft_page.ts";
import { defineCommand } from "../lib/terminal/command.ts";
import { securityFlags } from "../lib/terminal/common_flags.ts";

export const command = defineCommand({
  name: "raft",
  summary: "watch the nodes of a program that uses trilog/raft in your browser",
  details: [
    "The page shows each member's role, newest commands and events, and changes nothing.",
    "Log in with the token that `trilog token client --token-file FILE` prints.",
  ].join("\n"),
  examples: [
    "trilog raft --connect 127.0.0.1:7101 --token-file token",
    "trilog raft --connect 127.0.0.1:7101 --token-file token --tls-ca ca.pem",
  ],
  flags: {
    connect: {
      type: "addresses",
      required: true,
      help: "members to connect to first; the others are discovered from them",
    },
    port: {
      type: "integer",
      min: 0,
      max: 65_535,
      default: "8080",
      help: "local port on which to serve the page",
    },
    tokenFile: { ...securityFlags.tokenFile, required: true },
    tlsCa: securityFlags.tlsCa,
  },
  interruption: "server",
  run: serveRaftPage,
});
