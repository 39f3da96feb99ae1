/** PURE. This module generates the text of `--help` from the command declarations. */

import { type Command, positionalName } from "./command.ts";
import { type Flag, spellingsOf } from "./flags.ts";
import { COMMON_FLAGS } from "./parse.ts";

const PLACEHOLDERS: Readonly<Record<Flag["type"], string>> = {
  boolean: "",
  string: "TEXT",
  path: "PATH",
  integer: "N",
  duration: "DURATION",
  size: "SIZE",
  address: "HOST:PORT",
  addresses: "HOST:PORT[,...]",
  members: "NAME=HOST:PORT[,...]",
  name: "NAME",
  names: "NAME[,...]",
  texts: "TEXT",
  list: "WORD[,...]",
  choice: "",
};

/** Maps each purpose to the names of its commands, both in the order in which they are listed. */
export type CommandPurposes = Readonly<Record<string, readonly string[]>>;

/** Returns the top-level help page. Commands without a purpose are listed last. */
export function programHelp(
  version: string,
  commands: readonly Command[],
  purposes: CommandPurposes = {},
): string {
  const rows = aligned(commands.map(({ name, summary }) => [name, summary]));
  const rowByName = new Map(commands.map(({ name }, at) => [name, rows[at]]));
  const grouped = Object.values(purposes).flat();
  const others = [...rowByName.keys()].filter((name) => !grouped.includes(name));
  const groups = Object.entries({ ...purposes, ...others.length > 0 && { Commands: others } });
  return [
    `trilog ${version}: a replicated queue, an ATM network and a key-value store, built on Raft`,
    "",
    "Usage: trilog COMMAND [FLAGS] [ARGUMENTS]",
    "",
    ...groups.flatMap(([purpose, names]) => [
      `${purpose}:`,
      ...names.map((name) => rowByName.get(name)),
      "",
    ]),
    "Examples:",
    "  trilog server                     # run a server; use another terminal for the rest",
    "  trilog topic create logs",
    "  echo hello | trilog produce logs",
    "  trilog consume logs",
    "  trilog atm --id a1                # run an ATM; a2 and a3 need a terminal each",
    "  trilog COMMAND --help             # show the flags and examples of a command",
    "",
    "Exit status: 0 success, 1 refused or failed, 2 invalid usage, 3 no server responded " +
    "in time,",
    "130 on Ctrl-C, 143 on SIGTERM. Data goes to stdout, everything else to stderr.",
    "Put -- before an argument that begins with a dash, as in: trilog job list -- -mail",
    "When `kv` or `atm` reads commands from a pipe, errors are results and go to stdout too.",
  ].join("\n");
}

/**
 * Returns the help page of one command. `path` holds the command's name and those of its parents.
 */
export function commandHelp(command: Command, path: readonly string[]): string {
  const lines = [`${command.summary}`, "", `Usage: ${usageLine(command, path)}`];
  if (command.details !== undefined) lines.push("", command.details.trimEnd());
  if (command.subcommands !== undefined) {
    lines.push("", "Commands:");
    lines.push(...aligned(command.subcommands.map(({ name, summary }) => [name, summary])));
  }
  const positionals = Object.entries(command.positionals ?? {});
  if (positionals.length > 0 || command.words !== undefined) {
    const rows = positionals.map(([name, { help, choices }]) => [
      positionalName(name),
      choices === undefined ? help : `${help} (${choices.join(", ")})`,
    ]);
    if (command.words !== undefined) {
      rows.push([command.needsNoDashes ? "WORDS" : "-- WORDS", command.words]);
    }
    lines.push("", "Arguments:", ...aligned(rows));
  }
  const flags = Object.entries<Flag>({ ...command.flags, ...COMMON_FLAGS });
  const flagRows = flags.map(([name, flag]) => [flagTerm(name, flag), flagHelp(flag)]);
  lines.push("", "Flags:", ...aligned(flagRows));
  lines.push("", "Examples:", ...command.examples.map((example) => `  ${example}`));
  return lines.join("\n");
}

/** Returns a usage line such as `trilog topic create [FLAGS] NAME`. */
export function usageLine(command: Command, path: readonly string[]): string {
  const words = ["trilog", ...path];
  if (command.subcommands !== undefined) words.push("COMMAND");
  words.push("[FLAGS]");
  for (const [name, { optional, rest }] of Object.entries(command.positionals ?? {})) {
    const displayName = positionalName(name);
    words.push(rest ? `[${displayName}...]` : optional ? `[${displayName}]` : displayName);
  }
  if (command.words !== undefined) {
    words.push(command.needsNoDashes ? "[WORDS...]" : "[-- WORDS...]");
  }
  return words.join(" ");
}

/** Returns a flag with the placeholder of its value, such as `--partitions N`. */
export function flagTerm(name: string, flag: Flag): string {
  const value = flag.placeholder ??
    (flag.type === "choice" ? flag.choices.join("|") : PLACEHOLDERS[flag.type]);
  const spellings = spellingsOf(name, flag).map((spelling) => `--${spelling}`).join(", ");
  return `${spellings}${value === "" ? "" : ` ${value}`}`;
}

function flagHelp(flag: Flag): string {
  const annotations: string[] = [];
  if (flag.required) annotations.push("required");
  if (flag.default !== undefined) annotations.push(`default ${flag.default}`);
  if (flag.env !== undefined) annotations.push(`env $${flag.env}`);
  return annotations.length === 0 ? flag.help : `${flag.help} (${annotations.join("; ")})`;
}

/** Formats rows as two columns. A term that is too long for the left column gets its own line. */
function aligned(rows: readonly (readonly string[])[]): string[] {
  const termWidth = Math.min(30, Math.max(...rows.map(([term]) => term.length)));
  return rows.map(([term, help]) =>
    term.length > termWidth
      ? `  ${term}\n  ${" ".repeat(termWidth)}  ${help}`
      : `  ${term.padEnd(termWidth)}  ${help}`
  );
}
