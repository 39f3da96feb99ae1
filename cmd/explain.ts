/** `trilog explain`: what is wrong with a cluster, why, and what to do next. */

import { explain } from "../lib/tools/admin/explain.ts";
import { managersCommand } from "../lib/tools/operations/managers_client.ts";

export const command = managersCommand({
  name: "explain",
  summary: "say what is wrong, why, and what to do next",
  details: [
    "SUBJECT is `cluster`, a server's name, a topic or TOPIC/PARTITION. Each statement comes with",
    "the observation that it rests on and its age. The exit status is 0 where all is well or on",
    "its way, 1 where something is suspect or wrong, 3 where the managers have no majority.",
  ].join("\n"),
  examples: ["trilog explain", "trilog explain logs/0", "trilog explain --if-down b2,b3"],
  positionals: {
    subject: {
      help: "what to explain (default: cluster)",
      optional: true,
      completion: "partition",
    },
  },
  flags: {
    ifDown: {
      type: "names",
      placeholder: "ID,...",
      help: "say instead what would stop if these servers stopped",
      completion: "broker",
    },
  },
  run: explain,
});
