/**
 * This module declares `trilog atm`, which runs a node of the replicated bank (an ATM), an
 * interactive client, or both.
 */

import { language } from "../lib/apps/bank/client.ts";
import { AppCommand } from "../lib/cli/apps/app_command.ts";
import { flags, runAtmTerminal, startsNode } from "../lib/cli/atm/atm.ts";
import { recordHelpLines } from "../lib/cli/apps/deno_record_file.ts";
import { defineCommand } from "../lib/terminal/command.ts";

export const command = defineCommand({
  name: "atm",
  summary: "run an ATM, which is a node of a replicated bank, or a client of ATMs",
  details: [
    "With --id, it runs an ATM. The names a1, a2 and a3 need no other flag, and listen on",
    "127.0.0.1:7001 to 7003. Without --id, it is a client of those ATMs, or of the ones in --connect.",
    "Both read commands from the terminal or from a pipe, one per line:",
    "",
    ...AppCommand.helpOf(language),
    "",
    "Amounts have at most two decimal places. A command that moves money may end with",
    "--request-id ID. If a command is repeated with the same ID, the money moves only once.",
    "",
    ...recordHelpLines("bank", "deposits, withdrawals, transfers and balances", "an empty bank"),
  ].join("\n"),
  examples: [
    "trilog atm --id a1",
    "trilog atm deposit alice 100",
    "trilog atm --id a1 --token-file T --peers a1=10.0.0.1:7001,a2=10.0.0.2:7001,a3=10.0.0.3:7001",
    "trilog atm --connect 10.0.0.1:7001,10.0.0.2:7001 --token-file T",
  ],
  flags,
  words: "run this one command instead of reading commands from stdin; put -- " +
    "before a word that looks like a flag",
  needsNoDashes: true,
  interruption: (given) => startsNode(given) ? "server" : "graceful",
  async run(context) {
    if (!startsNode(context)) return await runAtmTerminal(context);
    // The server modules are loaded only here, which halves the startup time of a client.
    const { runAtm } = await import("../lib/cli/atm/atm_node.ts");
    return await runAtm(context);
  },
});
