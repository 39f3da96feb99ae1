/** The new password of a user: typed twice at a terminal, or the line of a file or a pipe. */

import { TrilogError } from "../../base/errors.ts";
import { readTextLines } from "../cli/lines.ts";
import type { Terminal } from "../cli/terminal.ts";
import { secretLine } from "./secrets.ts";
import { readTextFile } from "../cli/deno_text_file.ts";

export const newPasswordFlags = {
  newPasswordFile: {
    type: "path",
    help: "file whose first line is the new password (default: asked for, or stdin)",
  },
} as const;

const LEAST_CHARACTERS = 8;
const MOST_CHARACTERS = 256;

/** Throws `usage` for a password that is too short or too long, or typed differently. */
export async function readNewPassword(terminal: Terminal, file?: string): Promise<string> {
  const password = file !== undefined
    ? secretLine(readTextFile(file))
    : terminal.stdinIsTerminal
    ? await typedTwice(terminal)
    : await piped(terminal.stdin);
  const { length } = [...password.trimEnd()];
  if (length < LEAST_CHARACTERS || length > MOST_CHARACTERS) {
    const wanted = `from ${LEAST_CHARACTERS} to ${MOST_CHARACTERS} are needed`;
    throw new TrilogError("usage", `Cannot use password: it has ${length} characters, ${wanted}`);
  }
  return password;
}

/** The same line as {@link secretLine}, without waiting for the end of the input. */
async function piped(input: ReadableStream<Uint8Array>): Promise<string> {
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

/** In raw mode nothing is echoed. */
async function typedTwice(terminal: Terminal): Promise<string> {
  const reader = terminal.stdin.getReader();
  const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
  let waiting = "";
  const ask = async (prompt: string): Promise<string> => {
    terminal.writeError(prompt);
    for (let typed = "";;) {
      if (waiting === "") {
        const { value, done } = await reader.read();
        if (done) return typed;
        waiting = decoded(decoder, value);
      }
      const [character = ""] = waiting;
      waiting = waiting.slice(character.length);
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
    const password = await ask("New password: ");
    if (await ask("The same again: ") === password) return password;
    throw new TrilogError("usage", "Cannot use password: the two are not the same");
  } finally {
    terminal.setRaw(false);
    reader.releaseLock();
  }
}
