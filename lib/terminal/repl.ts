/**
 * This module is the read-eval-print loop that the `atm` and `kv` terminals share. It reads
 * commands one at a time, from a prompt or a pipe.
 */

import { type ErrorCode, TrilogError } from "../base/errors.ts";

/**
 * The output format. `lines` may use several lines and suits a terminal. `line` uses one line and
 * suits a pipe.
 */
export type Layout = "json" | "lines" | "line";

/** The result of a command. */
export interface Reply {
  /** The error code, or null if the command succeeded. */
  readonly code: ErrorCode | null;
  /** Whether the session should end. */
  readonly quit: boolean;
  /** Returns the output without its final newline, or null if there is nothing to print. */
  show(layout: Layout): string | Uint8Array | null;
}

export interface Repl {
  /** Executes a typed line. Returns null for a blank line. Never rejects. */
  line(line: string): Promise<Reply | null>;
  /** Executes a command that is already split into words. Never rejects. */
  words(words: readonly string[]): Promise<Reply>;
  /** Reports a line that could not be read. */
  unreadable(error: TrilogError): Reply;
}

export interface ReplTerminal {
  /**
   * The input lines without their newlines. A line that cannot be decoded is replaced by an error.
   */
  readonly lines: AsyncIterable<string | TrilogError>;
  /** Prints one result, which is passed without its final newline. */
  readonly print: (result: string | Uint8Array) => Promise<void> | void;
  readonly layout: Layout;
  /** Is called before a result is printed, with the number of its line. */
  readonly onReply?: (reply: Reply, line: number) => void;
}

/**
 * Executes each input line and prints its result, until the input ends or the user quits. Returns
 * whether every command succeeded.
 */
export async function serveRepl(repl: Repl, terminal: ReplTerminal): Promise<boolean> {
  let allSucceeded = true;
  let number = 0;
  for await (const line of terminal.lines) {
    number += 1;
    const reply = line instanceof TrilogError ? repl.unreadable(line) : await repl.line(line);
    if (reply === null) continue;
    terminal.onReply?.(reply, number);
    const output = reply.show(terminal.layout);
    if (output !== null) await terminal.print(output);
    if (reply.code !== null) allSucceeded = false;
    if (reply.quit) break;
  }
  return allSucceeded;
}
