/** This module declares `trilog lab`, which serves an interactive Raft simulation for browsers. */

import { defineCommand } from "../lib/terminal/command.ts";
import { serveLab } from "../lib/course/lab/deno_serving.ts";

export const command = defineCommand({
  name: "lab",
  summary: "explore a simulated Raft cluster in your browser, with lessons",
  details: [
    "The page runs trilog's real Raft, storage and replication code in the browser, with a",
    "simulated clock, network and disk. You can crash nodes, cut links, send commands, step",
    "through messages, and click anything for an explanation. The button Copy link",
    "creates a URL that reproduces the whole run.",
    "",
    "--export writes the page as a single HTML file that works offline, for a web site or a",
    "course.",
  ].join("\n"),
  examples: ["trilog lab", "trilog lab --port 8090", "trilog lab --export lab.html"],
  flags: {
    port: {
      type: "integer",
      min: 0,
      max: 65_535,
      default: "8080",
      help: "local port on which to serve the page",
    },
    export: { type: "path", help: "write the page to this file instead of serving it" },
  },
  interruption: "server",
  run: serveLab,
});
