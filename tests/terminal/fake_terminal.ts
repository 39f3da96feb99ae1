/** This module provides an in-memory terminal with preset input and captured output. */

import { displayText, utf8 } from "../../lib/base/encoding/bytes.ts";
import { type CommandTable, runProgram } from "../../lib/terminal/program.ts";
import { OutputClosed, type Terminal } from "../../lib/terminal/terminal.ts";

export interface FakeOptions {
  /** The chunks of standard input. Each is returned by a separate read. */
  readonly input?: readonly (string | Uint8Array)[];
  /** Whether standard input stays open after the chunks, as if the user had stopped typing. */
  readonly staysOpen?: boolean;
  readonly environment?: Readonly<Record<string, string>>;
  readonly isTerminal?: boolean;
  /** Whether standard output is a pipe to another program. */
  readonly isPiped?: boolean;
  readonly columns?: number;
  readonly rows?: number;
  /** The number of bytes after which the reader closes stdout. */
  readonly closesAfterBytes?: number;
}

export class FakeTerminal implements Terminal {
  readonly stdin: ReadableStream<Uint8Array>;
  readonly stdinIsTerminal: boolean;
  readonly stdoutIsTerminal: boolean;
  readonly stderrIsTerminal: boolean;
  readonly stdoutIsPipe: boolean;
  /** The arguments of all calls of `setRaw`, in order. */
  readonly rawModes: boolean[] = [];
  stdout = "";
  stderr = "";
  /** The combined stdout and stderr in the order of their writes, as a user would see them. */
  screen = "";
  private writtenBytes = 0;

  constructor(private readonly options: FakeOptions = {}) {
    const chunks = (options.input ?? []).map((part) =>
      typeof part === "string" ? utf8(part) : part
    );
    this.stdin = new ReadableStream({
      pull(controller) {
        const chunk = chunks.shift();
        if (chunk !== undefined) controller.enqueue(chunk);
        else if (!options.staysOpen) controller.close();
      },
    }, { highWaterMark: 0 });
    this.stdoutIsPipe = options.isPiped ?? false;
    this.stdinIsTerminal = this.stdoutIsTerminal = this.stderrIsTerminal = options.isTerminal ??
      false;
  }

  write(bytes: Uint8Array): Promise<void> | void {
    this.writtenBytes += bytes.length;
    if (this.writtenBytes > (this.options.closesAfterBytes ?? Infinity)) {
      return Promise.reject(new OutputClosed());
    }
    this.stdout += displayText(bytes);
    this.screen += displayText(bytes);
  }

  print(line: string): Promise<void> | void {
    return this.write(utf8(`${line}\n`));
  }

  flush(): Promise<void> {
    return Promise.resolve();
  }

  writeError(text: string): void {
    this.stderr += text;
    this.screen += text;
  }

  columns(): number {
    return this.options.columns ?? 80;
  }

  rows(): number {
    return this.options.rows ?? Infinity;
  }

  setRaw(raw: boolean): void {
    this.rawModes.push(raw);
  }

  environment(name: string): string | undefined {
    return this.options.environment?.[name];
  }
}

/** Runs a command line against a table of commands, as the program would. */
export async function runCommandLine(commands: CommandTable, ...words: string[]) {
  const terminal = new FakeTerminal();
  const onStart = () => new AbortController().signal;
  const status = await runProgram(words, { version: "1", commands, terminal, onStart });
  return { status, stdout: terminal.stdout, stderr: terminal.stderr };
}
