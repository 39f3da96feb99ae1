/** `trilog why`: the life of one message. */

import { defineCommand } from "../lib/tools/cli/command.ts";
import { queueFlags } from "../lib/tools/cli/common_flags.ts";
import { why } from "../lib/tools/why/why.ts";

export const command = defineCommand({
  name: "why",
  summary: "follow one message: who sent it, when each replica had it, who received it",
  details: [
    "Brokers remember times, the last 64 senders and readers of a partition and the last 10,000 jobs",
    "of a group's home while they run; older times become less exact. A reader may fetch more than it",
    "uses.",
  ].join("\n"),
  examples: ["trilog why orders/0@9998", "trilog why orders/0@9998 --json"],
  positionals: { message: { help: "TOPIC/PARTITION@OFFSET, as receipts name it" } },
  flags: queueFlags,
  run: why,
});
