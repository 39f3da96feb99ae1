/** This module writes commands that a user can paste into the usual shell of this system. */

import { type Shell, shellWord } from "../text/shell_words.ts";
import { OS, type Os } from "./deno_os.ts";

function shellOf(os: Os): Shell {
  return os === "windows" ? "windows" : "posix";
}

export const LOCAL_SHELL: Shell = shellOf(OS);

/** On Windows, a program whose name needs quotes is written for PowerShell. */
export function shellCommand(words: readonly string[], os: Os = OS): string {
  const line = words.map((word) => shellWord(word, shellOf(os))).join(" ");
  // PowerShell would only print a quoted first word.
  return os === "windows" && /^['"]/.test(line) ? `& ${line}` : line;
}

/** How a user runs a command line where trilog expects a program, for messages. */
export const SHELL_PREFIX: string = OS === "windows" ? 'cmd /c "COMMAND"' : "sh -c 'COMMAND'";

/**
 * Returns a command that writes `text`, in which the shell expands `$(...)`, to a private FILE. On
 * Windows, a new file takes the access control list of its folder.
 */
export function privateFileCommand(text: string, os: Os = OS): string {
  return os === "windows" ? `"${text}" > FILE` : `(umask 077; echo "${text}" > FILE)`;
}
