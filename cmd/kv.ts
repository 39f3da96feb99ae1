/**
 * This module declares `trilog kv`, which runs a node of the key-value store or a client for it.
 */

import { language } from "../lib/apps/kv/client.ts";
import { AppCommand } from "../lib/cli/apps/app_command.ts";
import { recordHelpLines } from "../lib/cli/apps/deno_record_file.ts";
import {
  CLOCK_ERROR_RATIO,
  clusterOf,
  flags,
  runClient,
  runClusterClient,
  startsNode,
} from "../lib/cli/kv/kv.ts";
import { withValueFile } from "../lib/cli/kv/deno_value_file.ts";
import { defineCommand } from "../lib/terminal/command.ts";

export const command = defineCommand({
  name: "kv",
  summary: "read and write the key-value store, or run a store with its own nodes",
  details: [
    "With --bootstrap, it is a client of the store that `trilog server` and every cluster have.",
    "Without any address, it uses the default servers of the other commands.",
    "With --connect, it is a client of a store with nodes of its own. A client executes the",
    "command in WORDS, or reads commands from the terminal or a pipe, one per line. A node reads",
    "commands only with --prompt. `members`, `member`, `status` and `explain` need nodes.",
    "With --id, it runs a node. The names k1, k2 and k3 need no other flag, and listen on",
    "127.0.0.1:6001 to 6003.",
    "",
    ...AppCommand.helpOf(language),
    "",
    "`get` of a missing key prints nothing and exits with 1.\n" + "\n" +
    "With --reads lease, the leader serves reads locally while its lease is valid. This assumes",
    "that the clock rates of the nodes differ by no more than " +
    `${CLOCK_ERROR_RATIO * 100} %.\nThe clock stops while a machine is suspended or paused, ` +
    "so a leader that",
    "resumes may return stale values until its lease expires.",
    "",
    ...recordHelpLines("kv", "get, set, delete and cas", "new keys"),
  ].join("\n"),
  examples: [
    "trilog kv set app/mode on",
    "trilog kv set app/ca --value-file ca.pem",
    "trilog kv --id k1",
    "trilog kv --connect 127.0.0.1:6001,127.0.0.1:6002 set color blue --ttl 1h",
    "trilog kv --connect 127.0.0.1:6001 watch",
  ],
  flags,
  words: "run this one command instead of reading commands from stdin; put -- " +
    "before a word that looks like a flag",
  needsNoDashes: true,
  interruption: (given) => startsNode(given) ? "server" : "graceful",
  async run(given) {
    const context = await withValueFile(given);
    const bootstrap = clusterOf(context);
    if (bootstrap !== undefined) return await runClusterClient(context, bootstrap);
    const { connect } = context.flags;
    if (connect !== undefined) return await runClient(context, connect);
    // The server modules are loaded only here, which halves the startup time of a client.
    const { runNode } = await import("../lib/cli/kv/kv_node.ts");
    return await runNode(context);
  },
});
