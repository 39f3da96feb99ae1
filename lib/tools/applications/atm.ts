/** The terminal of an ATM, wherever its bank is: in this process, or behind a connection. */

import { systemClock } from "../../base/system_clock.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { AtmClient, bankRepl, language, SHORTEST_TIMEOUT_MS } from "../../apps/bank/client.ts";
import { type Backend, RemoteBackend } from "../../consensus/node/backends.ts";
import type { Context } from "../cli/command.ts";
import { exitStatus } from "../cli/program.ts";
import type { Repl } from "../cli/repl.ts";
import { AppCommand, appFlags } from "./app_command.ts";
import type { RecordFile } from "./deno_record_file.ts";
import { RecordedAtmClient } from "./recorded_clients.ts";
import { TerminalSession } from "./terminal_session.ts";

export const atm = new AppCommand("atm");

export const flags = {
  ...appFlags,
  serve: { type: "boolean", help: "run without a terminal: standard input is not read" },
} as const;

export type AtmContext = Context<typeof flags>;

/** A terminal of the ATMs of `--connect`. */
export function runAtmTerminal(context: AtmContext, connect: readonly string[]): Promise<number> {
  atm.checkTimeout(context, SHORTEST_TIMEOUT_MS);
  const session = sessionOf(context, "atm", exitStatus.interrupted);
  return atm.runTerminal(context, session, ["serve"], (caller, history) => {
    return replOf(context, new RemoteBackend(caller, connect, systemClock), history);
  });
}

export function sessionOf(context: AtmContext, prompt: string, interruptedStatus: number) {
  const complete = (line: string) => language.completionsOf(line);
  return new TerminalSession(context, { prompt, language: "atm", interruptedStatus, complete });
}

export function replOf(context: AtmContext, backend: Backend, history: RecordFile | null): Repl {
  const timeoutMs = atm.timeoutOf(context);
  const options = { backend, clock: systemClock, unique: randomIdentity, timeoutMs };
  return bankRepl(
    history === null ? new AtmClient(options) : new RecordedAtmClient(options, history),
  );
}
