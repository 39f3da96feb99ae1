/**
 * This module parses an application's command lines into requests, and provides its help and
 * completions.
 */

import { type ErrorCode, toTrilogError, TrilogError } from "../../base/errors.ts";
import { isValidName } from "../../base/limits.ts";
import { visible } from "../../base/text/visible.ts";
import { suggestion } from "../../base/text/suggest.ts";
import type { AnyApplication, RequestOf } from "./application.ts";
import { type ParsedArgs, type ResponseView, type Usage, usageError } from "./command.ts";
import { commonCommands, type CommonRequest, type HelpLine } from "./common.ts";

/** The reason why a command had no effect, or why its outcome is unknown. */
export interface Failure {
  /** The command's name, or the word as typed if there is no such command. */
  readonly op: string;
  readonly code: ErrorCode;
  readonly message: string;
  /** For `outcome_unknown`, the id with which to retry the command to find out its outcome. */
  readonly requestId?: string;
  /** The address of the leader, if a node reported it. */
  readonly leader?: string;
}

/** A word of a command line. A quoted word is never a flag. */
interface Word {
  readonly text: string;
  readonly quoted: boolean;
}

export type Failed = { readonly ok: false; readonly failure: Failure };

export function failed(failure: Failure): Failed {
  return { ok: false, failure };
}

export type Parsed<Request> = { readonly ok: true; readonly request: Request } | Failed;

/** The syntax of a command and the display of its response. */
// deno-lint-ignore no-explicit-any
export interface TerminalCommand extends Usage<any, any> {
  readonly kind?: string;
  /** This is absent if the command prints nothing. */
  // deno-lint-ignore no-explicit-any
  readonly response?: { readonly view: ResponseView<any, any, any> };
}

const COMMENT = /^\s*#/;
/**
 * The whitespace between words. It includes no-break spaces, which come from web pages and some
 * keyboards.
 */
const WHITESPACE = /^[\t\p{Zs}]+/u;

/** The flag that every write command accepts. Retries with the same id are executed only once. */
const REQUEST_ID_FLAG = "--request-id";

export class Language<App extends AnyApplication, Style = undefined> {
  /** The available commands, in the order in which the help lists them. */
  readonly commands: Readonly<Record<string, TerminalCommand>>;

  /** `style` selects how values are written. */
  constructor(readonly application: App, readonly style: Style) {
    const { commands } = application.options as { commands: Record<string, TerminalCommand> };
    const typed = Object.entries(commands).filter(([, { usage }]) => usage !== undefined);
    this.commands = { ...Object.fromEntries(typed), ...commonCommands };
  }

  /** Parses one line. Returns null for an empty line or a `#` comment. */
  line(line: string): Parsed<RequestOf<App> | CommonRequest> | null {
    if (COMMENT.test(line)) return null;
    const { lineCharacters = Infinity } = this.application.options;
    if (line.length > lineCharacters) {
      return invalidCommand(`a line has at most ${lineCharacters} characters`);
    }
    const words = splitLine(line);
    if (words === null) return invalidCommand("a quote is not closed");
    return words.length === 0 ? null : this.parse(words);
  }

  /** Parses a command that is already split into words, such as the arguments after `--`. */
  words(words: readonly string[]): Parsed<RequestOf<App> | CommonRequest> {
    if (words.length === 0) return invalidCommand("no command was given");
    return this.parse(words.map((text) => ({ text, quoted: false })));
  }

  /** Returns the completions for `line`. Only the first word, the command name, is completed. */
  completionsOf(line: string): readonly string[] {
    const typed = line.trimStart().toLowerCase();
    if (/[ \t]/.test(typed)) return [];
    return Object.keys(this.commands).filter((op) => op.startsWith(typed));
  }

  /** Returns every command with its usage and summary. */
  help(): readonly HelpLine[] {
    return Object.entries(this.commands)
      .map(([command, { usage, summary }]) => ({ command, usage, summary }));
  }

  private parse([first, ...rest]: readonly Word[]): Parsed<RequestOf<App> | CommonRequest> {
    const name = first.text.toLowerCase();
    const op = name === "exit" ? "quit" : Object.hasOwn(this.commands, name) ? name : first.text;
    try {
      return { ok: true, request: this.read(op, rest) };
    } catch (thrown) {
      const { code, message } = toTrilogError(thrown);
      return failed({ op, code, message });
    }
  }

  private read(op: string, words: readonly Word[]): RequestOf<App> {
    if (!Object.hasOwn(this.commands, op)) {
      const names = Object.keys(this.commands);
      const hint = suggestion(op.toLowerCase(), names) || `; expected ${names.join(", ")}`;
      const reason = `there is no such command${hint}`;
      throw new TrilogError("unknown_command", `Cannot run ${visible(op)}: ${reason}`);
    }
    const command = this.commands[op];
    const typed = splitFlags(op, command, words);
    const { usage } = command;
    const [min, max] = wordCounts(usage);
    if (typed.args.length < min || typed.args.length > max) {
      // A value may begin with `#`, so that character starts a comment only at the start of a line.
      const hasComment = typed.args.slice(min).some((word) => COMMENT.test(word));
      const hint = hasComment ? "a comment needs a line of its own; " : "";
      throw usageError(op, `${hint}usage: ${usage}`);
    }
    const request = { op, ...command.read(typed, this.style) };
    return command.kind === "change" ? { ...request, requestId: requestIdOf(op, typed) } : request;
  }
}

/** Returns the minimum and maximum number of arguments that a usage line allows. */
function wordCounts(usage: string): readonly [least: number, most: number] {
  const words = usage.replace(/ \[--[^\]]*\]/g, "").split(" ").slice(1);
  const optional = words.filter((word) => word.startsWith("[") || word.includes("|--")).length;
  return [words.length - optional, usage.endsWith("...]") ? Infinity : words.length];
}

/**
 * Extracts `--flag VALUE` and `--flag=VALUE` from any position. A word is positional if it is
 * quoted or does not name a flag of the command.
 */
function splitFlags(op: string, command: TerminalCommand, words: readonly Word[]): ParsedArgs {
  const { kind, flags: valueFlags = [], bareFlags = [], usage } = command;
  const args: string[] = [];
  const flags = new Map<string, string>();
  for (let at = 0; at < words.length; at += 1) {
    const { text, quoted } = words[at];
    const [, name = "", inlineValue] = /^(--[a-z-]+)(?:=(.*))?$/s.exec(text) ?? [];
    const bare = bareFlags.includes(name);
    if (quoted || !(bare || valueFlags.includes(name) || name === REQUEST_ID_FLAG)) {
      args.push(text);
      continue;
    }
    if (name === REQUEST_ID_FLAG && kind !== "change") throw usageError(op, `it takes no ${name}`);
    if (flags.has(name)) throw usageError(op, `${name} is given twice`);
    const value = bare
      ? (inlineValue === undefined ? "" : undefined)
      : inlineValue ?? words[at += 1]?.text;
    if (value === undefined) {
      throw usageError(op, bare ? `usage: ${usage}` : `${name} needs a value`);
    }
    flags.set(name, value);
  }
  return { args, flags };
}

/**
 * Returns the request id that the user gave, or null. Throws `unknown_command` if it is invalid.
 */
function requestIdOf(op: string, { flags }: ParsedArgs): string | null {
  const requestId = flags.get(REQUEST_ID_FLAG) ?? null;
  if (requestId === null || isValidName(requestId)) return requestId;
  throw usageError(op, `${REQUEST_ID_FLAG} needs an ID of a-z A-Z 0-9 . _ -`);
}

function invalidCommand(reason: string): Failed {
  return failed({ op: "", code: "unknown_command", message: `Cannot run a command: ${reason}` });
}

/**
 * Splits a line into words at any whitespace outside single or double quotes. A trailing carriage
 * return is ignored. Returns null if a quote is not closed.
 */
function splitLine(line: string): Word[] | null {
  const text = line.endsWith("\r") ? line.slice(0, -1) : line;
  const words: Word[] = [];
  let rest = text.replace(WHITESPACE, "");
  while (rest !== "") {
    const quoted = rest[0] === '"' || rest[0] === "'";
    const parts = quoted ? /^(?:"([^"]*)"|'([^']*)')/.exec(rest) : /^([^\t\p{Zs}]+)/u.exec(rest);
    if (parts === null) return null;
    words.push({ text: parts[1] ?? parts[2] ?? "", quoted });
    rest = rest.slice(parts[0].length).replace(WHITESPACE, "");
  }
  return words;
}
