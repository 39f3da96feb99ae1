/** An ATM with a replica of its own, and its terminal unless it only serves. */

import { bankApp } from "../../apps/bank/application.ts";
import { SHORTEST_TIMEOUT_MS } from "../../apps/bank/client.ts";
import { BankMachine } from "../../apps/bank/machine.ts";
import { serveFirstClients } from "../../consensus/node/first_clients.ts";
import { LocalBackend } from "../../consensus/node/backends.ts";
import { catchUpText } from "../../consensus/node/member_commands.ts";
import { Node } from "../../consensus/node/node.ts";
import { exitStatus } from "../cli/program.ts";
import { nodeOptions, serveGroup } from "./app_node.ts";
import { serve } from "../launch/serving.ts";
import { atm, type AtmContext, replOf, sessionOf } from "./atm.ts";
import { RecordFile } from "./deno_record_file.ts";

/** Runs it to its end; resolves with the exit status. */
export async function runAtm(context: AtmContext): Promise<number> {
  const { flags, given, terminal, words } = context;
  atm.checkTimeout(context, SHORTEST_TIMEOUT_MS);
  if (flags.serve) {
    atm.refuse(
      context,
      ["record", "timeout"],
      (flag) => `${flag} is for terminals, not for --serve`,
    );
    if (words.length > 0) throw atm.usage("--serve runs no command: leave out one of them");
  }
  // At a prompt the log shows less, unless it was asked for.
  const quiet = terminal.stdinIsTerminal && !flags.serve && given.logLevel === undefined;
  const logLevel = quiet ? "warn" : flags.logLevel;
  const session = sessionOf(context, flags.id ?? "", exitStatus.done);
  const options = nodeOptions(atm, context, bankApp, logLevel, (line) => session.note(line));
  // The log says the same, where it is shown.
  const note = (text: string) => logLevel === "warn" ? session.note(text) : undefined;
  const history = flags.record === undefined ? null : new RecordFile(flags.record, "atm");
  return await serve(terminal, context.signal, (onFatal) => {
    const node = Node.start({
      ...options,
      onFatal,
      machine: () => new BankMachine(),
      onWaiting: (reason) => note(`not in a cluster yet: ${reason}`),
      onCaughtUp: (caughtUp) => note(catchUpText(caughtUp)),
    });
    serveFirstClients(node);
    const page = serveGroup(node, { ...options, onFatal });
    const prompt = () => session.serve(replOf(context, new LocalBackend(node), history));
    return {
      address: node.address,
      ...(flags.serve ? {} : { terminal: prompt }),
      async stop() {
        history?.close();
        await page?.stop();
        await node.stop();
      },
    };
  });
}
