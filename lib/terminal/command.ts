/**
 * This module defines how commands are declared. A command is one object that holds its name,
 * flags, arguments, at least two examples, and the function that runs it. Parsing, `--help`, shell
 * completion and the types of the parsed values are all derived from that object. As in a shell, a
 * "word" is one command-line argument.
 */

import type { Completion, Flags, FlagValues } from "./flags.ts";
import type { Terminal } from "./terminal.ts";

export interface Positional {
  /** The one-line description shown by `--help`. */
  readonly help: string;
  readonly optional?: true;
  /**
   * Whether this positional takes all remaining arguments (zero or more). Only the last positional
   * may set this.
   */
  readonly rest?: true;
  readonly choices?: readonly string[];
  /** The source of shell completions. It is used only for the first positional argument. */
  readonly completion?: Completion;
}

/** The positional arguments, in command-line order. `brokerId` is displayed as `BROKER-ID`. */
export type Positionals = Readonly<Record<string, Positional>>;

type PositionalValue<P extends Positional> = P extends { rest: true } ? readonly string[]
  :
    | (P extends { choices: readonly (infer Choice)[] } ? Choice : string)
    | (
      P extends { optional: true } ? undefined : never
    );

export type PositionalValues<P extends Positionals> = {
  readonly [Name in keyof P]: PositionalValue<P[Name]>;
};

/** The input of a command's `run` function. */
export interface Context<F extends Flags = Flags, P extends Positionals = Positionals> {
  readonly flags: FlagValues<F>;
  readonly args: PositionalValues<P>;
  /** The arguments after `--`, unmodified. The list is empty if there is no `--`. */
  readonly words: readonly string[];
  /** The raw values of the flags that appear on the command line, keyed by camelCase name. */
  readonly rawFlags: Readonly<Record<string, string>>;
  /** Whether `--json` was given, which prints one JSON object per line on stdout. */
  readonly json: boolean;
  readonly terminal: Terminal;
  /** Aborts on Ctrl-C, SIGTERM or a closed terminal, depending on the command's `interruption`. */
  readonly signal: AbortSignal;
  /** Loads all commands of the program, to generate completion scripts. */
  readonly commands: () => Promise<readonly Command[]>;
}

/**
 * A `Context` for the function that implements a command. It lists only the flags and arguments
 * that the function needs.
 */
export interface Invocation<Values = unknown, Args = unknown>
  extends Omit<Context, "flags" | "args"> {
  readonly flags: Values;
  readonly args: Args;
}

/** The values of required positional arguments that each take a single string. */
export type RequiredArgs<Name extends string> = Readonly<Record<Name, string>>;

/** The output settings of a command, and the signal that cancels it. */
export type OutputContext = Pick<Context, "json" | "terminal" | "signal">;

/**
 * How a command reacts to Ctrl-C and SIGTERM.
 * - `immediate`: the process exits at once.
 * - `graceful`: the context's `signal` is aborted. It is also aborted when the terminal closes
 *   (SIGHUP). The command may then clean up, for example by committing the offsets of printed
 *   messages. The process exits with status 130 (Ctrl-C), 143 (SIGTERM) or 129 (SIGHUP).
 * - `server`: the context's `signal` is aborted, and the process exits with the status that the
 *   command returns.
 * - `custom`: the command installs its own signal handlers.
 *
 * In all other modes, a second Ctrl-C ends the process with status 130, within a second.
 */
export type Interruption = "immediate" | "graceful" | "server" | "custom";

/** A permission that most commands do not need: to run programs, or to load libraries. */
export type Permission = "run" | "ffi";

export interface CommandSpec<F extends Flags, P extends Positionals> {
  readonly name: string;
  /** A one-line description, without a full stop. */
  readonly summary: string;
  /** A longer description for `--help`, in lines of at most 80 characters. */
  readonly details?: string;
  /** At least two example command lines that users can copy. */
  readonly examples: readonly [string, string, ...string[]];
  readonly flags?: F;
  readonly positionals?: P;
  /** The description of the arguments after `--`. If it is absent, they are positionals. */
  readonly words?: string;
  /** Whether `--` may be omitted. The words are then mixed with the flags of the command. */
  readonly needsNoDashes?: boolean;
  /** A command that runs either a node or a client chooses by its flags. */
  readonly interruption?: Interruption | ((given: Pick<Context, "rawFlags">) => Interruption);
  /** The permissions that the command keeps. The others are revoked before it runs. */
  readonly permissions?: readonly Permission[];
  /** A command with subcommands has no `run`. */
  readonly subcommands?: readonly Command[];
  /** Runs the command and returns its exit status. Throws a `TrilogError` on failure. */
  readonly run?: (context: Context<F, P>) => Promise<number> | number;
}

/** A command with its flag and argument types erased, so that it can be stored in a list. */
export type Command = CommandSpec<Flags, Positionals>;

/**
 * Declares a command. The types of the values passed to `run` are inferred from the declarations.
 */
export function defineCommand<
  // deno-lint-ignore ban-types
  const F extends Flags = {},
  // deno-lint-ignore ban-types
  const P extends Positionals = {},
>(spec: CommandSpec<F, P>): Command {
  return spec as unknown as Command;
}

/** Converts `brokerId` to `BROKER-ID`. */
export function positionalName(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `-${letter}`).toUpperCase();
}
