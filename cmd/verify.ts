/**
 * This module declares `trilog verify`, which checks the checksums and invariants of a data
 * directory, or checks that no acknowledged message was lost.
 */

import { verify } from "../lib/cli/verify/verify.ts";
import { defineCommand } from "../lib/terminal/command.ts";
import { queueFlags } from "../lib/terminal/common_flags.ts";

export const command = defineCommand({
  name: "verify",
  summary: "check a data directory, or check that no acknowledged message was lost",
  details: [
    "Prints the location of each problem, and exits with 1 if there are any. It changes " +
    "nothing",
    "and takes no lock, so it is safe on a directory that is in use. An incomplete last " +
    "write that",
    "was never synced is not a problem. Damage that the server mends at its next stop or start",
    "is reported as harmless, and the exit status remains 0.\n",
    "With --receipts, it reads the topics of a running cluster instead. It counts the " +
    "messages that",
    "`trilog produce --receipts FILE` recorded as acknowledged but that are missing or " +
    "changed. A file without any receipt is refused.",
  ].join("\n"),
  examples: [
    "trilog verify ./trilog-data",
    "trilog verify --json ./a1",
    "trilog verify --receipts sent.jsonl",
  ],
  positionals: {
    directory: { help: "data directory of one server or node", completion: "file", optional: true },
  },
  flags: {
    receipts: {
      type: "path",
      placeholder: "FILE",
      help: "check that the cluster has every acknowledged message recorded in this file",
    },
    timeout: {
      type: "duration",
      default: "30s",
      help: "with --receipts, fail if the cluster or a partition does not respond for this long",
    },
    ...queueFlags,
  },
  run: verify,
});
