/**
 * This module declares `trilog recover`, which rewrites a node's data directory so that the node
 * forms a cluster on its own.
 */

import { recoverDirectory } from "../lib/cli/recover/recover.ts";
import { defineCommand } from "../lib/terminal/command.ts";

export const command = defineCommand({
  name: "recover",
  summary: "let a node go on alone after most are lost, or a server start on a copy",
  details: "For a manager, atm, kv or library node that has lost its majority:\n" +
    "This is a last resort, and it can lose data. The node must be stopped, and no\n" +
    "other node of its cluster may ever be started again. Choose the node with the\n" +
    "most recent log: compare the terms of the last entries first, and then their\n" +
    'indexes, as in "its log ends at index 33 of term 2". That node becomes a\n' +
    "single-node cluster with all of its own data, and entries that only the other\n" +
    "nodes had are lost. Afterwards, add new nodes with empty data directories. The\n" +
    "old files are kept in the directory set-aside-NUMBER.\n" +
    "\n" +
    "On the directory of a stopped trilog server that is alone in its cluster, the\n" +
    "command declares the data a copy or a snapshot. The next start makes it\n" +
    "consistent, and skips the offsets and tokens that the original may have used.\n" +
    "\n" +
    "Without --accept-loss, the command only prints what it found, and exits with 1.",
  examples: [
    "trilog recover ./m1",
    "trilog recover ./m1 --accept-loss",
    "trilog recover ./trilog-data --accept-loss",
  ],
  positionals: {
    directory: { help: "data directory of one node, or of a lone server", completion: "file" },
  },
  flags: {
    acceptLoss: {
      type: "boolean",
      help: "perform the recovery, accepting that acknowledged writes may be lost",
    },
  },
  run: recoverDirectory,
});
