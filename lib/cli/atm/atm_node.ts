/**
 * This module runs a bank node (an ATM) with its own replica. Unless `--serve` is given, the
 * process also runs a terminal, which is a client that reads the user's commands.
 */

import { bankApp } from "../../apps/bank/application.ts";
import { MIN_TIMEOUT_MS } from "../../apps/bank/client.ts";
import { BankMachine } from "../../apps/bank/machine.ts";
import { serveFirstReleaseClients } from "../../consensus/node/first_release_clients.ts";
import { LocalBackend } from "../../consensus/node/backends.ts";
import { catchUpText } from "../../consensus/node/member_commands.ts";
import { Node } from "../../consensus/node/node.ts";
import { exitStatus } from "../../terminal/program.ts";
import { nodeOptions, serveGroup } from "../apps/app_node.ts";
import { serve } from "../server/serving.ts";
import { atm, type AtmContext, replOf, sessionOf } from "./atm.ts";
import { RecordFile } from "../apps/deno_record_file.ts";

/** Runs the node until it stops, and returns the exit status. */
export async function runAtm(context: AtmContext): Promise<number> {
  const { flags, rawFlags, terminal, words } = context;
  atm.checkTimeout(context, MIN_TIMEOUT_MS);
  if (flags.serve) {
    atm.refuseFlags(
      context,
      ["record", "timeout"],
      (flag) => `${flag} applies only to terminals and cannot be used with --serve`,
    );
    if (words.length > 0) throw atm.usage("--serve cannot be combined with a command after --");
  }
  // At an interactive prompt, only warnings and errors are logged unless `--log-level` is given.
  const quiet = terminal.stdinIsTerminal && !flags.serve && rawFlags.logLevel === undefined;
  const logLevel = quiet ? "warn" : flags.logLevel;
  const session = sessionOf(context, flags.id ?? "", exitStatus.done);
  const options = nodeOptions(
    atm,
    context,
    bankApp,
    logLevel,
    (line) => session.printLogLine(line),
  );
  // The log reports the same events at severity `info`, so notices are printed only if the log
  // omits that severity.
  const printNotice = (text: string) =>
    logLevel === "warn" ? session.printLogLine(text) : undefined;
  const history = flags.record === undefined ? null : new RecordFile(flags.record, "atm");
  return await serve(terminal, context.signal, (onFatal) => {
    const node = Node.start({
      ...options,
      onFatal,
      machine: () => new BankMachine(),
      onWaiting: (reason) => printNotice(`not in a cluster yet: ${reason}`),
      onCaughtUp: (caughtUp) => printNotice(catchUpText(caughtUp)),
    });
    serveFirstReleaseClients(node);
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
