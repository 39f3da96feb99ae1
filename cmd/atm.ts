/**
 * This module declares `trilog atm`, which runs a node of the replicated bank (an ATM), an
 * interactive client, or both.
 */

import { language } from "../lib/apps/bank/client.ts";
import { AppCommand } from "../lib/cli/apps/app_command.ts";
import { flags, runAtmTerminal } from "../lib/cli/atm/atm.ts";
import { recordHelpLines } from "../lib/cli/apps/deno_record_file.ts";
import { defineCommand } from "../lib/terminal/command.ts";

export const command = defineCommand({
  name: "atm",
  summary: "run a node of the replicated bank example (an ATM), or a client for it",
  details: [
    "Reads commands from the terminal or from a pipe, one per line:",
    "",
    ...AppCommand.helpOf(language),
    "",
    "Amounts have at most two decimal places. A command that moves money may end with",
    "--request-id ID. If a command is repeated with the same ID, the money moves only once.",
    "",
    ...recordHelpLines("bank", "deposits, withdrawals, transfers and balances", "an empty bank"),
  ].join("\n"),
  examples: [
    "trilog atm --id a1 --listen 127.0.0.1:7001 --data ./a1" +
    " --peers a1=127.0.0.1:7001,a2=127.0.0.1:7002,a3=127.0.0.1:7003",
    "trilog atm --connect 127.0.0.1:7001,127.0.0.1:7002",
    "trilog atm --connect 127.0.0.1:7001 -- deposit alice 100",
  ],
  flags,
  words: "run this one command instead of reading commands from stdin; put -- " +
    "before a word that looks like a flag",
  needsNoDashes: true,
  interruption: "server",
  async run(context) {
    const { connect } = context.flags;
    if (connect !== undefined) return await runAtmTerminal(context, connect);
    // The server modules are loaded only here, which halves the startup time of a client.
    const { runAtm } = await import("../lib/cli/atm/atm_node.ts");
    return await runAtm(context);
  },
});
