/**
 * This module runs commands against a replicated application. The commands come from an interactive
 * prompt, a pipe, or the command line.
 */

import { delayedSignal, unlessAborted } from "../../base/async/abort.ts";
import { concatBytes, displayText, utf8 } from "../../base/encoding/bytes.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { printable } from "../../base/text/visible.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import type { Context } from "../../terminal/command.ts";
import { HistoryFile, historyPath } from "../../terminal/deno_history_file.ts";
import { type Layout, type Repl, type Reply, serveRepl } from "../../terminal/repl.ts";
import { escapedOutput } from "../../terminal/escaping.ts";
import { REPORT_MS } from "../../terminal/interruption.ts";
import { LineReader } from "../../terminal/line_reader.ts";
import { readTextLines, type TextLineOptions } from "../../terminal/lines.ts";
import { exitStatus, exitStatusOf } from "../../terminal/program.ts";
import { printError, type Terminal } from "../../terminal/terminal.ts";

export interface TerminalSessionOptions {
  /** The text before `>`, or a function that returns it for each line. */
  readonly prompt: string | (() => string);
  /**
   * The name of the command language, such as `atm`. Sessions with the same language share the file
   * that stores previously typed lines.
   */
  readonly language: string;
  /** The exit status after Ctrl-C or SIGTERM. */
  readonly interruptedStatus: number;
  /** Returns the completions for the last word of a line. */
  readonly complete: (line: string) => readonly string[];
  /** The options for reading lines from a pipe. */
  readonly lines?: TextLineOptions;
}

const NEWLINE = utf8("\n");

/** The time that a command in flight still has. Its report must precede a second Ctrl-C's exit. */
const FINISH_MS = REPORT_MS - 250;
/** A reader that has stopped reading the output must not keep the process alive. */
const PRINT_MS = 2_000;

/** Returns the signal at which a client reports the command in flight without its response. */
export function giveUpSignal({ signal }: Pick<Context, "signal">): AbortSignal {
  return delayedSignal(systemClock, signal, FINISH_MS);
}

export class TerminalSession {
  /** Whether the input was a pipe or a file, and ended without a single line. */
  wasInputEmpty = false;
  private reader: LineReader | null = null;
  private readonly terminal: Terminal;
  private interrupted = false;
  /** The last command that has run, with its line unless it is the command of the arguments. */
  private last: { readonly reply: Reply; readonly line: number | null } | null = null;

  constructor(
    private readonly context: Pick<Context, "terminal" | "words" | "json" | "signal">,
    private readonly options: TerminalSessionOptions,
  ) {
    this.terminal = context.terminal;
  }

  /** Writes a line of the node's log without disturbing what is being typed. */
  printLogLine(line: string): void {
    if (this.reader === null) printError(this.terminal, line);
    else this.reader.printAbove(printable(line, "\n"));
  }

  /**
   * Runs commands until the input ends or the signal aborts, and returns the exit status. After the
   * signal, it prints the outcome of the command in flight, and starts no other.
   */
  async serve(repl: Repl): Promise<number> {
    const { words, signal } = this.context;
    const { interruptedStatus } = this.options;
    if (signal.aborted) return interruptedStatus;
    const served = words.length > 0 ? this.runOne(repl, words) : this.runLines(repl);
    const timeout = delayedSignal(systemClock, signal, FINISH_MS + PRINT_MS);
    // A reader that has stopped reading must not delay the report past a second Ctrl-C's exit.
    delayedSignal(systemClock, signal, REPORT_MS - 100)
      .addEventListener("abort", () => this.reportLast());
    const status = await unlessAborted(served, timeout).catch((thrown) => {
      this.reportLast();
      throw thrown;
    }) ?? exitStatus.failed;
    if (!signal.aborted) return status;
    this.reportLast();
    // A node stops cleanly at a signal, but must not report success for a command that has failed.
    return interruptedStatus || status;
  }

  /**
   * Ctrl-C also ends the reader of a pipe, which then loses the last results. The user must still
   * learn whether a command may have taken effect, and where to resume a script.
   */
  private reportLast(): void {
    const { terminal, last } = this;
    if (last === null) return;
    this.last = null;
    const { reply, line } = last;
    const isScript = line !== null && !terminal.stdinIsTerminal;
    const wasShown = (terminal.stdoutIsTerminal && terminal.stderrIsTerminal) ||
      (line === null && !this.context.json);
    const failure = reply.code === null || wasShown ? null : reply.show("line");
    if (typeof failure === "string") printError(terminal, failure);
    if (isScript) printError(terminal, `trilog: stopped after running line ${line} of the input`);
  }

  private async runLines(repl: Repl): Promise<number> {
    const { json } = this.context;
    const interactive = this.terminal.stdinIsTerminal;
    const layout: Layout = json ? "json" : interactive ? "lines" : "line";
    const lines = interactive ? this.typedLines() : this.pipedLines();
    const print = (result: string | Uint8Array) => this.print(result);
    const onReply = (reply: Reply, line: number) => void (this.last = { reply, line });
    const succeeded = await serveRepl(repl, { lines, print, layout, onReply });
    if (this.interrupted) return this.options.interruptedStatus;
    return succeeded || interactive ? exitStatus.done : exitStatus.failed;
  }

  /** Runs a single command. The exit status depends on the kind of error, if any. */
  private async runOne(repl: Repl, words: readonly string[]): Promise<number> {
    const reply = await repl.words(words);
    this.last = { reply, line: null };
    const replyOutput = reply.show(this.context.json ? "json" : "lines");
    if (replyOutput !== null) {
      const failed = reply.code !== null && typeof replyOutput === "string" && !this.context.json;
      if (failed) printError(this.terminal, replyOutput);
      else await this.print(replyOutput);
    }
    return reply.code === null ? exitStatus.done : exitStatusOf(new TrilogError(reply.code, ""));
  }

  private print(result: string | Uint8Array): Promise<void> | void {
    const { terminal } = this;
    const isText = typeof result === "string";
    if (terminal.stdoutIsTerminal) {
      return terminal.print(
        escapedOutput(isText ? result : displayText(result), this.context.json),
      );
    }
    return isText ? terminal.print(result) : terminal.write(concatBytes([result, NEWLINE]));
  }

  private async *pipedLines(): AsyncGenerator<string | TrilogError, void, void> {
    const { signal } = this.context;
    const lines = readTextLines(this.terminal.stdin, this.options.lines);
    try {
      for (let isFirst = true;; isFirst = false) {
        const next = await unlessAborted(lines.next(), signal);
        if (next === null || signal.aborted) return;
        if (next.done) return void (this.wasInputEmpty = isFirst);
        yield next.value;
      }
    } finally {
      // After the signal, a read may be pending for ever, and `return` would wait for it.
      if (!signal.aborted) await lines.return();
    }
  }

  private async *typedLines(): AsyncGenerator<string, void, void> {
    const { complete, language, prompt } = this.options;
    const { signal } = this.context;
    const environment = (name: string) => this.terminal.environment(name);
    const history = new HistoryFile(historyPath(language, environment));
    printError(this.terminal, "Type help to list the commands, and quit to leave.");
    this.reader = new LineReader(this.terminal, { complete, history: history.load(), signal });
    try {
      while (!signal.aborted) {
        const line = await this.reader.next(`${typeof prompt === "string" ? prompt : prompt()}> `);
        if (line === null) return;
        history.add(line);
        yield line;
      }
    } catch (thrown) {
      if (toTrilogError(thrown).code !== "cancelled") throw thrown;
      this.interrupted = true;
    }
  }
}
