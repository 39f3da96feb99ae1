/** Commands for a replicated application from a terminal with a prompt, a pipe, or one call. */

import { concatBytes, displayText, utf8 } from "../../base/bytes.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { printable } from "../../base/visible.ts";
import type { Context } from "../cli/command.ts";
import { HistoryFile, historyPath } from "../cli/deno_history_file.ts";
import { type Layout, type Repl, serveRepl } from "../cli/repl.ts";
import { LineReader } from "../cli/line_reader.ts";
import { readTextLines, type TextLineOptions } from "../cli/lines.ts";
import { exitStatus, statusOf } from "../cli/program.ts";
import { printError, type Terminal } from "../cli/terminal.ts";

export interface TerminalSessionOptions {
  readonly prompt: string;
  /** Of the language that is typed, such as `atm`: its prompts share a history. */
  readonly language: string;
  /** Exit status after Ctrl-C at the prompt. */
  readonly interruptedStatus: number;
  /** Completions for the last word of a line. */
  readonly complete: (line: string) => readonly string[];
  /** Of a pipe. */
  readonly lines?: TextLineOptions;
}

const NEWLINE = utf8("\n");

export class TerminalSession {
  private reader: LineReader | null = null;
  private readonly terminal: Terminal;
  private interrupted = false;

  constructor(
    private readonly context: Pick<Context, "terminal" | "words" | "json" | "signal">,
    private readonly options: TerminalSessionOptions,
  ) {
    this.terminal = context.terminal;
  }

  /** Writes a line of the node's log without disturbing what is being typed. */
  note(line: string): void {
    if (this.reader === null) printError(this.terminal, line);
    else this.reader.printAbove(printable(line, "\n"));
  }

  /** Serves until the input ends; resolves with the exit status. */
  async serve(repl: Repl): Promise<number> {
    const { words, json } = this.context;
    if (words.length > 0) return await this.runOne(repl, words);
    const interactive = this.terminal.stdinIsTerminal;
    const layout: Layout = json ? "json" : interactive ? "lines" : "line";
    const lines = interactive
      ? this.typedLines()
      : readTextLines(this.terminal.stdin, this.options.lines);
    const print = (result: string | Uint8Array) => this.print(result);
    const succeeded = await serveRepl(repl, { lines, print, layout });
    if (this.interrupted) return this.options.interruptedStatus;
    return succeeded || interactive ? exitStatus.done : exitStatus.failed;
  }

  /** One command; its status depends on the kind of failure. */
  private async runOne(repl: Repl, words: readonly string[]): Promise<number> {
    const reply = await repl.words(words);
    const shown = reply.show(this.context.json ? "json" : "lines");
    if (shown !== null) {
      const failed = reply.code !== null && typeof shown === "string" && !this.context.json;
      if (failed) printError(this.terminal, shown);
      else await this.print(shown);
    }
    return reply.code === null ? exitStatus.done : statusOf(new TrilogError(reply.code, ""));
  }

  private print(result: string | Uint8Array): Promise<void> | void {
    const { terminal } = this;
    const isText = typeof result === "string";
    if (terminal.stdoutIsTerminal) {
      // An error may hold the words of a server that has proved nothing.
      return terminal.print(isText ? printable(result, "\n") : harmless(displayText(result)));
    }
    return isText ? terminal.print(result) : terminal.write(concatBytes([result, NEWLINE]));
  }

  private async *typedLines(): AsyncGenerator<string, void, void> {
    const { complete, language } = this.options;
    const { signal } = this.context;
    const environment = (name: string) => this.terminal.environment(name);
    const history = new HistoryFile(historyPath(language, environment));
    this.reader = new LineReader(this.terminal, { complete, history: history.load(), signal });
    try {
      for (;;) {
        const line = await this.reader.next(`${this.options.prompt}> `);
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

/** Text of strangers for a terminal: control characters show and do nothing. */
function harmless(text: string): string {
  return text.replace(
    /(?![\n\t])\p{Cc}/gu,
    (character) => `\\u{${character.codePointAt(0)!.toString(16)}}`,
  );
}
