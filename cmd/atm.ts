/** `trilog atm`: an ATM of the bank, its terminal, or both. */

import { language } from "../lib/apps/bank/client.ts";
import { AppCommand } from "../lib/tools/applications/app_command.ts";
import { flags, runAtmTerminal } from "../lib/tools/applications/atm.ts";
import { recordLines } from "../lib/tools/applications/deno_record_file.ts";
import { defineCommand } from "../lib/tools/cli/command.ts";

export const command = defineCommand({
  name: "atm",
  summary: "run an ATM of the bank, or its terminal",
  details: [
    "Reads commands from its terminal or from a pipe, one a line:",
    "",
    ...AppCommand.helpOf(language),
    "",
    "Amounts have at most two digits after the point. A command that moves money",
    "may end with --request-id ID: repeated with the same ID it moves money once.",
    "",
    ...recordLines("bank", "deposits, withdrawals, transfers and balances", "an empty bank"),
  ].join("\n"),
  examples: [
    "trilog atm --id a1 --listen 127.0.0.1:7001 --data ./a1" +
    " --peers a1=127.0.0.1:7001,a2=127.0.0.1:7002,a3=127.0.0.1:7003",
    "trilog atm --connect 127.0.0.1:7001,127.0.0.1:7002",
    "trilog atm --connect 127.0.0.1:7001 -- deposit alice 100",
  ],
  flags,
  words: "one command, instead of a terminal",
  interruption: "server",
  async run(context) {
    const { connect } = context.flags;
    if (connect !== undefined) return await runAtmTerminal(context, connect);
    // A terminal starts in half the time without the modules of a server.
    const { runAtm } = await import("../lib/tools/applications/atm_node.ts");
    return await runAtm(context);
  },
});
