/** What a person types at an application, read into requests, and its help and completions. */

import { type ErrorCode, toTrilogError, TrilogError } from "../../base/errors.ts";
import { isValidName } from "../../base/limits.ts";
import { visible } from "../../base/visible.ts";
import { suggestion } from "../../base/suggest.ts";
import type { AnyApplication, RequestOf } from "./application.ts";
import { type Shown, type Typed, type Usage, wrongUsage } from "./command.ts";
import { commonCommands, type CommonRequest, type HelpLine } from "./common.ts";

/** Why a command did nothing, or may have done something that is not known. */
export interface Failure {
  /** The command as typed, also where there is no such command. */
  readonly op: string;
  readonly code: ErrorCode;
  readonly message: string;
  /** With `outcome_unknown`: repeat the command with this id to learn the outcome. */
  readonly requestId?: string;
  /** Address of the leader, where a node named it. */
  readonly leader?: string;
}

/** A word of a line; a quoted one is never a flag. */
interface Word {
  readonly text: string;
  readonly quoted: boolean;
}

export type Failed = { readonly ok: false; readonly failure: Failure };

export function failed(failure: Failure): Failed {
  return { ok: false, failure };
}

export type Parsed<Request> = { readonly ok: true; readonly request: Request } | Failed;

/** A command as it is typed and as its answer reads. */
// deno-lint-ignore no-explicit-any
export interface TypedCommand extends Usage<any, any> {
  readonly kind?: string;
  /** Absent where nothing is printed. */
  // deno-lint-ignore no-explicit-any
  readonly answer?: { readonly shown: Shown<any, any, any> };
}

const COMMENT = /^\s*#/;
/** What parts words. No-break spaces come with text from pages and from some keyboards. */
const BLANKS = /^[\t\p{Zs}]+/u;

/** The flag of every change: repeated under one id it is carried out once. */
const REQUEST_ID_FLAG = "--request-id";

export class Language<App extends AnyApplication, Style = undefined> {
  /** What can be typed, in the order of the help. */
  readonly commands: Readonly<Record<string, TypedCommand>>;

  /** `style`: how values are written. */
  constructor(readonly application: App, readonly style: Style) {
    const { commands } = application.options as { commands: Record<string, TypedCommand> };
    const typed = Object.entries(commands).filter(([, { usage }]) => usage !== undefined);
    this.commands = { ...Object.fromEntries(typed), ...commonCommands };
  }

  /** One typed line as a request; null for a line of blanks and for a `#` comment. */
  line(line: string): Parsed<RequestOf<App> | CommonRequest> | null {
    if (COMMENT.test(line)) return null;
    const { lineCharacters = Infinity } = this.application.options;
    if (line.length > lineCharacters) {
      return noCommand(`a line has at most ${lineCharacters} characters`);
    }
    const words = splitLine(line);
    if (words === null) return noCommand("a quote is not closed");
    return words.length === 0 ? null : this.parse(words);
  }

  /** One command given as words, such as those after `--`. */
  words(words: readonly string[]): Parsed<RequestOf<App> | CommonRequest> {
    if (words.length === 0) return noCommand("no command was given");
    return this.parse(words.map((text) => ({ text, quoted: false })));
  }

  /** Completions for the last word of `line`: commands, while the first word is being typed. */
  completionsOf(line: string): readonly string[] {
    const typed = line.trimStart();
    if (/[ \t]/.test(typed)) return [];
    return Object.keys(this.commands).filter((op) => op.startsWith(typed));
  }

  /** Every command with its usage and summary. */
  help(): readonly HelpLine[] {
    return Object.entries(this.commands)
      .map(([command, { usage, summary }]) => ({ command, usage, summary }));
  }

  private parse([first, ...rest]: readonly Word[]): Parsed<RequestOf<App> | CommonRequest> {
    const op = first.text === "exit" ? "quit" : first.text;
    try {
      return { ok: true, request: this.read(op, rest) };
    } catch (thrown) {
      const { code, message } = toTrilogError(thrown);
      return failed({ op, code, message });
    }
  }

  private read(op: string, words: readonly Word[]): RequestOf<App> {
    if (!Object.hasOwn(this.commands, op)) {
      const known = Object.keys(this.commands);
      const hint = suggestion(op, known) || `; expected ${known.join(", ")}`;
      const state = `there is no such command${hint}`;
      throw new TrilogError("unknown_command", `Cannot run ${visible(op)}: ${state}`);
    }
    const command = this.commands[op];
    const typed = typedWords(op, command, words);
    const { usage } = command;
    const [least, most] = wordCounts(usage);
    if (typed.args.length < least || typed.args.length > most) {
      throw wrongUsage(op, `it is typed ${usage}`);
    }
    const asked = { op, ...command.read(typed, this.style) };
    return command.kind === "change" ? { ...asked, requestId: requestIdOf(op, typed) } : asked;
  }
}

/** The least and the largest number of words that a usage allows after the command. */
function wordCounts(usage: string): readonly [least: number, most: number] {
  const words = usage.replace(/ \[--[^\]]*\]/g, "").split(" ").slice(1);
  const optional = words.filter((word) => word.startsWith("[") || word.includes("|--")).length;
  return [words.length - optional, words.length];
}

/**
 * Takes `--flag VALUE` and `--flag=VALUE` out of the words, wherever they are. A quoted word is no
 * flag, and neither is one that no flag of the command is called.
 */
function typedWords(op: string, command: TypedCommand, words: readonly Word[]): Typed {
  const { kind, flags: valued = [], bareFlags = [], usage } = command;
  const args: string[] = [];
  const flags = new Map<string, string>();
  for (let at = 0; at < words.length; at += 1) {
    const { text, quoted } = words[at];
    const [, name = "", given] = /^(--[a-z-]+)(?:=(.*))?$/s.exec(text) ?? [];
    const bare = bareFlags.includes(name);
    if (quoted || !(bare || valued.includes(name) || name === REQUEST_ID_FLAG)) {
      args.push(text);
      continue;
    }
    if (name === REQUEST_ID_FLAG && kind !== "change") throw wrongUsage(op, `it takes no ${name}`);
    if (flags.has(name)) throw wrongUsage(op, `${name} is given twice`);
    const value = bare ? (given === undefined ? "" : undefined) : given ?? words[at += 1]?.text;
    if (value === undefined) {
      throw wrongUsage(op, bare ? `it is typed ${usage}` : `${name} needs a value`);
    }
    flags.set(name, value);
  }
  return { args, flags };
}

/** The request id that the user gave, or null; throws `unknown_command` where it is none. */
function requestIdOf(op: string, { flags }: Typed): string | null {
  const requestId = flags.get(REQUEST_ID_FLAG) ?? null;
  if (requestId === null || isValidName(requestId)) return requestId;
  throw wrongUsage(op, `${REQUEST_ID_FLAG} needs an ID of a-z A-Z 0-9 . _ -`);
}

function noCommand(state: string): Failed {
  return failed({ op: "", code: "unknown_command", message: `Cannot run a command: ${state}` });
}

/**
 * Words are parted by blanks of any kind; single or double quotes hold a word together. The carriage
 * return of a line that ended in CR LF is not part of it. Null where a quote is not closed.
 */
function splitLine(line: string): Word[] | null {
  const text = line.endsWith("\r") ? line.slice(0, -1) : line;
  const words: Word[] = [];
  let rest = text.replace(BLANKS, "");
  while (rest !== "") {
    const quoted = rest[0] === '"' || rest[0] === "'";
    const parts = quoted ? /^(?:"([^"]*)"|'([^']*)')/.exec(rest) : /^([^\t\p{Zs}]+)/u.exec(rest);
    if (parts === null) return null;
    words.push({ text: parts[1] ?? parts[2] ?? "", quoted });
    rest = rest.slice(parts[0].length).replace(BLANKS, "");
  }
  return words;
}
