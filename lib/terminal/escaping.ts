/**
 * This module keeps the control characters in users' data from acting on a terminal. Pipes and
 * files get the exact bytes.
 */

import { printableLines, withoutControls } from "../base/text/visible.ts";
import type { Terminal } from "./terminal.ts";

/** Escapes output for a terminal. Lines of JSON get JSON's own escapes, so they stay valid. */
export function escapedOutput(text: string, json: boolean): string {
  return json ? text.split("\n").map(withoutControls).join("\n") : printableLines(text);
}

/** Makes `print` escape its lines if stdout is a terminal. `write` still passes bytes unchanged. */
export function withEscapedLines(terminal: Terminal, json: boolean): Terminal {
  if (!terminal.stdoutIsTerminal) return terminal;
  return {
    // Standard input is opened on first use, because a child process may need it instead.
    get stdin() {
      return terminal.stdin;
    },
    stdinIsTerminal: terminal.stdinIsTerminal,
    stdoutIsTerminal: true,
    stderrIsTerminal: terminal.stderrIsTerminal,
    stdoutIsPipe: false,
    write: (bytes) => terminal.write(bytes),
    print: (line) => terminal.print(escapedOutput(line, json)),
    flush: () => terminal.flush(),
    writeError: (text) => terminal.writeError(text),
    columns: () => terminal.columns(),
    rows: () => terminal.rows(),
    setRaw: (raw) => terminal.setRaw(raw),
    environment: (name) => terminal.environment(name),
  };
}
