/**
 * This module defines `Terminal`, the input and output of a command. It is injected so that every
 * command can run in a test, and `deno_terminal.ts` is the real implementation. Data goes to
 * stdout, and everything else goes to stderr.
 */

import { serializeJson } from "../base/encoding/json_text.ts";
import { printable } from "../base/text/visible.ts";
import { TrilogError } from "../base/errors.ts";

export interface Terminal {
  /** Standard input, in chunks. It can be read only once. */
  readonly stdin: ReadableStream<Uint8Array>;
  readonly stdinIsTerminal: boolean;
  readonly stdoutIsTerminal: boolean;
  readonly stderrIsTerminal: boolean;
  /** Whether stdout is a pipe to another program, which may stop reading at any moment. */
  readonly stdoutIsPipe: boolean;

  /**
   * Writes data to stdout. Returns nothing if the data fits in the buffer, or a promise if the
   * caller must wait for the reader (back-pressure). Use it as `const wait = terminal.write(b); if
   * (wait) await wait`. The caller may reuse `bytes` once the promise resolves, or at once if there
   * is none. Rejects with {@link OutputClosed} if the reader has closed stdout.
   */
  write(bytes: Uint8Array): Promise<void> | void;
  /** Writes one line of text and a newline to stdout, with the same back-pressure as `write`. */
  print(line: string): Promise<void> | void;
  /** Resolves when everything written has reached stdout. */
  flush(): Promise<void>;
  /**
   * Writes text to stderr, unmodified. Only a server queues it. Never throws, even if stderr is
   * closed.
   */
  writeError(text: string): void;

  /** Returns the width in characters, or 80 if it is unknown. */
  columns(): number;
  /** Returns the height in lines, or Infinity if it is unknown. */
  rows(): number;
  /**
   * Turns raw mode on or off. In raw mode, keys arrive one by one without echo, and Ctrl-C sends no
   * signal.
   */
  setRaw(raw: boolean): void;
  /** Returns the value of an environment variable. */
  environment(name: string): string | undefined;
}

/**
 * Thrown when the reader of stdout has exited, as with `| head`. The command stops without a
 * message, and `main.ts` exits with the status for SIGPIPE.
 */
export class OutputClosed extends TrilogError {
  constructor() {
    super("cancelled", "Cannot write to standard output: its reader has closed it");
  }
}

/**
 * Prints one or more lines to stderr. Control characters are made harmless, because the text may
 * come from an untrusted source.
 */
export function printError(terminal: Terminal, line: string): void {
  terminal.writeError(`${printable(line, "\n")}\n`);
}

/** Prints lines to stdout, with back-pressure. */
export async function printLines(terminal: Terminal, lines: Iterable<string>): Promise<void> {
  for (const line of lines) await terminal.print(line);
}

/** The destination and format of a command's results. */
export interface ResultOutput {
  readonly terminal: Terminal;
  readonly json: boolean;
}

/** Prints a command's result, as `object` with `--json` and otherwise as `text`. */
export function printResult(
  output: ResultOutput,
  object: unknown,
  text: string | readonly string[],
): Promise<void> {
  return printResults(output, [object], typeof text === "string" ? [text] : text);
}

/** Prints a list of results, as one object per line with `--json` and otherwise as `lines`. */
export function printResults(
  { terminal, json }: ResultOutput,
  objects: readonly unknown[],
  lines: Iterable<string>,
): Promise<void> {
  return printLines(terminal, json ? objects.map(serializeJson) : lines);
}
