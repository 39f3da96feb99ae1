/**
 * This module runs real processes for tests. It builds the binary once, and it stops every process
 * and removes every directory at the end of a test, whatever the outcome. It imports nothing from
 * lib, because it tests the binary as a black box.
 */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { existsSync, walkSync } from "@std/fs";
import { join } from "@std/path";
import { directCommand } from "../../tools/build/folder.ts";
import { builtCommand, ROOT } from "../../tools/build/paths.ts";
import { outputOf } from "./programs.ts";
import { WORKSPACE_VARIABLE } from "./workspace_processes.ts";
import { currentWorkspace } from "./workspace.ts";
import { type Child, startChild } from "./child.ts";
import { launcherOf } from "./launcher.ts";
import { pauseAtRandom } from "./random_pauses.ts";
import { eventually, nowMs, TIMEOUT_MS } from "./waiting.ts";
import { skipOnWindows, skipUnlessLinux } from "./skipping.ts";

export { eventually, nowMs, sleep, TIMEOUT_MS } from "./waiting.ts";
export { exists as isRunning } from "./process_table.ts";
export { freeAddress, freePort, portBlock } from "./ports.ts";

export { ROOT };

let built: Promise<string> | null = null;

/**
 * Returns the path of the binary, and rebuilds it if a source file is newer. The variable
 * `TRILOG_BINARY` selects another binary instead.
 */
export function binary(): Promise<string> {
  return built ??= build();
}

async function build(): Promise<string> {
  const given = Deno.env.get("TRILOG_BINARY");
  if (given !== undefined) return given;
  const builtMs = existsSync(builtCommand()) ? Number(Deno.statSync(builtCommand()).mtime) : 0;
  if (builtMs <= newestSourceMs()) {
    await outputOf([Deno.execPath(), "task", "compile"], { cwd: ROOT });
  }
  return builtCommand();
}

function newestSourceMs(): number {
  const files = ["main.ts", "deno.json", "deno.lock"].map((file) => join(ROOT, file));
  for (const folder of ["lib", "cmd", "tools/build", "tests/scenarios", "docs/course"]) {
    for (const { path } of walkSync(join(ROOT, folder), { includeDirs: false })) files.push(path);
  }
  return Math.max(...files.map((path) => Deno.statSync(path).mtime?.getTime() ?? 0));
}

/** Collects the lines that a process writes to one stream, and wakes callers that wait for them. */
class LineLog {
  readonly lines: string[] = [];
  /** The text after the last newline. */
  partialLine = "";
  private waiting: (() => void)[] = [];
  ended = false;

  constructor(stream: ReadableStream<Uint8Array>) {
    void this.follow(stream);
  }

  /** Resolves when a line arrives or the stream ends. */
  change(): Promise<void> {
    return new Promise((resolve) => this.waiting.push(resolve));
  }

  private async follow(stream: ReadableStream<Uint8Array>): Promise<void> {
    for await (const text of stream.pipeThrough(new TextDecoderStream())) {
      const parts = (this.partialLine + text).split("\n");
      this.partialLine = parts.pop()!;
      this.lines.push(...parts);
      this.wake();
    }
    if (this.partialLine !== "") this.lines.push(this.partialLine);
    this.partialLine = "";
    this.ended = true;
    this.wake();
  }

  private wake(): void {
    for (const resolve of this.waiting.splice(0)) resolve();
  }
}

/** Windows has no signal that suspends a process. */
export const CAN_SUSPEND = Deno.build.os !== "windows";

export type StreamName = "stdout" | "stderr";

/** A running process. */
export class RunningProcess {
  private readonly child: Child;
  private readonly input: WritableStreamDefaultWriter<Uint8Array>;
  private readonly logs: Readonly<Record<StreamName, LineLog>>;
  stopped = false;
  exited = false;

  /** With `stopsWithInput`, {@link terminate} closes the input, which trilog then takes for SIGTERM. */
  constructor(
    command: string,
    readonly args: readonly string[],
    private readonly stopsWithInput = false,
  ) {
    // Disable the terminal history, so that tests do not write to the user's history file.
    const env = {
      TRILOG_HISTORY: "",
      [WORKSPACE_VARIABLE]: currentWorkspace(),
      ...stopsWithInput && { TRILOG_STOPS_WITH_STDIN: "1" },
    };
    this.child = startChild(command, [...args], env, stopsWithInput);
    this.input = this.child.stdin.getWriter();
    this.logs = { stdout: new LineLog(this.child.stdout), stderr: new LineLog(this.child.stderr) };
    void this.child.status.then(() => this.exited = true);
    void pauseAtRandom(this);
  }

  get pid(): number {
    return this.child.pid;
  }

  lines(stream: StreamName): readonly string[] {
    return this.logs[stream].lines;
  }

  /** Returns all output so far, including an unfinished line. */
  text(stream: StreamName): string {
    const { lines, partialLine } = this.logs[stream];
    return lines.map((line) => `${line}\n`).join("") + partialLine;
  }

  /** Writes text to the standard input of the process. */
  async write(text: string): Promise<void> {
    await this.input.write(new TextEncoder().encode(text));
  }

  /** Closes the standard input of the process. */
  async endInput(): Promise<void> {
    await this.input.close();
  }

  /**
   * Waits for the first matching line at or after the index `from`, and returns it with its index.
   */
  async line(
    stream: StreamName,
    pattern: RegExp,
    options: { readonly from?: number; readonly timeoutMs?: number } = {},
  ): Promise<{ readonly text: string; readonly lineIndex: number }> {
    const { from = 0, timeoutMs = TIMEOUT_MS } = options;
    const log = this.logs[stream];
    const until = nowMs() + timeoutMs;
    for (let lineIndex = from;;) {
      for (; lineIndex < log.lines.length; lineIndex += 1) {
        if (pattern.test(log.lines[lineIndex])) return { text: log.lines[lineIndex], lineIndex };
      }
      const left = until - nowMs();
      if (left <= 0 || log.ended) throw this.missingLineError(stream, pattern);
      await withTimeout(left, log.change());
    }
  }

  private missingLineError(stream: StreamName, pattern: RegExp): Error {
    const tail = [...this.lines("stdout"), ...this.lines("stderr")].slice(-20).join("\n");
    return new Error(`no line ${pattern} on ${stream} of trilog ${this.args.join(" ")}:\n${tail}`);
  }

  /** Sends a signal. A suspended process is resumed first if the signal requires that. */
  signal(signal: Deno.Signal): void {
    if (this.exited || (signal === "SIGCONT" && !CAN_SUSPEND)) return;
    try {
      this.child.kill(signal);
    } catch (thrown) {
      // The process has only just exited.
      if (!(thrown instanceof TypeError || thrown instanceof Deno.errors.NotFound)) throw thrown;
    }
    if (signal === "SIGSTOP") this.stopped = true;
    if (signal === "SIGCONT") this.stopped = false;
  }

  /** Sends SIGKILL and waits for the process to exit. */
  async kill(): Promise<void> {
    this.signal("SIGKILL");
    await this.child.status;
  }

  /** Waits for the process to exit and returns its exit status. */
  async status(timeoutMs: number = TIMEOUT_MS): Promise<number> {
    const status = await withTimeout(timeoutMs, this.child.status);
    if (status === null) throw new Error(`trilog ${this.args.join(" ")} does not end`);
    await this.drained();
    return status.code;
  }

  /** Asserts that the process exits with this status and prints this text on standard error. */
  async assertExitsWith(status: number, words: string): Promise<void> {
    assertFails({ code: await this.status(), stderr: this.text("stderr") }, status, words);
  }

  private async drained(): Promise<void> {
    const { stdout, stderr } = this.logs;
    await eventually("the end of its output", () => stdout.ended && stderr.ended);
  }

  /** Sends SIGINT, like Ctrl-C, and returns the exit status. */
  interrupt(): Promise<number> {
    this.signal("SIGINT");
    return this.status();
  }

  /** Sends SIGTERM and returns the exit status. On Windows, only a server stops gracefully. */
  async terminate(timeoutMs: number = TIMEOUT_MS): Promise<number> {
    if (this.stopped) this.signal("SIGCONT");
    if (this.stopsWithInput && !this.exited) await this.endInput();
    else this.signal("SIGTERM");
    return await this.status(timeoutMs);
  }

  /** Kills the process and closes its streams. */
  async dispose(): Promise<void> {
    if (!this.exited) await this.kill();
    await this.input.close().catch(() => {});
    await this.drained();
  }
}

/** Returns the result of `promise`, or null if it takes longer than `delayMs`. */
function withTimeout<T>(delayMs: number, promise: Promise<T>): Promise<T | null> {
  const late = Promise.withResolvers<null>();
  const timer = setTimeout(() => late.resolve(null), delayMs);
  return Promise.race([promise, late.promise]).finally(() => clearTimeout(timer));
}

export interface ProcessResult {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** Asserts this exit status and this text on standard error. */
export function assertFails(
  { code, stderr }: Omit<ProcessResult, "stdout">,
  status: number,
  words: string,
): void {
  assertEquals(code, status, stderr);
  assertStringIncludes(stderr, words);
}

/** These commands never read their input. */
const SERVER_COMMANDS = ["server", "manager", "broker", "up"];

/** Owns all processes and directories of one test. See {@link withHarness}. */
export class Harness {
  private readonly running: RunningProcess[] = [];
  private readonly directories: string[] = [];
  private readonly closers: (() => Promise<void> | void)[] = [];

  constructor(readonly binary: string) {}

  /** The words that run `trilog`. */
  get launcher(): string[] {
    return directCommand(this.binary === builtCommand() ? launcherOf(this.binary) : this.binary);
  }

  /** Starts `trilog` with these arguments. */
  start(...args: string[]): RunningProcess {
    const [command, ...first] = this.launcher;
    const stopsWithInput = Deno.build.os === "windows" && SERVER_COMMANDS.includes(args[0]);
    return this.own(new RunningProcess(command, [...first, ...args], stopsWithInput));
  }

  /** Starts any program, for example one that runs `trilog` in a terminal. */
  startCommand(...[command, ...args]: readonly string[]): RunningProcess {
    return this.own(new RunningProcess(command, args));
  }

  private own(process: RunningProcess): RunningProcess {
    this.running.push(process);
    return process;
  }

  /** Runs `trilog` with these arguments and this input until it exits. */
  run(args: readonly string[], input: string = ""): Promise<ProcessResult> {
    const [command, ...first] = this.launcher;
    return this.runWith(command, [...first, ...args], input);
  }

  /** Runs `trilog`, asserts that it succeeds, and returns its standard output. */
  async runOk(args: readonly string[], input = ""): Promise<string> {
    const { code, stdout, stderr } = await this.run(args, input);
    assertEquals(code, 0, `trilog ${args.join(" ")}: ${stderr}${stdout.slice(0, 2_000)}`);
    return stdout;
  }

  /** Runs any program until it exits. */
  async runWith(command: string, args: readonly string[], input = ""): Promise<ProcessResult> {
    const process = this.startCommand(command, ...args);
    await process.write(input).catch(() => {});
    await process.endInput().catch(() => {});
    const code = await process.status();
    return { code, stdout: process.text("stdout"), stderr: process.text("stderr") };
  }

  temporaryDirectory(): string {
    const directory = Deno.makeTempDirSync({ dir: currentWorkspace(), prefix: "trilog-e2e-" });
    this.directories.push(directory);
    return directory;
  }

  /** Returns a temporary path that does not exist yet. */
  temporaryPath(name: string): string {
    return join(this.temporaryDirectory(), name);
  }

  /** Registers a cleanup function for the end of the test. */
  defer(close: () => Promise<void> | void): void {
    this.closers.push(close);
  }

  /**
   * Saves the standard error of all processes to a file that outlives the test, and returns its
   * path.
   */
  saveLogs(): string {
    const dir = join(ROOT, "dist", "tests");
    Deno.mkdirSync(dir, { recursive: true });
    const path = Deno.makeTempFileSync({ dir, prefix: "failed-", suffix: ".log" });
    const logs = this.running.map((one) => `== ${one.args.join(" ")}\n${one.text("stderr")}`);
    Deno.writeTextFileSync(path, logs.join("\n"));
    return path;
  }

  async dispose(): Promise<void> {
    await Promise.all(this.running.map((process) => process.dispose()));
    for (const close of this.closers.reverse()) await close();
    for (const directory of this.directories) Deno.removeSync(directory, { recursive: true });
  }
}

/**
 * Runs a test with a new harness and cleans up afterwards. `program` is the executable that runs as
 * `trilog`, and defaults to the compiled binary.
 */
export async function withHarness<T>(
  test: (harness: Harness) => Promise<T>,
  program?: string,
): Promise<T> {
  const harness = new Harness(program ?? await binary());
  try {
    return await test(harness);
  } catch (thrown) {
    console.log(`what the processes logged: ${harness.saveLogs()}`);
    throw thrown;
  } finally {
    await harness.dispose();
  }
}

/** Declares tests that each get a harness. They are skipped if `ignore` is true. */
export function skippedIf(ignore: boolean) {
  return {
    test(name: string, run: (harness: Harness) => Promise<void>): void {
      Deno.test(name, { ignore }, () => withHarness(run));
    },
  };
}

export const processes = skippedIf(false);
export const onUnix = {
  test: (name: string, run: (harness: Harness) => Promise<void>) =>
    skippedIf(skipOnWindows("a Unix shell or signals")).test(name, run),
};
export const onLinux = {
  test: (name: string, run: (harness: Harness) => Promise<void>) =>
    skippedIf(skipUnlessLinux()).test(name, run),
};

/** Declares tests that each receive the result of calling `start`. */
export function startingWith<T>(start: (harness: Harness) => Promise<T>) {
  return {
    test(name: string, run: (started: T, harness: Harness) => Promise<void>): void {
      processes.test(name, async (harness) => await run(await start(harness), harness));
    },
  };
}

/** Parses the output of a command that was run with `--json`. */
export function jsonLines(text: string) {
  return text.trimEnd().split("\n").map((line) => JSON.parse(line));
}
