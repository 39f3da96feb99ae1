/**
 * Server processes that one command runs: started from this very program, their logs in files,
 * stopped together. One of the few files that may touch `Deno`.
 */

import { fileURLToPath } from "node:url";
import type { Clock } from "../../base/clock.ts";
import { isErrorCode, TrilogError } from "../../base/errors.ts";
import { LogFile } from "./deno_log_file.ts";
import type { Terminal } from "./terminal.ts";

export interface ChildSpec {
  /** Node name such as `m1`. */
  readonly id: string;
  /** Words of our own command line. */
  readonly words: readonly string[];
  /** File that takes its log; appended to. Null: the log of this process. */
  readonly logFile: string | null;
  /** It ends when this process does, even by kill -9: see {@link starterEnded}. */
  readonly endsWithUs?: true;
  /** Variables beside those of this process. */
  readonly env?: Readonly<Record<string, string>>;
}

const LISTENING = /^listening on (\S+)$/m;

/** Of the log of a process that starts, so much is looked at again with what follows. */
const SEEN_CHARACTERS = 8_192;
/** How a command reports the failure that ended it. */
const FAILURE = /^trilog: Cannot (.*) \((\w+)\)$/;

/** Why a process ended before it listened; `line`: the last of its log, "" for none. */
function startError(id: string, line: string): TrilogError {
  const [, failure, code] = FAILURE.exec(line) ?? [];
  if (failure !== undefined && isErrorCode(code)) {
    return new TrilogError(code, `Cannot start ${id}: cannot ${failure}`);
  }
  const state = line === "" ? "it ended without a message" : line;
  return new TrilogError("unavailable", `Cannot start ${id}: ${state}`);
}

/**
 * Variables by which a program loads code of others. Deno starts a process with them only if it may
 * start any program at all.
 */
const NO_LIBRARIES = {
  LD_PRELOAD: "",
  LD_LIBRARY_PATH: "",
  LD_AUDIT: "",
  DYLD_LIBRARY_PATH: "",
  DYLD_INSERT_LIBRARIES: "",
};

/** A server goes on without its log where that cannot be written, such as on a full disk. */
function keep(log: LogFile | null, chunk: Uint8Array): void {
  try {
    if (log === null) Deno.stderr.writeSync(chunk);
    else log.append(chunk);
  } catch {
    // The next part is tried again.
  }
}

const ENDS_WITH_STDIN = "TRILOG_ENDS_WITH_STDIN";

/** Resolves when the process that started this one is gone, where this one is to end with it. */
export async function starterEnded(terminal: Terminal): Promise<void> {
  if (terminal.environment(ENDS_WITH_STDIN) === undefined) return await new Promise(() => {});
  for await (const _ of terminal.stdin) { /* Nothing is ever written. */ }
}

/** One server process. */
export class Child {
  private readonly process: Deno.ChildProcess;
  readonly ended: Promise<Deno.CommandStatus>;
  /** False once it has ended. */
  runs = true;
  /** The code of the failure that its log ends with, or null. Resolves when the log has ended. */
  failure: Promise<string | null> = Promise.resolve(null);

  /** Starts it at once; use {@link listening} to learn when it serves. */
  constructor(readonly spec: ChildSpec) {
    const { executable, args } = selfCommand();
    this.process = new Deno.Command(executable, {
      args: [...args, ...spec.words],
      env: { ...NO_LIBRARIES, ...spec.env, ...spec.endsWithUs && { [ENDS_WITH_STDIN]: "1" } },
      stdin: spec.endsWithUs ? "piped" : "null",
      stdout: "null",
      stderr: "piped",
    }).spawn();
    this.ended = this.process.status.finally(() => this.runs = false);
  }

  get pid(): number {
    return this.process.pid;
  }

  /**
   * Copies the process's log to its file and resolves with the address when it listens. Rejects
   * with the process's own failure when it ends before that.
   */
  listening(): Promise<string> {
    const { promise, resolve, reject } = Promise.withResolvers<string>();
    const { id, logFile } = this.spec;
    const log = logFile === null ? null : new LogFile(logFile);
    const decoder = new TextDecoder();
    let listens = false;
    let seen = "";
    const follow = async () => {
      for await (const chunk of this.process.stderr) {
        keep(log, chunk);
        // A broker may report on thousands of partitions before it listens.
        seen = seen.slice(-SEEN_CHARACTERS) + decoder.decode(chunk, { stream: true });
        if (listens) continue;
        const address = LISTENING.exec(seen)?.[1];
        if (address === undefined) continue;
        listens = true;
        resolve(address);
      }
      log?.close();
      const last = seen.trim().split("\n").at(-1) ?? "";
      reject(startError(id, last));
      return FAILURE.exec(last)?.[2] ?? null;
    };
    this.failure = follow().catch((error) => {
      reject(error);
      return null;
    });
    return promise;
  }

  /** Asks it to end; after `graceMs` it is killed. Resolves when it has ended. */
  async stop(clock: Clock, graceMs: number): Promise<void> {
    if (!this.runs) return;
    this.signal("SIGTERM");
    const timer = clock.after(graceMs, () => this.signal("SIGKILL"));
    await this.ended;
    timer.cancel();
  }

  /** kill -9. */
  kill(): void {
    this.signal("SIGKILL");
  }

  /** Does nothing to a process that has ended. */
  signal(name: Deno.Signal): void {
    try {
      this.process.kill(name);
    } catch {
      // It has ended in this very moment.
    }
  }
}

/** The words that start the same process by hand. */
export function commandLine(spec: ChildSpec): string {
  const { executable, args } = selfCommand();
  return [executable, ...args, ...spec.words].map(quoted).join(" ");
}

function quoted(word: string): string {
  return /^[a-zA-Z0-9_./:=,@-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;
}

/**
 * The single file that this process was started from (the self-extracting one says so in
 * `TRILOG_EXECUTABLE`; a compiled one is its own runtime), or else deno with `main.ts`. A process
 * started so has the pid of the server itself: the single file replaces itself by it.
 */
function selfCommand(): { readonly executable: string; readonly args: readonly string[] } {
  const file = Deno.env.get("TRILOG_EXECUTABLE");
  if (file !== undefined) return { executable: file, args: [] };
  if (Deno.build.standalone) return { executable: Deno.execPath(), args: [] };
  return {
    executable: Deno.execPath(),
    args: ["run", "--quiet", "--no-prompt", "--allow-all", fileURLToPath(Deno.mainModule)],
  };
}
