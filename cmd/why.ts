/**
 * This module declares `trilog why`, which traces one message from its producer to its consumers.
 */

import { defineCommand } from "../lib/terminal/command.ts";
import { queueFlags } from "../lib/terminal/common_flags.ts";
import { why } from "../lib/cli/why/why.ts";

export const command = defineCommand({
  name: "why",
  summary: "trace a message: who sent it, when each replica stored it, and who read it",
  details: [
    "Brokers keep this information in memory, so it is lost when they restart. They keep the\n" +
    "last 64 producers and readers of each partition, and the last 10,000 jobs of each of",
    "the 16 internal partitions that store the state of groups.",
    "The times shown for an old message are less precise than those for a recent one.",
    "A reader may have fetched a message that it never processed.",
  ].join("\n"),
  examples: ["trilog why orders/0/9998", "trilog why orders/0/9998 --json"],
  positionals: {
    message: { help: "the message, as TOPIC/PARTITION/OFFSET or TOPIC/PARTITION@OFFSET" },
  },
  flags: queueFlags,
  run: why,
});
