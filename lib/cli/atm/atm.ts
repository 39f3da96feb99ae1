/**
 * This module implements the terminal of `trilog atm`, which is the client that reads and runs the
 * user's commands. The bank may run in this process or on remote nodes.
 */

import { systemClock } from "../../base/time/system_clock.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { AtmClient, bankRepl, language, MIN_TIMEOUT_MS } from "../../apps/bank/client.ts";
import type { OwnNode } from "../../apps/replicated_app/isolation_commands.ts";
import { type Backend, RemoteBackend } from "../../consensus/node/backends.ts";
import type { Context } from "../../terminal/command.ts";
import { exitStatus } from "../../terminal/program.ts";
import type { Repl } from "../../terminal/repl.ts";
import { AppCommand, appFlags } from "../apps/app_command.ts";
import type { RecordFile } from "../apps/deno_record_file.ts";
import { RecordedAtmClient } from "../apps/recorded_clients.ts";
import { TerminalSession, type TerminalSessionOptions } from "../apps/terminal_session.ts";

export const atm = new AppCommand("atm");

export const flags = {
  ...appFlags,
  serve: {
    type: "boolean",
    help: "run only the node, without reading commands from standard input",
  },
} as const;

export type AtmContext = Context<typeof flags>;

/** Runs a terminal against the nodes in `--connect`. */
export function runAtmTerminal(context: AtmContext, connect: readonly string[]): Promise<number> {
  atm.checkTimeout(context, MIN_TIMEOUT_MS);
  const session = sessionOf(context, "atm", exitStatus.interrupted);
  return atm.runTerminal(context, session, ["serve"], (caller, history) => {
    return replOf(context, new RemoteBackend(caller, connect, systemClock), history);
  });
}

export function sessionOf(
  context: AtmContext,
  prompt: TerminalSessionOptions["prompt"],
  interruptedStatus: number,
) {
  const complete = (line: string) => language.completionsOf(line);
  return new TerminalSession(context, { prompt, language: "atm", interruptedStatus, complete });
}

export function replOf(
  context: AtmContext,
  backend: Backend,
  history: RecordFile | null,
  ownNode?: OwnNode,
): Repl {
  const timeoutMs = atm.timeoutOf(context);
  const options = { backend, clock: systemClock, unique: randomIdentity, timeoutMs, ownNode };
  return bankRepl(
    history === null ? new AtmClient(options) : new RecordedAtmClient(options, history),
  );
}
