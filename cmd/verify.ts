/** `trilog verify`: every checksum and invariant of a data directory, or what was acknowledged. */

import { verify } from "../lib/tools/admin/verify.ts";
import { defineCommand } from "../lib/tools/cli/command.ts";
import { queueFlags } from "../lib/tools/cli/common_flags.ts";

export const command = defineCommand({
  name: "verify",
  summary: "check a data directory, or that nothing acknowledged was lost",
  details: [
    "Prints the place of each fault, and exits with 1 if there is one. Changes nothing,",
    "and needs no lock: a directory in use may be looked at. What was written last and",
    "never synced is no fault. Damage to files that only save work, and that the next",
    "start creates again, is printed as harmless and leaves the exit status 0.",
    "With --receipts it reads the topics of a running cluster instead, and counts messages",
    "that `trilog produce --receipts FILE` was told are stored, and that are lost or changed.",
  ].join("\n"),
  examples: [
    "trilog verify ./trilog-data/b1",
    "trilog verify --json ./a1",
    "trilog verify --receipts sent.jsonl",
  ],
  positionals: {
    directory: { help: "data directory of one node", completion: "file", optional: true },
  },
  flags: {
    receipts: {
      type: "path",
      placeholder: "FILE",
      help: "check that the topics have what this file says was acknowledged",
    },
    timeout: {
      type: "duration",
      default: "30s",
      help:
        "with --receipts: a cluster or a partition that does not answer for this long ends the command",
    },
    ...queueFlags,
  },
  run: verify,
});
