/** This module generates the reference of the commands from the declarations behind `--help`. */

import { COMMAND_PURPOSES } from "../../cmd/shared/purposes.ts";
import { type Command, positionalName } from "../../lib/terminal/command.ts";
import { queueFlags } from "../../lib/terminal/common_flags.ts";
import { type Flag, flagName, type Flags } from "../../lib/terminal/flags.ts";
import { flagTerm, usageLine } from "../../lib/terminal/help.ts";
import { COMMON_FLAGS } from "../../lib/terminal/parse.ts";
import { exitStatus } from "../../lib/terminal/program.ts";
import { READ_VARIABLES, SET_VARIABLES } from "./environment.ts";
import * as md from "./markdown.ts";

const EXIT_STATUSES: Readonly<Record<keyof typeof exitStatus, string>> = {
  done: "The command succeeded, or a server was stopped by Ctrl-C or SIGTERM.",
  failed: "The request was refused or has failed. The message ends with an " +
    "[error code](errors.md).",
  usage: "The command line is invalid.",
  noResponse: "No server answered in time. A write may still have taken effect, which the error " +
    "code tells you.",
  hungUp: "The terminal was closed (SIGHUP).",
  interrupted: "The command was stopped by Ctrl-C (SIGINT).",
  outputClosed: "The reader of the output has closed the pipe, as `head` does.",
  terminated: "The command was stopped by SIGTERM.",
};

const CONNECTION_FLAGS = "Connection flags";
const SHARED_SECTIONS = [
  "Flags and values",
  CONNECTION_FLAGS,
  "Exit statuses",
  "Environment variables",
];

export function commandsPage(commands: readonly Command[]): string {
  const byName = new Map(commands.map((command) => [command.name, command]));
  const grouped = Object.values(COMMAND_PURPOSES).flat();
  for (const name of byName.keys()) {
    if (!grouped.includes(name)) throw md.undescribed(`trilog ${name}`, "cmd/shared/purposes.ts");
  }
  const purposes = Object.entries(COMMAND_PURPOSES);
  const link = (name: string) => md.linkTo(`trilog ${name}`, md.code(name));
  return md.page("Commands", "cmd/", [
    md.paragraph(
      "These pages describe every command of `trilog`. `trilog COMMAND --help` prints the same",
      "text in a terminal. [Concepts](../glossary.md) defines terms such as topic, partition,",
      "broker and manager. The examples show the syntax: a test parses each of them, but they are",
      "not run, because most need servers or files of your own.",
    ),
    md.table(
      ["purpose", "commands"],
      purposes.map(([purpose, names]) => [purpose, names.map(link).join(", ")]),
    ),
    md.contents(SHARED_SECTIONS),
    ...sharedSections(commands),
    ...purposes.flatMap(([purpose, names]) => [
      `## ${purpose}`,
      ...names.flatMap((name) => commandSection(byName.get(name)!, [name])),
    ]),
  ]);
}

function sharedSections(commands: readonly Command[]): string[] {
  const statuses = Object.entries(exitStatus).sort(([, left], [, right]) => left - right)
    .map(([name, status]) => [
      String(status),
      md.described(
        EXIT_STATUSES[name as keyof typeof exitStatus],
        `exit status ${status}`,
        "tools/reference/commands.ts",
      ),
    ]);
  return [
    "## Flags and values",
    md.paragraph(
      "Write a flag as `--name VALUE` or `--name=VALUE`, after the name of the command. Data goes",
      "to standard output, and everything else goes to standard error. Every command takes these",
      "flags:",
    ),
    flagTable(COMMON_FLAGS, "trilog"),
    md.bullets(
      "A `DURATION` is a number with a unit, such as `500ms`, `15s`, `2m`, `1h` or `7d`.",
      "A `SIZE` is a number of bytes, or a number with a unit, such as `64KiB`, `16MiB` or `1GiB`.",
      "A `NAME` consists of letters, digits, dots, dashes and underscores.",
      "`[,...]` marks a list whose items are separated by commas.",
    ),
    `## ${CONNECTION_FLAGS}`,
    md.paragraph(
      "Commands that connect to a cluster take these flags. A server on this machine with the",
      "default address needs none of them. [Security](../security.md) explains tokens, users and",
      "TLS.",
    ),
    flagTable(queueFlags, "trilog"),
    "## Exit statuses",
    md.table(["status", "meaning"], statuses),
    "Some commands, such as `cluster status`, `lock` and `check`, define further meanings.",
    ...environmentSection(commands),
  ];
}

/** Returns the flag that each environment variable stands for. */
export function flagVariables(commands: readonly Command[]): Map<string, string> {
  return new Map(commands.flatMap(({ flags = {}, subcommands = [] }) => [
    ...Object.entries(flags).flatMap(([name, { env }]) =>
      env === undefined ? [] : [[env, `--${flagName(name)}`] as const]
    ),
    ...flagVariables(subcommands),
  ]));
}

function environmentSection(commands: readonly Command[]): string[] {
  const ofFlags = [...flagVariables(commands)].sort()
    .map(([name, flag]) => [name, `The value of ${md.code(flag)}, if that flag is not given.`]);
  const read = [...ofFlags, ...Object.entries(READ_VARIABLES)];
  const set = Object.entries(SET_VARIABLES).flatMap(([command, variables]) =>
    Object.entries(variables).map(([name, meaning]) => [md.code(command), md.code(name), meaning])
  );
  return [
    "## Environment variables",
    "trilog reads these variables:",
    md.table(["variable", "meaning"], read.map(([name, meaning]) => [md.code(name), meaning])),
    md.paragraph(
      "It sets the following variables for the programs that it starts. With `--batch`,",
      "`trilog work` passes several jobs to one program and does not describe them in variables.",
    ),
    md.table(["command", "variable", "value"], set),
  ];
}

function commandSection(command: Command, path: readonly string[]): string[] {
  const title = ["trilog", ...path].join(" ");
  const { summary, details = "", subcommands, examples } = command;
  const heading = [
    `${"#".repeat(path.length + 2)} ${title}`,
    md.paragraph(md.escaped(md.sentence(md.described(summary, title, "cmd/")))),
  ];
  if (subcommands === undefined) {
    return [
      ...heading,
      md.codeBlock("text", `Usage: ${usageLine(command, path)}`, "", ...examples),
      ...detailBlocks(details),
      ...argumentBlocks(command, title),
      ...flagBlocks(command.flags ?? {}, title),
    ];
  }
  const rows = subcommands.map(({ name, summary }) => [
    md.linkTo(`${title} ${name}`, md.code(name)),
    md.escaped(summary),
  ]);
  return [
    ...heading,
    ...detailBlocks(details),
    md.table(["command", "purpose"], rows),
    ...subcommands.flatMap((next) => commandSection(next, [...path, next.name])),
  ];
}

/** Converts the details of `--help`. Indented lines are laid out in columns, and keep that layout. */
function detailBlocks(details: string): string[] {
  const runs = details.match(/(?:^ .*\n?)+|(?:^\S.*\n?)+/gm) ?? [];
  return runs.map((run) =>
    run.startsWith(" ")
      ? md.codeBlock("text", run.trimEnd().replaceAll(/^ {2}/gm, ""))
      : md.paragraph(helpText(run))
  );
}

/** Converts plain text of `--help` to Markdown, in which flags are set as code. */
function helpText(text: string): string {
  const withCode = text.replaceAll(
    /`[^`]*`|(?<![\w-])--[a-z][a-z\d-]*/g,
    (match) => match.startsWith("`") ? match : md.code(match),
  );
  return md.escaped(withCode);
}

function argumentBlocks({ positionals = {}, words }: Command, title: string): string[] {
  const rows = Object.entries(positionals).map(([name, { help, choices }]) => [
    md.code(positionalName(name)),
    helpText(md.described(help, `the argument ${name} of ${title}`, "cmd/")) +
    (choices === undefined ? "" : ` (${choices.map(md.code).join(", ")})`),
  ]);
  if (words !== undefined) rows.push(["`-- WORDS`", helpText(words)]);
  return rows.length === 0 ? [] : [md.table(["argument", "meaning"], rows)];
}

function flagBlocks(flags: Flags, title: string): string[] {
  const connects = Object.entries(queueFlags).every(([name, flag]) => flags[name] === flag);
  const own = Object.entries(flags).filter(([name]) => !connects || !(name in queueFlags));
  const link = md.linkTo(CONNECTION_FLAGS, CONNECTION_FLAGS.toLowerCase());
  return [
    ...own.length === 0 ? [] : [flagTable(Object.fromEntries(own), title)],
    ...connects ? [`The command ${own.length === 0 ? "" : "also "}takes the ${link}.`] : [],
  ];
}

function flagTable(flags: Flags, title: string): string {
  const rows = Object.entries(flags).map(([name, flag]) => {
    const help = md.described(flag.help, `the flag --${flagName(name)} of ${title}`, "cmd/");
    return [md.code(flagTerm(name, flag)), helpText(help) + notesOf(flag)];
  });
  return md.table(["flag", "meaning"], rows);
}

function notesOf(flag: Flag): string {
  const notes = [
    ...flag.required ? ["required"] : [],
    ...flag.default === undefined ? [] : [`default: ${md.code(flag.default)}`],
    ...flag.env === undefined ? [] : [`variable: ${md.code(flag.env)}`],
  ];
  return notes.length === 0 ? "" : ` (${notes.join("; ")})`;
}
