/**
 * This module declares `trilog inspect`, which shows the contents of a data directory without a
 * running server.
 */

import { defineCommand } from "../lib/terminal/command.ts";
import { inspect } from "../lib/cli/inspect/report.ts";

const flags = {
  records: { type: "boolean", help: "list every record of every segment" },
  group: {
    type: "string",
    help: "show only this Raft group, given by its id or as TOPIC/PARTITION",
  },
  at: {
    type: "string",
    placeholder: "INDEX|TIME",
    help: "show the state as of this log index or time (RFC 3339)",
  },
  diff: {
    type: "boolean",
    help: "compare two directories and show the first entry or state that differs",
  },
} as const;
const positionals = {
  directory: { help: "data directory of one node", completion: "file" },
  other: { help: "the directory to compare with, for --diff", optional: true },
} as const;

export const command = defineCommand({
  name: "inspect",
  summary: "show the logs, Raft state and snapshots in a data directory",
  details: [
    "This command changes nothing and takes no lock, so it is safe on a directory that is " +
    "in use.",
    "It verifies the checksum of every record. `trilog verify` also checks the snapshots.",
    "--at replays the stored log and shows the state at that point: the accounts of a",
    "bank, the keys of a key-value store, or the offsets of a partition.",
    "--diff compares the log entries and resulting state of two replicas, and exits with 1 if " +
    "they differ.",
    "For a node of trilog/raft, --at is refused and --diff compares only the entries.",
  ].join("\n"),
  examples: [
    "trilog inspect ./trilog-data/b1",
    "trilog inspect ./a1 --group atm --records",
    "trilog inspect ./a1 --at 2030-01-31T12:00:00Z",
    "trilog inspect --diff ./a1 ./a2",
  ],
  flags,
  positionals,
  run: ({ flags, args, json, terminal }) => inspect({ ...flags, ...args }, { json, terminal }),
});
