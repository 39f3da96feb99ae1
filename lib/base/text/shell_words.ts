/**
 * PURE. This module writes users' names into the commands that trilog prints, so that a pasted
 * command acts on exactly the name that was meant.
 */

import { utf8 } from "../encoding/bytes.ts";
import { printable } from "./visible.ts";

/** The kind of shell that reads a command. `windows` stands for both PowerShell and cmd.exe. */
export type Shell = "posix" | "windows";

/** Explains an argument `#`, which interactive zsh and cmd.exe pass on like any other word. */
export const COMMENT_ADVICE =
  "this shell does not treat # as the start of a comment, so leave out # and the rest of the line";

/** Returns the shell of the machine that has this absolute path. */
export function shellOfPath(path: string | undefined): Shell {
  return /^([a-z]:|\\)\\/i.test(path ?? "") ? "windows" : "posix";
}

/** Quotes a text if necessary. */
export function shellWord(text: string, shell: Shell = "posix"): string {
  return shell === "windows" ? windowsWord(text) : posixWord(text);
}

/** A text that the two shells cannot read alike is written for PowerShell. */
function windowsWord(text: string): string {
  // PowerShell splits a word with one leading dash at a dot or a colon.
  if (/^(?!-[^-].*[.:])[\w+=:./\\-]+$/.test(text)) return text;
  if (printable(text) !== text) {
    const escape = (unit: string) => `$([char]${unit.charCodeAt(0)})`;
    return `"${text.replace(/[^ -~]|["$`]/g, escape)}"`;
  }
  // PowerShell also takes typographic quotes for quotes. cmd.exe expands %NAME% inside quotes, and
  // a program takes a backslash before the closing quote for an escape.
  if (!/["“”„$`]|%.*%|\\$/.test(text)) return `"${text}"`;
  return `'${text.replace(/['‘’‚‛]/g, "$&$&")}'`;
}

function posixWord(text: string): string {
  if (/^[\w@%+=:,./-]+$/.test(text)) return text;
  if (printable(text) === text) return `'${text.replaceAll("'", "'\\''")}'`;
  // Output shows control characters as escapes, which plain quotes would take literally.
  const escapeByte = (byte: number) => `\\x${byte.toString(16).padStart(2, "0")}`;
  const escape = (character: string) => Array.from(utf8(character), escapeByte).join("");
  return `$'${text.replace(/[^ -~]|['\\]/gu, escape)}'`;
}

/** Returns a command's argument, behind `--` if it looks like a flag. Flags may still follow it. */
export function argumentWord(text: string, shell?: Shell): string {
  return `${text.startsWith("-") ? "-- " : ""}${shellWord(text, shell)}`;
}

/** Returns a flag with its value, such as `--topic mail`. */
export function flagWord(name: string, value: string, shell?: Shell): string {
  return `${shellWord(`--${name}`, shell)}${value.startsWith("-") ? "=" : " "}${
    shellWord(value, shell)
  }`;
}
