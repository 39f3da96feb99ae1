/** `trilog lab`: the cluster in a browser. */

import { defineCommand } from "../lib/tools/cli/command.ts";
import { serveLab } from "../lib/tools/lab/deno_serving.ts";

export const command = defineCommand({
  name: "lab",
  summary: "watch Raft at work: a cluster in your browser, with lessons",
  details: [
    "The page runs the production Raft core, storage and replica layer in the browser, on a",
    "virtual clock, network and disk. Crash nodes, cut links, send commands, step message by",
    "message, and click anything to see why it is so. A link holds the whole run.",
    "",
    "--export writes the page as one file of HTML that works offline, for a web site or a",
    "course.",
  ].join("\n"),
  examples: ["trilog lab", "trilog lab --port 8090", "trilog lab --export lab.html"],
  flags: {
    port: { type: "integer", min: 0, max: 65_535, default: "8080", help: "port on this machine" },
    export: { type: "path", help: "write the page to this file instead of serving it" },
  },
  interruption: "server",
  run: serveLab,
});
