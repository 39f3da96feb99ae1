/** The whole program as a function: words in, exit status out. `main.ts` only wires it up. */

import { type ErrorCode, toTrilogError, TrilogError } from "../../base/errors.ts";
import type { Command, Context, Interruption } from "./command.ts";
import { commandHelp, programHelp } from "./help.ts";
import { asksFor, parseCommand, resolveCommand, usageError } from "./parse.ts";
import { suggestion } from "../../base/suggest.ts";
import { systemFailure } from "./system_errors.ts";
import { OutputClosed, printError, type Terminal } from "./terminal.ts";

/** Loads a command's module when it is needed. */
export type CommandTable = Readonly<Record<string, () => Promise<{ readonly command: Command }>>>;

export interface ProgramOptions {
  readonly version: string;
  readonly commands: CommandTable;
  readonly terminal: Terminal;
  /** Called once before the command runs; the signal it returns is handed to the command. */
  readonly onStart: (interruption: Interruption) => AbortSignal;
}

/** Exit statuses of the commands' contract. */
export const exitStatus = {
  done: 0,
  failed: 1,
  usage: 2,
  noAnswer: 3,
  /** 128 + the signal's number: Ctrl-C, a closed terminal, and what service managers send. */
  interrupted: 130,
  hungUp: 129,
  terminated: 143,
  /** 128 + SIGPIPE: what a program ends with whose reader went away. */
  outputClosed: 141,
} as const;

const NO_ANSWER: ReadonlySet<ErrorCode> = new Set([
  "unavailable",
  "deadline_exceeded",
  "outcome_unknown",
  "connection_closed",
  "not_leader",
]);

/** The exit status that an error means. */
export function statusOf(error: TrilogError): number {
  if (error instanceof OutputClosed) return exitStatus.outputClosed;
  if (error.code === "usage" || error.code === "unknown_command") return exitStatus.usage;
  if (error.code === "cancelled") return exitStatus.interrupted;
  return NO_ANSWER.has(error.code) ? exitStatus.noAnswer : exitStatus.failed;
}

/** Runs the command that `words` name; never throws, prints its error itself. */
export async function runProgram(
  words: readonly string[],
  options: ProgramOptions,
): Promise<number> {
  const { terminal } = options;
  let signal: AbortSignal | null = null;
  const onStart = (interruption: Interruption) => signal = options.onStart(interruption);
  try {
    const status = await dispatch(words, { ...options, onStart });
    await terminal.flush();
    return status;
  } catch (thrown) {
    const error = systemFailure(thrown) ?? toTrilogError(thrown);
    if (!(error instanceof OutputClosed)) await terminal.flush().catch(() => {});
    reportError(terminal, error, asksFor(words, "json"));
    const status = statusOf(error);
    return status === exitStatus.interrupted ? interruptedStatus(signal) : status;
  }
}

/** What a client ends with that this signal has ended; see `interruption.ts`. */
function interruptedStatus(signal: AbortSignal | null): number {
  return typeof signal?.reason === "number" ? signal.reason : exitStatus.interrupted;
}

async function dispatch(words: readonly string[], options: ProgramOptions): Promise<number> {
  const [first, ...others] = words;
  if (first === "--version") return print(options.terminal, `trilog ${options.version}`);
  if (first === undefined || first === "--help" || first === "-h" || first === "help") {
    if (first === "help" && others.length > 0) return await showHelpOf(others, options);
    const text = programHelp(options.version, await loadAll(options.commands));
    if (first !== undefined) return print(options.terminal, text);
    printError(options.terminal, text);
    return exitStatus.usage;
  }
  const top = await load(options.commands, first);
  const { command, path, words: rest } = resolveCommand(top, others);
  if (asksFor(rest, "help")) return print(options.terminal, commandHelp(command, path));
  if (asksFor(rest, "version")) return print(options.terminal, `trilog ${options.version}`);
  const parsed = parseCommand(command, rest, (name) => options.terminal.environment(name));
  if (command.run === undefined) throw usageError(`Cannot run ${path.join(" ")}: see --help`);
  const interruption = command.interruption ?? "immediate";
  const signal = options.onStart(interruption);
  const commands = () => loadAll(options.commands);
  const context = { ...parsed, terminal: options.terminal, signal, commands } as Context;
  const status = await command.run(context);
  return signal.aborted && interruption === "graceful" ? interruptedStatus(signal) : status;
}

async function showHelpOf([name, ...words]: string[], options: ProgramOptions): Promise<number> {
  const top = await load(options.commands, name);
  const { command, path } = resolveCommand(top, [...words, "--help"]);
  return print(options.terminal, commandHelp(command, path));
}

/** Every command of a table, in its order. */
async function loadAll(commands: CommandTable): Promise<Command[]> {
  const modules = await Promise.all(Object.values(commands).map((loadOne) => loadOne()));
  return modules.map(({ command }) => command);
}

async function load(commands: CommandTable, name: string): Promise<Command> {
  if (!Object.hasOwn(commands, name)) {
    const hint = suggestion(name, Object.keys(commands)) || "; see trilog --help";
    const what = name.startsWith("-") ? "there is no such flag" : "there is no such command";
    throw usageError(`Cannot run trilog ${name}: ${what}${hint}`);
  }
  return (await commands[name]()).command;
}

async function print(terminal: Terminal, text: string): Promise<number> {
  await terminal.print(text);
  return exitStatus.done;
}

function reportError(terminal: Terminal, error: TrilogError, json: boolean): void {
  if (error instanceof OutputClosed) return;
  const { code, message, retryable, leader } = error;
  if (json) {
    printError(terminal, JSON.stringify({ ok: false, code, message, retryable, leader }));
    return;
  }
  if (code === "internal" && error.cause instanceof Error && error.cause.stack !== undefined) {
    printError(terminal, error.cause.stack);
  }
  printError(terminal, code === "usage" ? `trilog: ${message}` : `trilog: ${message} (${code})`);
}
