/**
 * This module declares `trilog recover`, which rewrites a node's data directory so that the node
 * forms a cluster on its own.
 */

import { recoverDirectory } from "../lib/cli/recover/recover.ts";
import { defineCommand } from "../lib/terminal/command.ts";

export const command = defineCommand({
  name: "recover",
  summary: "force a manager, atm, kv or library node to go on alone after most are lost",
  details: "This is a last resort, and it can lose data. The node must be stopped, and no\n" +
    "other node of its cluster may ever be started again. Choose the node with the\n" +
    "most recent log (the highest term, then the highest index). It becomes a\n" +
    "single-node cluster with all of its own data, and entries that only the other\n" +
    "nodes had are lost. Afterwards, add new nodes with empty data directories. The\n" +
    "old files are kept in the directory set-aside-NUMBER.\n" +
    "\n" +
    "Without --accept-loss, the command only prints what it found, and exits with 1.",
  examples: ["trilog recover ./m1", "trilog recover ./m1 --accept-loss"],
  positionals: { directory: { help: "data directory of one node", completion: "file" } },
  flags: {
    acceptLoss: {
      type: "boolean",
      help: "perform the recovery, accepting that acknowledged writes may be lost",
    },
  },
  run: recoverDirectory,
});
