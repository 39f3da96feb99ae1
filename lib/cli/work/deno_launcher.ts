/**
 * This module runs the commands of `trilog work` as child processes. Each command leads its own
 * session, so that Ctrl-C does not reach it and its descendants can be killed with it.
 */

import { concatBytes, displayText, EMPTY_BYTES } from "../../base/encoding/bytes.ts";
import type { Clock, Timer } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { resolvesWithin } from "../../base/async/retry.ts";
import { keepOnlyPermissions } from "../../terminal/deno_permissions.ts";
import { CapturedOutput, copyStream, lineSplitter, NEWLINE } from "./deno_output.ts";
import { OrphanReaper } from "./deno_orphan_reaper.ts";
import { killOtherGroupsOf, signalGroup } from "./deno_session.ts";
import { startFailureReason } from "./deno_start_failure.ts";
import { restoreUserEnvironment } from "./deno_user_environment.ts";
import { Watchdog } from "./deno_watchdog.ts";
import type { CommandExit, CommandLauncher, LaunchedCommand, LaunchRequest } from "./launcher.ts";

/** The minimum exit status of a command that was killed by a signal, as in shells. */
const MIN_SIGNAL_STATUS = 128;
/** How much of the end of a command's standard error is kept. */
const ERROR_OUTPUT_BYTES = 4_096;
/**
 * How long to wait for the rest of a command's standard error. The wait needs a limit,
 * because the pipe does not close if the command has left a process in the background.
 */
const DRAIN_MS = 200;

export class DenoLauncher implements CommandLauncher {
  /** The process ids of the running commands, which are also the ids of their groups. */
  private readonly running = new Set<number>();
  /**
   * The tasks that copy the commands' standard error. Each pipe that is still open has one task.
   */
  private readonly copies = new Set<Promise<void>>();
  private readonly reaper: OrphanReaper | null;
  private readonly watchdog: Watchdog | null;
  /** The killed commands whose sessions have not been searched for other process groups yet. */
  private readonly unsearched: number[] = [];
  private searchTimer: Timer | null = null;
  private readonly killAll = () => {
    for (const pid of this.running) this.kill(pid);
    this.killOtherGroups();
  };

  /** `warn` is called if this process is process 1 and cannot reap orphaned processes. */
  constructor(private readonly clock: Clock, warn: (text: string) => void) {
    restoreUserEnvironment();
    // The watchdog is a process that kills the commands if this process dies. Process 1 needs no
    // watchdog, because the kernel kills all other processes when process 1 ends.
    const isFirstProcess = Deno.pid === 1;
    this.reaper = isFirstProcess ? OrphanReaper.start(this.running, warn) : null;
    keepOnlyPermissions(["run"]);
    this.watchdog = isFirstProcess ? null : Watchdog.start();
    addEventListener("unload", this.killAll);
  }

  start(request: LaunchRequest): LaunchedCommand {
    const { command, variables, input, captureBytes, onErrorLine, awaitsErrorLines } = request;
    const child = spawn(command, variables, captureBytes === undefined ? "inherit" : "piped");
    const captured = captureBytes === undefined
      ? null
      : new CapturedOutput(this.clock, child.stdout, captureBytes);
    const splitLines = onErrorLine && lineSplitter(onErrorLine);
    const { pid } = child;
    this.running.add(pid);
    // The write to standard input is not awaited. It may never finish, because a background process
    // of the command may keep the pipe open without reading from it.
    this.sendInput(child, input).catch(() => {});
    let errorOutput = EMPTY_BYTES;
    const copy = copyStream(this.clock, child.stderr, Deno.stderr, (chunk) => {
      splitLines?.(chunk);
      errorOutput = concatBytes([errorOutput, chunk]).slice(-ERROR_OUTPUT_BYTES);
    }).then(() => {
      const isLineOpen = errorOutput.length > 0 && errorOutput.at(-1) !== NEWLINE;
      if (isLineOpen) splitLines?.(Uint8Array.of(NEWLINE));
    }).catch(() => {}).finally(() => this.copies.delete(copy));
    this.copies.add(copy);
    const exited = child.status.then(async ({ code, signal }): Promise<CommandExit> => {
      this.running.delete(pid);
      this.watchdog?.remove(pid);
      this.reaper?.reap();
      if (code !== 0 || awaitsErrorLines) await resolvesWithin(this.clock, DRAIN_MS, copy);
      const output = await captured?.afterExit();
      return { status: signal === null ? code : Math.max(code, MIN_SIGNAL_STATUS), signal, output };
    });
    return {
      exited,
      errorOutput: () => displayText(errorOutput),
      kill: () => void (this.running.has(pid) && this.kill(pid)),
    };
  }

  async flush(): Promise<void> {
    await resolvesWithin(this.clock, DRAIN_MS, Promise.all(this.copies));
  }

  /** Kills the commands that still run, and releases all resources. */
  async close(): Promise<void> {
    this.killAll();
    removeEventListener("unload", this.killAll);
    this.reaper?.stop();
    await this.watchdog?.stop();
  }

  /** Commands that are killed together share one search, because it delays the renewals of leases. */
  private kill(pid: number): void {
    signalGroup(pid, "SIGKILL");
    this.unsearched.push(pid);
    this.searchTimer ??= this.clock.after(0, () => this.killOtherGroups());
  }

  private killOtherGroups(): void {
    this.searchTimer?.cancel();
    this.searchTimer = null;
    const leaders = this.unsearched.splice(0);
    if (leaders.length > 0) killOtherGroupsOf(leaders);
  }

  /**
   * Writes the job to the command's standard input. The command is registered with the watchdog
   * first, so that a command that has received its job is always killed if this process dies.
   */
  private async sendInput({ pid, stdin }: Deno.ChildProcess, input: Uint8Array): Promise<void> {
    const writer = stdin.getWriter();
    await this.watchdog?.add(pid);
    await writer.write(input);
    await writer.close();
  }
}

function spawn(
  [program, ...args]: readonly string[],
  env: Readonly<Record<string, string>>,
  stdout: "inherit" | "piped",
): Deno.ChildProcess {
  const streams = { stdin: "piped", stdout, stderr: "piped" } as const;
  try {
    return new Deno.Command(program, { args, env, ...streams, detached: true }).spawn();
  } catch (thrown) {
    const reason = startFailureReason(program, thrown);
    throw new TrilogError("invalid_argument", `Cannot start ${program}: ${reason}`);
  }
}
