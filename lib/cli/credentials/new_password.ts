/**
 * This module reads a user's new password from a file, a pipe, or a terminal prompt with
 * confirmation.
 */

import { TrilogError } from "../../base/errors.ts";
import { readTextLines } from "../../terminal/lines.ts";
import type { Terminal } from "../../terminal/terminal.ts";
import { readPrivate, secretLine } from "./secrets.ts";

export const newPasswordFlags = {
  newPasswordFile: {
    type: "path",
    help: "file whose first line is the new password (default: prompt for it, or read it from " +
      "stdin)",
  },
} as const;

const MIN_CHARACTERS = 8;
const MAX_CHARACTERS = 256;

/**
 * Reads a new password. Throws `usage` if it is too short or too long, or if the confirmation
 * differs.
 */
export async function readNewPassword(terminal: Terminal, file?: string): Promise<string> {
  const password = file !== undefined
    ? secretLine(readPrivate(file, "password", {}))
    : terminal.stdinIsTerminal
    ? await promptTwice(terminal)
    : await readFromPipe(terminal.stdin);
  const { length } = [...password.trimEnd()];
  if (length < MIN_CHARACTERS || length > MAX_CHARACTERS) {
    const requirement = `but it must have ${MIN_CHARACTERS} to ${MAX_CHARACTERS} characters`;
    throw new TrilogError(
      "usage",
      `Cannot use password: it has ${length} characters, ${requirement}`,
    );
  }
  return password;
}

/**
 * Reads the same line that {@link secretLine} would select, without waiting for the end of the
 * input.
 */
async function readFromPipe(input: ReadableStream<Uint8Array>): Promise<string> {
  for await (const line of readTextLines(input)) {
    if (typeof line !== "string") throw line;
    if (line.trim() !== "") return line;
  }
  return "";
}

function decoded(decoder: TextDecoder, typed: Uint8Array): string {
  try {
    return decoder.decode(typed, { stream: true });
  } catch (thrown) {
    const message = "Cannot read password: the terminal does not send UTF-8";
    throw new TrilogError("usage", message, { cause: thrown });
  }
}

/** Prompts for the password twice. Raw mode keeps the terminal from echoing it. */
async function promptTwice(terminal: Terminal): Promise<string> {
  const reader = terminal.stdin.getReader();
  const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
  let pendingInput = "";
  const readEntry = async (prompt: string): Promise<string> => {
    terminal.writeError(prompt);
    for (let typed = "";;) {
      if (pendingInput === "") {
        const { value, done } = await reader.read();
        if (done) return typed;
        pendingInput = decoded(decoder, value);
      }
      const [character = ""] = pendingInput;
      pendingInput = pendingInput.slice(character.length);
      if (character === "\r" || character === "\n") {
        terminal.writeError("\r\n");
        return typed;
      }
      if (character === "\x03") {
        throw new TrilogError("cancelled", "Cannot read password: Ctrl-C was pressed");
      }
      if (character === "\x7f" || character === "\b") typed = [...typed].slice(0, -1).join("");
      else if (character >= " ") typed += character;
    }
  };
  terminal.setRaw(true);
  try {
    const password = await readEntry("New password: ");
    if (await readEntry("Repeat the password: ") === password) return password;
    throw new TrilogError("usage", "Cannot use password: the two entries do not match");
  } finally {
    terminal.setRaw(false);
    reader.releaseLock();
  }
}
