/** `trilog kv`: a node of the key-value store, or a terminal of it. */

import { language } from "../lib/apps/kv/client.ts";
import { AppCommand } from "../lib/tools/applications/app_command.ts";
import { recordLines } from "../lib/tools/applications/deno_record_file.ts";
import { CLOCK_ERROR_RATIO, flags, runClient } from "../lib/tools/applications/kv.ts";
import { defineCommand } from "../lib/tools/cli/command.ts";

export const command = defineCommand({
  name: "kv",
  summary: "run a node of the key-value store, or its client",
  details: [
    "With --connect commands come from the words after --, a terminal, or a pipe,",
    "one a line:",
    "",
    ...AppCommand.helpOf(language),
    "",
    "get of a missing key prints nothing and exits 1. With --reads lease the leader",
    "answers from its own state and clock, whose rate may differ from the others' by",
    `${CLOCK_ERROR_RATIO * 100} %. ` +
    "That clock stands still while a machine sleeps or is paused: a leader",
    "that wakes may answer old values until its lease ends. A node never reads standard input.",
    "",
    ...recordLines("kv", "get, set, delete and cas", "new keys"),
  ].join("\n"),
  examples: [
    "trilog kv --id k1 --listen 127.0.0.1:6001 --data ./k1" +
    " --peers k1=127.0.0.1:6001,k2=127.0.0.1:6002,k3=127.0.0.1:6003",
    "trilog kv --connect 127.0.0.1:6001,127.0.0.1:6002 -- set color blue --ttl 1h",
    "trilog kv --connect 127.0.0.1:6001 -- watch",
  ],
  flags,
  words: "one command, instead of a terminal",
  interruption: "server",
  async run(context) {
    const { connect } = context.flags;
    if (connect !== undefined) return await runClient(context, connect);
    // A client starts in half the time without the modules of a server.
    const { runNode } = await import("../lib/tools/applications/kv_node.ts");
    return await runNode(context);
  },
});
