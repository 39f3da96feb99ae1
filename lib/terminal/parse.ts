/**
 * PURE. This module parses a command line against a command's declaration. It refuses unknown flags
 * and arguments, and suggests corrections for typos.
 */

import { parseArgs } from "@std/cli/parse-args";
import { TrilogError } from "../base/errors.ts";
import { type Command, positionalName } from "./command.ts";
import {
  type Flag,
  flagName,
  type FlagValue,
  isNegatable,
  quoted,
  readFlag,
  spellingsOf,
} from "./flags.ts";
import { COMMENT_ADVICE } from "../base/text/shell_words.ts";
import { suggestion } from "../base/text/suggest.ts";

/** The flags that every command accepts. */
export const COMMON_FLAGS = {
  json: { type: "boolean", help: "print one JSON object per line, for scripts" },
  help: { type: "boolean", help: "show this help" },
  version: { type: "boolean", help: "show the version" },
} as const;

/** The command that a command line selects, and its remaining arguments. */
export interface Resolved {
  readonly command: Command;
  /** The names of the command and its parents, such as `["topic", "create"]`. */
  readonly path: readonly string[];
  readonly words: readonly string[];
}

export interface Parsed {
  readonly flags: Readonly<Record<string, FlagValue | undefined>>;
  readonly args: Readonly<Record<string, string | readonly string[] | undefined>>;
  readonly words: readonly string[];
  readonly rawFlags: Readonly<Record<string, string>>;
  readonly json: boolean;
}

/** Returns a `usage` error, which results in exit status 2. */
export function usageError(message: string): TrilogError {
  return new TrilogError("usage", message);
}

/** Returns whether the flag `name`, such as `--help`, appears before any `--`. */
export function hasFlag(words: readonly string[], name: "help" | "version" | "json"): boolean {
  for (const word of words) {
    if (word === "--") return false;
    if (word === `--${name}` || (name === "help" && word === "-h")) return true;
  }
  return false;
}

/** Finds the subcommand that `words` select. Throws `usage` if a required subcommand is missing. */
export function resolveCommand(topLevelCommand: Command, words: readonly string[]): Resolved {
  let command = topLevelCommand;
  const path = [topLevelCommand.name];
  let index = 0;
  while (command.subcommands !== undefined) {
    const word = words[index];
    const next = command.subcommands.find((candidate) => candidate.name === word);
    if (next === undefined) {
      if (hasFlag(words, "help")) break;
      throw unknownSubcommand(command.subcommands, path, word);
    }
    command = next;
    path.push(next.name);
    index += 1;
  }
  return { command, path, words: words.slice(index) };
}

function unknownSubcommand(
  subcommands: readonly Command[],
  path: readonly string[],
  word: string | undefined,
): TrilogError {
  const names = subcommands.map((command) => command.name);
  const line = ["trilog", ...path].join(" ");
  if (word === undefined || word.startsWith("-")) {
    return usageError(
      `Cannot run ${line}: a subcommand is required; expected one of ${names.join(", ")}`,
    );
  }
  if (word === "#") return commentError(line);
  const hint = suggestion(word, names) || `; expected ${names.join(", ")}`;
  return usageError(`Cannot run ${line} ${word}: there is no such command${hint}`);
}

function commentError(commandName: string): TrilogError {
  return usageError(`Cannot run ${commandName}: unexpected argument "#"; ${COMMENT_ADVICE}`);
}

/**
 * Returns whether an argument `#` starts a comment that the shell has passed on. `position` counts
 * the arguments before it. It may also be a name, such as that of a Kafka group, or a value.
 */
function startsComment(command: Command, position: number, next: string | undefined): boolean {
  if (command.needsNoDashes) return position === 0;
  const positional = Object.values(command.positionals ?? {}).at(position);
  if (positional === undefined || positional.rest) return true;
  return positional.optional === true && next !== undefined && !next.startsWith("-");
}

/** Parses all flags and arguments. Flags that are not given are looked up in `environment`. */
export function parseCommand(
  command: Command,
  words: readonly string[],
  environment: (name: string) => string | undefined,
): Parsed {
  const declared: Record<string, Flag> = { ...command.flags, ...COMMON_FLAGS };
  const names = Object.keys(declared);
  const split = splitWords(command, words, declared);
  const given = parseArgs(split.flags, { string: names, collect: names });
  const rawFlags: Record<string, string> = {};
  const repeated: Record<string, readonly string[]> = {};
  for (const name of names) {
    const texts = given[name] as string[];
    if (declared[name].type === "texts") {
      repeated[name] = texts;
      continue;
    }
    if (texts.length > 1) throw usageError(`Cannot use --${flagName(name)}: it is given twice`);
    if (texts.length === 1) rawFlags[name] = texts[0];
  }
  return {
    flags: { ...flagValues(command.flags ?? {}, rawFlags, environment), ...repeated },
    args: positionalValues(command, split.args),
    words: split.trailingArgs,
    rawFlags,
    json: rawFlags.json === "true",
  };
}

interface SplitWords {
  /** Each flag is one word, `--name=value`, under its declared name. */
  readonly flags: string[];
  readonly args: readonly string[];
  /** The words of a command that declares `words`. */
  readonly trailingArgs: readonly string[];
}

/**
 * Separates the flags from the other words, and refuses flags that are not declared or lack a value.
 * `parseArgs` cannot find these borders itself (see "Libraries" in DESIGN.md). With `needsNoDashes`,
 * the first argument and all later words except declared flags are the command's `words`.
 */
function splitWords(
  command: Command,
  words: readonly string[],
  declared: Readonly<Record<string, Flag>>,
): SplitWords {
  const byName = namesBySpelling(declared);
  const [flags, args, trailingArgs]: string[][] = [[], [], []];
  const required = Object.values(command.positionals ?? {})
    .filter(({ optional, rest }) => !optional && !rest).length;
  const others = command.needsNoDashes ? trailingArgs : args;
  let allowsDashes = false;
  for (let index = 0; index < words.length; index += 1) {
    const word = words[index];
    if (word === "--") {
      const missing = required - args.length;
      // `lock -- ./backup.sh now` lacks its name, and must not take the program for it.
      if (command.words !== undefined && !(missing > 0 && words[index + 1]?.startsWith("-"))) {
        return { flags, args, trailingArgs: [...trailingArgs, ...words.slice(index + 1)] };
      }
      // The required arguments are taken as they are. Declared flags may follow them, so that a user
      // can append one to a command that trilog has printed.
      const taken = words.slice(index + 1, index + 1 + Math.max(1, missing));
      args.push(...taken);
      index += taken.length;
      allowsDashes = true;
      continue;
    }
    if (word === "#" && startsComment(command, others.length, words[index + 1])) {
      throw commentError(command.name);
    }
    if (!word.startsWith("-") || word === "-") {
      others.push(word);
      continue;
    }
    const equals = word.indexOf("=");
    const typedName = word.slice(2, equals < 0 ? undefined : equals);
    const name = word.startsWith("--") ? byName.get(typedName) : undefined;
    if (name === undefined) {
      const isArgument = trailingArgs.length > 0 || (allowsDashes && !word.startsWith("--"));
      if (!isArgument) throw unknownFlag(word, declared, args.length < required);
      others.push(word);
      continue;
    }
    let value = equals < 0 ? undefined : word.slice(equals + 1);
    if (declared[name].type === "boolean") {
      const isOn = readFlag(declared[name], `--${typedName}`, value ?? "true");
      value = String(typedName === flagName(name) ? isOn : !isOn);
    } else if (value === undefined) {
      index += 1;
      value = words[index];
      const isFlag = value?.startsWith("--") && byName.has(value.slice(2).split("=")[0]);
      if (isFlag) value = undefined;
    }
    if (value === undefined || value === "") {
      throw usageError(`Cannot use --${typedName}: it needs a value`);
    }
    flags.push(`--${name}=${value}`);
  }
  return { flags, args, trailingArgs };
}

function namesBySpelling(declared: Readonly<Record<string, Flag>>): Map<string, string> {
  return new Map(
    Object.entries(declared).flatMap(([name, flag]) =>
      spellingsOf(name, flag).map((spelling) => [spelling, name] as const)
    ),
  );
}

function unknownFlag(
  word: string,
  declared: Readonly<Record<string, Flag>>,
  mayBeName: boolean,
): TrilogError {
  const flags = Object.keys(declared).map((name) => `--${flagName(name)}`);
  const typedName = word.split("=")[0];
  const escapeHint = mayBeName && !word.startsWith("--")
    ? ", or put -- before it if it is a name"
    : "";
  const substitute = flags[
    Object.values(declared).findIndex(({ insteadOf }) =>
      insteadOf !== undefined && `--${flagName(insteadOf)}` === typedName
    )
  ];
  const hint = substitute !== undefined
    ? `; use ${substitute}`
    : suggestion(typedName, flags) || `; see --help${escapeHint}`;
  return usageError(`Cannot use ${typedName}: there is no such flag${hint}`);
}

function flagValues(
  flags: Readonly<Record<string, Flag>>,
  rawFlags: Readonly<Record<string, string>>,
  environment: (name: string) => string | undefined,
): Record<string, FlagValue | undefined> {
  const values: Record<string, FlagValue | undefined> = {};
  const missing: string[] = [];
  for (const [name, flag] of Object.entries(flags)) {
    const isReplaced = flag.alternative !== undefined && rawFlags[flag.alternative] !== undefined;
    if (isReplaced && rawFlags[name] !== undefined) {
      const other = `--${flagName(flag.alternative)}`;
      throw usageError(`Cannot use --${flagName(name)} with ${other}: give only one of them`);
    }
    const fromEnvironment = flag.env === undefined || isReplaced
      ? undefined
      : environment(flag.env);
    if (rawFlags[name] !== undefined) {
      values[name] = readFlag(flag, `--${flagName(name)}`, rawFlags[name]);
    } else if (fromEnvironment !== undefined && fromEnvironment !== "") {
      values[name] = readFlag(flag, `${flag.env}`, fromEnvironment);
    } else if (flag.default !== undefined) {
      values[name] = readFlag(flag, `--${flagName(name)}`, flag.default);
    } else if (flag.required) {
      missing.push(`--${flagName(name)} is missing (${flag.help})`);
    } else {
      values[name] = flag.type === "boolean" && !isNegatable(flag) ? false : undefined;
    }
  }
  if (missing.length > 0) throw usageError(`Cannot run: ${missing.join("; ")}`);
  return values;
}

function positionalValues(
  command: Command,
  words: readonly string[],
): Record<string, string | readonly string[] | undefined> {
  const values: Record<string, string | readonly string[] | undefined> = {};
  let index = 0;
  for (const [name, positional] of Object.entries(command.positionals ?? {})) {
    if (positional.rest) {
      values[name] = words.slice(index);
      index = words.length;
      continue;
    }
    const word = words[index];
    if (word === undefined) {
      if (positional.optional) continue;
      throw usageError(
        `Cannot run ${command.name}: ${positionalName(name)} is missing (${positional.help})`,
      );
    }
    if (positional.choices !== undefined && !positional.choices.includes(word)) {
      throw usageError(
        `Cannot use ${quoted(word)} as ${positionalName(name)}: expected ` +
          `${positional.choices.join(", ")}${suggestion(word, positional.choices)}`,
      );
    }
    values[name] = word;
    index += 1;
  }
  if (index < words.length) {
    if (words.includes("#")) throw commentError(command.name);
    const hint = command.words === undefined
      ? ""
      : `; to pass a command, put it after --, as in: -- ${words.slice(index).join(" ")}`;
    const reason = `unexpected argument ${quoted(words[index])}${hint}`;
    throw usageError(`Cannot run ${command.name}: ${reason}`);
  }
  return values;
}
