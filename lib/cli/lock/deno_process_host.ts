/**
 * This module runs the command of `trilog lock` as a child process. The command leads its own
 * session, so that its descendants can be ended with it.
 */

import { DenoSignals } from "../../terminal/deno_signals.ts";
import { keepOnlyPermissions } from "../../terminal/deno_permissions.ts";
import { OrphanReaper } from "../work/deno_orphan_reaper.ts";
import { Session } from "../work/deno_session.ts";
import { startFailureReason } from "../work/deno_start_failure.ts";
import { restoreUserEnvironment } from "../work/deno_user_environment.ts";
import { Watchdog } from "../work/deno_watchdog.ts";
import type { ForwardedSignal, ProcessGroup, ProcessHost, StartFailure } from "./process_host.ts";

/** Windows has few signals. */
const IS_WINDOWS = Deno.build.os === "windows";

export class DenoProcessHost implements ProcessHost {
  readonly label = `${Deno.hostname()}:${Deno.pid}`;
  private readonly running = new Set<number>();
  private readonly listeners: (readonly [Deno.Signal, () => void])[] = [];
  private readonly reaper: OrphanReaper | null;
  private readonly watchdog: Watchdog | null;
  private groupId: number | null = null;

  /** `warn` is called if this process is process 1 and cannot reap orphaned processes. */
  constructor(warn: (text: string) => void) {
    restoreUserEnvironment();
    // Process 1 needs no watchdog, because the kernel kills all other processes when it ends.
    const isFirstProcess = Deno.pid === 1;
    this.reaper = isFirstProcess ? OrphanReaper.start(this.running, warn) : null;
    keepOnlyPermissions(["run"]);
    this.watchdog = isFirstProcess ? null : Watchdog.start();
  }

  onSignal(listener: (signal: ForwardedSignal) => void): void {
    for (const signal of forwardedSignals()) this.listen(signal, () => listener(signal));
  }

  start(
    [program, ...args]: readonly string[],
    env: Readonly<Record<string, string>>,
  ): ProcessGroup | StartFailure {
    const streams = { stdin: "inherit", stdout: "inherit", stderr: "inherit" } as const;
    let child: Deno.ChildProcess;
    try {
      child = new Deno.Command(program, { args, env, ...streams, detached: true }).spawn();
    } catch (thrown) {
      const isMissing = thrown instanceof Deno.errors.NotFound;
      return { reason: startFailureReason(program, thrown), isMissing };
    }
    const pid = this.groupId = child.pid;
    this.running.add(pid);
    void this.watchdog?.add(pid);
    // Ctrl-Z is ignored, because it would stop the renewals but not the command.
    if (!IS_WINDOWS) this.listen("SIGTSTP", () => {});
    const exited = child.status.then(({ code }) => {
      this.running.delete(pid);
      this.reaper?.reap();
      return code;
    });
    const session = new Session(pid);
    return {
      exited,
      get hasProcesses() {
        return session.hasProcesses;
      },
      signal: (signal) => session.signal(signal),
      disown: () => this.disown(),
    };
  }

  /** Releases all resources. What the command has left in the background keeps running. */
  async close(): Promise<void> {
    for (const [signal, listener] of this.listeners) Deno.removeSignalListener(signal, listener);
    this.disown();
    this.reaper?.stop();
    await this.watchdog?.stop();
  }

  private disown(): void {
    if (this.groupId === null || this.running.has(this.groupId)) return;
    this.watchdog?.remove(this.groupId);
    this.groupId = null;
  }

  private listen(signal: Deno.Signal, listener: () => void): void {
    this.listeners.push([signal, listener]);
    Deno.addSignalListener(signal, listener);
  }
}

function forwardedSignals(): readonly ForwardedSignal[] {
  if (IS_WINDOWS) return ["SIGINT"];
  // A process without a terminal may be running under `nohup`, so it must ignore SIGHUP.
  const hangUp = new DenoSignals().hasTerminal ? ["SIGHUP" as const] : [];
  return ["SIGINT", "SIGTERM", "SIGQUIT", "SIGUSR1", "SIGUSR2", "SIGWINCH", ...hangUp];
}
