/**
 * `node:readline` edits the lines that are typed at a terminal. Bracketed paste stays off, because
 * Deno's version of it inserts a `~` at both ends of the pasted text.
 */

import * as readline from "node:readline";
import * as streams from "node:stream";
import { unlessAborted } from "../base/async/abort.ts";
import { TrilogError } from "../base/errors.ts";
import type { Terminal } from "./terminal.ts";

/** Splits input after each key that can end a line: Enter, Ctrl-C and Ctrl-D. */
// deno-lint-ignore no-control-regex
const LINE_ENDS = /(?<=\r(?!\n)|[\n\x03\x04])/;

export interface LineReaderOptions {
  /** Returns the completions for the last word of the text to the left of the cursor. */
  readonly complete: (before: string) => readonly string[];
  /** The lines that the Up and Down keys recall, oldest first. */
  readonly history: readonly string[];
  /** Aborting it has the same effect as the end of input. */
  readonly signal: AbortSignal;
}

type Ending = { readonly line: string } | "interrupted" | "end_of_input";

/**
 * The terminal is in raw mode only while a line is being typed, so a command that runs between two
 * lines can be stopped with Ctrl-C and can print normally. Each line has an editor of its own, and
 * the later lines of a pasted script wait for theirs, so that each appears beside its result.
 */
export class LineReader {
  private readonly reader: ReadableStreamDefaultReader<string>;
  /** A read cannot be cancelled, so if the signal aborts first, the next call reuses it. */
  private pendingRead: Promise<ReadableStreamReadResult<string>> | null = null;
  private readonly pendingKeys: string[] = [];
  /** The earlier lines, newest first. The editors add to this array. */
  private readonly history: string[];
  private editor: readline.Interface | null = null;

  constructor(private readonly terminal: Terminal, private readonly options: LineReaderOptions) {
    const bytes = terminal.stdin as ReadableStream<Uint8Array<ArrayBuffer>>;
    this.reader = bytes.pipeThrough(new TextDecoderStream()).getReader();
    this.history = options.history.toReversed();
  }

  /**
   * Returns the next line, or null at the end of input (Ctrl-D, or the abort signal). Ctrl-C
   * discards the current line, or throws `cancelled` if the line is empty.
   */
  async next(prompt: string): Promise<string | null> {
    await this.terminal.flush();
    this.terminal.setRaw(true);
    try {
      for (;;) {
        const input = new streams.PassThrough();
        const editor = this.editor = this.newEditor(input, prompt);
        const ending = await this.edit(editor, input);
        if (typeof ending === "object") return ending.line;
        this.terminal.writeError(ending === "interrupted" && editor.line ? "^C\r\n" : "\r\n");
        if (ending === "end_of_input") return null;
        if (!editor.line) throw new TrilogError("cancelled", "Cannot read a line: interrupted");
      }
    } finally {
      this.editor = null;
      this.terminal.setRaw(false);
    }
  }

  /** Writes text on a row of its own above the line being typed. */
  printAbove(text: string): void {
    if (this.editor === null) return this.terminal.writeError(`${text}\n`);
    // The editor begins its redraw by moving up to the first row of a wrapped line.
    const { rows } = this.editor.getCursorPos();
    const erase = `${"\x1b[A".repeat(rows)}\r\x1b[J`;
    this.terminal.writeError(erase + text.replaceAll("\n", "\r\n") + "\r\n".repeat(rows + 1));
    this.editor.prompt(true);
  }

  private newEditor(input: streams.PassThrough, prompt: string): readline.Interface {
    const output = new streams.Writable({
      decodeStrings: false,
      write: (text: string, _, done) => (this.terminal.writeError(text), done()),
    });
    return readline.createInterface({
      input,
      output: Object.defineProperty(output, "columns", { get: () => this.terminal.columns() }),
      terminal: true,
      prompt,
      history: this.history,
      historySize: Number.MAX_SAFE_INTEGER,
      completer: (before: string) => this.completions(before),
    });
  }

  private async edit(editor: readline.Interface, input: streams.PassThrough): Promise<Ending> {
    let ending: Ending | null = null;
    editor.on("line", (line) => ending = { line });
    editor.on("SIGINT", () => ending = "interrupted");
    editor.on("close", () => ending ??= "end_of_input");
    // Without a listener, Ctrl-Z would stop the server behind the prompt, in raw mode.
    editor.on("SIGTSTP", () => {});
    editor.prompt();
    try {
      while (ending === null) {
        const keys = await this.readKeys();
        if (keys === null) return "end_of_input";
        input.emit("data", keys);
      }
      return ending;
    } finally {
      editor.close();
    }
  }

  private async readKeys(): Promise<string | null> {
    if (this.pendingKeys.length === 0) {
      this.pendingRead ??= this.reader.read();
      const result = await unlessAborted(this.pendingRead, this.options.signal);
      if (result === null || result.done) return null;
      this.pendingRead = null;
      this.pendingKeys.push(...result.value.split(LINE_ENDS));
    }
    return this.pendingKeys.shift()!;
  }

  private completions(before: string): readline.CompleterResult {
    const word = before.slice(before.lastIndexOf(" ") + 1);
    const words = this.options.complete(before).filter((one) => one.startsWith(word.toLowerCase()));
    return [words.length === 1 ? [`${words[0]} `] : words.sort(), word];
  }
}
