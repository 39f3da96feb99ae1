/**
 * This module runs the whole program as a function from command-line arguments to an exit status.
 * `main.ts` only supplies its dependencies.
 */

import { ignoreBecause } from "../base/async/ignored_failures.ts";
import { type ErrorCode, toTrilogError, TrilogError } from "../base/errors.ts";
import type { Command, Context, Interruption, Permission } from "./command.ts";
import { withEscapedLines } from "./escaping.ts";
import { commandHelp, type CommandPurposes, programHelp } from "./help.ts";
import { hasFlag, parseCommand, type Parsed, resolveCommand, usageError } from "./parse.ts";
import { COMMENT_ADVICE } from "../base/text/shell_words.ts";
import { suggestion } from "../base/text/suggest.ts";
import { printableJson } from "../base/text/visible.ts";
import { systemFailure } from "./system_errors.ts";
import { OutputClosed, printError, type Terminal } from "./terminal.ts";

/** Maps each command name to a function that loads the command's module on demand. */
export type CommandTable = Readonly<Record<string, () => Promise<{ readonly command: Command }>>>;

export interface ProgramOptions {
  readonly version: string;
  readonly commands: CommandTable;
  /** The groups in which `--help` lists the commands. */
  readonly purposes?: CommandPurposes;
  readonly terminal: Terminal;
  /** Called once before the command runs. The signal that it returns is passed to the command. */
  readonly onStart: (interruption: Interruption) => AbortSignal;
  /** Called once before the command runs, with the permissions that it declares. */
  readonly keepOnlyPermissions?: (kept: readonly Permission[]) => void;
}

/** The documented exit statuses. */
export const exitStatus = {
  done: 0,
  failed: 1,
  usage: 2,
  noResponse: 3,
  /** These three are 128 plus the number of the signal (SIGINT, SIGHUP and SIGTERM). */
  interrupted: 130,
  hungUp: 129,
  terminated: 143,
  /** 128 plus SIGPIPE, the status of a program whose output pipe was closed by the reader. */
  outputClosed: 141,
} as const;

const NO_RESPONSE_CODES: ReadonlySet<ErrorCode> = new Set([
  "unavailable",
  "deadline_exceeded",
  "outcome_unknown",
  "connection_closed",
  "not_leader",
]);

const REPLACED_BYTES =
  "an argument is not UTF-8, or contains the character U+FFFD, which replaces " +
  "such bytes. Pass the data in a file, as with --value-file, or on standard input";

/** Returns the exit status for an error. */
export function exitStatusOf(error: TrilogError): number {
  if (error instanceof OutputClosed) return exitStatus.outputClosed;
  if (error.code === "usage" || error.code === "unknown_command") return exitStatus.usage;
  if (error.code === "cancelled") return exitStatus.interrupted;
  return NO_RESPONSE_CODES.has(error.code) ? exitStatus.noResponse : exitStatus.failed;
}

/**
 * Runs the command that `words` select and returns its exit status. It prints errors and never
 * throws.
 */
export async function runProgram(
  words: readonly string[],
  options: ProgramOptions,
): Promise<number> {
  const { terminal } = options;
  let signal: AbortSignal | null = null;
  const onStart = (interruption: Interruption) => signal = options.onStart(interruption);
  let json = hasFlag(words, "json");
  try {
    const status = await dispatch(words, { ...options, onStart }, (parsed) => json ||= parsed.json);
    await terminal.flush();
    return status;
  } catch (thrown) {
    const error = systemFailure(thrown) ?? toTrilogError(thrown);
    if (!(error instanceof OutputClosed)) {
      await terminal.flush().catch(ignoreBecause("the first error is reported"));
    }
    reportError(terminal, error, json);
    const status = exitStatusOf(error);
    return status === exitStatus.interrupted ? interruptedStatus(signal) : status;
  }
}

/** Returns the exit status of a command that was stopped by `signal`. See `interruption.ts`. */
function interruptedStatus(signal: AbortSignal | null): number {
  return typeof signal?.reason === "number" ? signal.reason : exitStatus.interrupted;
}

async function dispatch(
  words: readonly string[],
  options: ProgramOptions,
  onParsed: (parsed: Parsed) => void,
): Promise<number> {
  const [first, ...remainingWords] = words;
  if (first === "--version") return print(options.terminal, `trilog ${options.version}`);
  if (first === undefined || first === "--help" || first === "-h" || first === "help") {
    if (first === "help" && remainingWords.length > 0) {
      return await showHelpOf(remainingWords, options);
    }
    const text = programHelp(options.version, await loadAll(options.commands), options.purposes);
    if (first !== undefined) return print(options.terminal, text);
    printError(options.terminal, text);
    return exitStatus.usage;
  }
  const topLevelCommand = await load(options.commands, first);
  const { command, path, words: commandWords } = resolveCommand(topLevelCommand, remainingWords);
  if (hasFlag(commandWords, "help")) return print(options.terminal, commandHelp(command, path));
  if (hasFlag(commandWords, "version")) return print(options.terminal, `trilog ${options.version}`);
  const parsed = parseCommand(command, commandWords, (name) => options.terminal.environment(name));
  // These two may also follow an argument that was marked with `--`.
  if (parsed.rawFlags.help === "true") return print(options.terminal, commandHelp(command, path));
  if (parsed.rawFlags.version === "true") {
    return print(options.terminal, `trilog ${options.version}`);
  }
  onParsed(parsed);
  // A user's own command may need the word, as `grep '#' FILE` does, so it cannot be refused.
  if (parsed.words.slice(0, -1).includes("#")) {
    const warning =
      `# is passed on as an argument. If it was meant as a comment, ${COMMENT_ADVICE}`;
    printError(options.terminal, `warning: ${warning}`);
  }
  // The runtime has already put this character in the place of invalid bytes.
  if (words.some((word) => word.includes("\uFFFD"))) {
    throw usageError(`Cannot run ${path.join(" ")}: ${REPLACED_BYTES}`);
  }
  if (command.run === undefined) throw usageError(`Cannot run ${path.join(" ")}: see --help`);
  options.keepOnlyPermissions?.(command.permissions ?? []);
  const { interruption: declared = "immediate" } = command;
  const interruption = typeof declared === "string" ? declared : declared(parsed);
  const signal = options.onStart(interruption);
  const commands = () => loadAll(options.commands);
  const terminal = withEscapedLines(options.terminal, parsed.json);
  const context = { ...parsed, terminal, signal, commands } as Context;
  const status = await command.run(context);
  return signal.aborted && interruption === "graceful" ? interruptedStatus(signal) : status;
}

async function showHelpOf([name, ...words]: string[], options: ProgramOptions): Promise<number> {
  const topLevelCommand = await load(options.commands, name);
  const { command, path } = resolveCommand(topLevelCommand, [...words, "--help"]);
  return print(options.terminal, commandHelp(command, path));
}

/** Loads every command in the table, in order. */
async function loadAll(commands: CommandTable): Promise<Command[]> {
  const modules = await Promise.all(Object.values(commands).map((loadModule) => loadModule()));
  return modules.map(({ command }) => command);
}

async function load(commands: CommandTable, name: string): Promise<Command> {
  if (!Object.hasOwn(commands, name)) {
    const hint = suggestion(name, Object.keys(commands)) || "; see trilog --help";
    const reason = name.startsWith("-") ? "there is no such flag" : "there is no such command";
    throw usageError(`Cannot run trilog ${name}: ${reason}${hint}`);
  }
  return (await commands[name]()).command;
}

async function print(terminal: Terminal, text: string): Promise<number> {
  await Promise.all([terminal.print(text), terminal.flush()]);
  return exitStatus.done;
}

/** Prints an error to stderr, as one JSON object if `json` is true. */
export function reportError(terminal: Terminal, error: TrilogError, json: boolean): void {
  if (error instanceof OutputClosed) return;
  const { code, message, retryable, leader } = error;
  if (json) {
    printError(terminal, printableJson({ ok: false, code, message, retryable, leader }));
    return;
  }
  if (code === "internal" && error.cause instanceof Error && error.cause.stack !== undefined) {
    printError(terminal, error.cause.stack);
  }
  printError(terminal, code === "usage" ? `trilog: ${message}` : `trilog: ${message} (${code})`);
}
