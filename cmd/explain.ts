/** This module declares `trilog explain`, which diagnoses a cluster and suggests what to do. */

import { explain } from "../lib/cli/explain/explain.ts";
import { managersCommand } from "../lib/cli/shared/managers_client.ts";

export const command = managersCommand({
  name: "explain",
  summary: "explain what is wrong with a cluster, why, and what to do next",
  details: [
    "SUBJECT is `cluster`, a server name, a topic, a work group, TOPIC/PARTITION, or `store` for the",
    "key-value store. Each finding is shown with the evidence for it and the age of that evidence.",
    "The exit status is 0 if all is healthy or progressing normally, 1 if a problem is suspected or",
    "found, and 3 if the managers have no majority.",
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
      help: "show what would become unavailable if these servers stopped, instead of explaining " +
        "SUBJECT",
      completion: "broker",
    },
  },
  run: explain,
});
