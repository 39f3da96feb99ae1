/**
 * This module runs servers as child processes of a command such as `trilog up`. Each child runs
 * this same program and logs to a file, and all children are stopped together. It is one of the few
 * modules that may use the `Deno` API.
 */

import { childDirectory } from "../base/platform/deno_child_directory.ts";
import { fileURLToPath } from "node:url";
import { ignoreBecause } from "../base/async/ignored_failures.ts";
import { SYSTEM_HAS } from "../base/platform/capabilities.ts";
import { setSuspended } from "../base/platform/deno_suspension.ts";
import { refuseTooManyChildren } from "../base/platform/pipe_limit.ts";
import { shellCommand } from "../base/platform/shells.ts";
import type { Clock } from "../base/time/clock.ts";
import { isErrorCode, TrilogError } from "../base/errors.ts";
import { DENO_ARGUMENTS } from "./deno_arguments.ts";
import { LogFile } from "./deno_log_file.ts";
import { STOP_ON_STDIN_CLOSE_VARIABLE } from "./deno_signals.ts";
import { forwardToStderr } from "./deno_stderr.ts";
import { systemErrorReason } from "./system_errors.ts";
import type { Terminal } from "./terminal.ts";

export interface ChildSpec {
  /** The name of the node, such as `m1`. */
  readonly id: string;
  /** The command-line arguments to pass to trilog. */
  readonly words: readonly string[];
  /**
   * The file to which the child's log is appended. If null, the child logs to this process's
   * stderr.
   */
  readonly logFile: string | null;
  /**
   * Whether the child exits when this process does, even after kill -9. See {@link parentExited}.
   * On Windows, every child does.
   */
  readonly exitsWithParent?: true;
  /** Environment variables to set in addition to those of this process. */
  readonly env?: Readonly<Record<string, string>>;
}

/**
 * The path of the running program. It is read at startup, because Linux reports a path that does not
 * exist once an upgrade has replaced the file.
 */
const RUNNING_PROGRAM = Deno.execPath();

const LISTENING = /^listening on (\S+)$/m;

/**
 * The number of characters of earlier log output that are searched together with each new chunk.
 */
const LOG_TAIL_CHARACTERS = 8_192;
/** Matches the line that a command prints when it exits with an error. */
const FAILURE = /^trilog: Cannot (.*) \((\w+)\)$/;

/**
 * Returns the error for a child that exited before it began to listen. `line` is the last line of
 * its log, or "" if the log is empty.
 */
function startError(id: string, line: string): TrilogError {
  const [, failure, code] = FAILURE.exec(line) ?? [];
  if (failure !== undefined && isErrorCode(code)) {
    return new TrilogError(code, `Cannot start ${id}: cannot ${failure}`);
  }
  const reason = line === "" ? "it ended without a message" : line;
  return new TrilogError("unavailable", `Cannot start ${id}: ${reason}`);
}

/**
 * The environment variables that make a program load other shared libraries. They are cleared for
 * the child, because Deno passes these variables on only if this process has permission to run all
 * programs.
 */
const CLEARED_LIBRARY_VARIABLES = {
  LD_PRELOAD: "",
  LD_LIBRARY_PATH: "",
  LD_AUDIT: "",
  DYLD_LIBRARY_PATH: "",
  DYLD_INSERT_LIBRARIES: "",
};

/** Appends a chunk to the log. Write errors, such as a full disk, must not stop the server. */
function appendToLog(log: LogFile, chunk: Uint8Array): void {
  try {
    log.append(chunk);
  } catch {
    // This chunk is lost. The next chunk is written as usual.
  }
}

const EXIT_ON_STDIN_CLOSE_VARIABLE = "TRILOG_ENDS_WITH_STDIN";

/**
 * Resolves when the parent process has exited. Never resolves unless the parent started this
 * process with `exitsWithParent`.
 */
export async function parentExited(terminal: Terminal): Promise<void> {
  if (!terminal.environment(EXIT_ON_STDIN_CLOSE_VARIABLE)) {
    return await new Promise(() => {});
  }
  for await (const _ of terminal.stdin) { /* The parent never writes to this pipe. */ }
}

function spawn(spec: ChildSpec, hasSignals: boolean): Deno.ChildProcess {
  const { executable, args } = selfCommand();
  try {
    return new Deno.Command(executable, {
      args: [...args, ...spec.words],
      ...childDirectory(),
      env: {
        ...CLEARED_LIBRARY_VARIABLES,
        ...spec.env,
        // The child must not inherit what the parent of this process has set.
        [EXIT_ON_STDIN_CLOSE_VARIABLE]: spec.exitsWithParent && hasSignals ? "1" : "",
        [STOP_ON_STDIN_CLOSE_VARIABLE]: hasSignals ? "" : "1",
      },
      stdin: spec.exitsWithParent || !hasSignals ? "piped" : "null",
      stdout: "null",
      stderr: "piped",
    }).spawn();
  } catch (thrown) {
    const reason = thrown instanceof Deno.errors.NotFound
      ? "there is no such file. Install trilog there again"
      : systemErrorReason(thrown).replace(/^failed to spawn '.*': /is, "");
    const message = `Cannot start ${spec.id} with ${executable}: ${reason}`;
    throw new TrilogError("unavailable", message, { cause: thrown });
  }
}

let runningCount = 0;

/** A server that runs as a child process. */
export class Child {
  private readonly process: Deno.ChildProcess;
  readonly ended: Promise<Deno.CommandStatus>;
  /** Whether the process is still running. */
  isRunning = true;
  /**
   * Resolves with the error code in the last line of the log, once the log has ended. The result is
   * null if that line has no error code.
   */
  failure: Promise<string | null> = Promise.resolve(null);

  /**
   * Starts the process immediately, or throws `unavailable`. Use {@link listening} to wait until it
   * accepts connections.
   */
  constructor(readonly spec: ChildSpec, private readonly hasSignals = SYSTEM_HAS.signals) {
    refuseTooManyChildren(`run ${runningCount + 1} servers`, runningCount + 1, 1);
    this.process = spawn(spec, hasSignals);
    runningCount += 1;
    this.ended = this.process.status.finally(() => {
      this.isRunning = false;
      runningCount -= 1;
    });
  }

  get pid(): number {
    return this.process.pid;
  }

  /**
   * Copies the process's log to its log file, and resolves with the server's address once it
   * listens. Rejects with the process's own error if it exits before that.
   */
  listening(): Promise<string> {
    const { promise, resolve, reject } = Promise.withResolvers<string>();
    const { id, logFile } = this.spec;
    const log = logFile === null ? null : new LogFile(logFile);
    const decoder = new TextDecoder();
    let isListening = false;
    let logTail = "";
    let unfinishedLine = "";
    const copyLog = async () => {
      for await (const chunk of this.process.stderr) {
        const text = decoder.decode(chunk, { stream: true });
        if (log !== null) appendToLog(log, chunk);
        else {
          // Only whole lines are passed on, because other processes share this stderr.
          const end = (unfinishedLine += text).lastIndexOf("\n") + 1;
          if (end > 0) await forwardToStderr(unfinishedLine.slice(0, end));
          unfinishedLine = unfinishedLine.slice(end);
        }
        // Only the tail of the log stays in memory, because a broker may log about thousands of
        // partitions before it listens.
        logTail = logTail.slice(-LOG_TAIL_CHARACTERS) + text;
        if (isListening) continue;
        const address = LISTENING.exec(logTail)?.[1];
        if (address === undefined) continue;
        isListening = true;
        resolve(address);
      }
      if (unfinishedLine !== "") await forwardToStderr(`${unfinishedLine}\n`);
      log?.close();
      const lastLine = logTail.trim().split("\n").at(-1) ?? "";
      reject(startError(id, lastLine));
      return FAILURE.exec(lastLine)?.[2] ?? null;
    };
    this.failure = copyLog().catch((error) => {
      reject(error);
      return null;
    });
    return promise;
  }

  /** Asks the server to stop, and kills it after `graceMs`. Resolves when it has exited. */
  async stop(clock: Clock, graceMs: number): Promise<void> {
    if (!this.isRunning) return;
    if (this.hasSignals) this.signal("SIGTERM");
    else this.process.stdin.close().catch(ignoreBecause("the pipe is closed already"));
    const timer = clock.after(graceMs, () => this.signal("SIGKILL"));
    await this.ended;
    timer.cancel();
  }

  /** Sends SIGKILL. */
  kill(): void {
    this.signal("SIGKILL");
  }

  /** Makes the server reload its TLS files. Without signals, it watches those files by itself. */
  reload(): void {
    if (this.hasSignals) this.signal("SIGHUP");
  }

  /** Pauses or resumes the process. Returns false if that was impossible. */
  setSuspended(isSuspended: boolean): boolean {
    return this.isRunning && setSuspended(this.process, isSuspended);
  }

  /** Sends a signal. Does nothing if the process has already exited. */
  private signal(name: Deno.Signal): void {
    try {
      this.process.kill(name);
    } catch {
      // The process has just exited.
    }
  }
}

/** Returns the shell command with which a user can start the same process manually. */
export function commandLine(spec: ChildSpec): string {
  const { executable, args } = selfCommand();
  return shellCommand([executable, ...args, ...spec.words]);
}

/**
 * Returns the command that starts this program again. The command runs the self-extracting file
 * named by `TRILOG_EXECUTABLE`, the compiled binary, or otherwise deno with the main module. In each case
 * the child process is the server itself and not a wrapper, because the self-extracting file uses
 * `exec`.
 */
function selfCommand(): { readonly executable: string; readonly args: readonly string[] } {
  const file = Deno.env.get("TRILOG_EXECUTABLE");
  if (file !== undefined) return { executable: file, args: [] };
  if (Deno.build.standalone) return { executable: RUNNING_PROGRAM, args: [] };
  const main = fileURLToPath(Deno.mainModule);
  const isBundle = main.endsWith(".js");
  const options = isBundle ? DENO_ARGUMENTS : ["run", "--quiet", "--no-prompt", "--allow-all"];
  return { executable: RUNNING_PROGRAM, args: [...options, main] };
}
