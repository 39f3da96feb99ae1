/**
 * This module runs the command of `trilog lock` as a child process. Its descendants can be ended
 * with it.
 */

import { SYSTEM_HAS } from "../../base/platform/capabilities.ts";
import {
  type ProcessTree,
  type ProcessTrees,
  processTrees,
} from "../../base/platform/deno_process_trees.ts";
import { hasTerminal } from "../../base/platform/deno_streams.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { keepOnlyPermissions } from "../../terminal/deno_permissions.ts";
import { OrphanReaper } from "../work/deno_orphan_reaper.ts";
import { startFailureReason } from "../work/deno_start_failure.ts";
import { restoreUserEnvironment } from "../work/deno_user_environment.ts";
import type { ForwardedSignal, ProcessGroup, ProcessHost, StartFailure } from "./process_host.ts";

export class DenoProcessHost implements ProcessHost {
  private readonly running = new Set<number>();
  private readonly listeners: (readonly [Deno.Signal, () => void])[] = [];
  private readonly reaper: OrphanReaper | null;
  private readonly trees: ProcessTrees;
  private tree: ProcessTree | null = null;

  /** `warn` is called if this process is process 1 and cannot reap orphaned processes. */
  constructor(warn: (text: string) => void) {
    restoreUserEnvironment();
    this.reaper = Deno.pid === 1 ? OrphanReaper.start(this.running, warn) : null;
    keepOnlyPermissions(["run"]);
    this.trees = processTrees(systemClock);
  }

  onSignal(listener: (signal: ForwardedSignal) => void): void {
    for (const signal of forwardedSignals()) this.listen(signal, () => listener(signal));
    if (!SYSTEM_HAS.signals) this.listen("SIGBREAK", () => listener("SIGINT"));
  }

  start(
    command: readonly string[],
    env: Readonly<Record<string, string>>,
  ): ProcessGroup | StartFailure {
    const streams = { stdin: "inherit", stdout: "inherit", stderr: "inherit" } as const;
    let tree: ProcessTree;
    try {
      tree = this.tree = this.trees.start(command, { env, ...streams, isInterruptible: true });
    } catch (thrown) {
      const isMissing = thrown instanceof Deno.errors.NotFound;
      return { reason: startFailureReason(command[0], thrown), isMissing };
    }
    const { pid, status } = tree.child;
    this.running.add(pid);
    // Ctrl-Z is ignored, because it would stop the renewals but not the command.
    if (SYSTEM_HAS.signals) this.listen("SIGTSTP", () => {});
    const exited = status.then(({ code }) => {
      this.running.delete(pid);
      this.reaper?.reap();
      return code;
    });
    return {
      exited,
      get hasProcesses() {
        return tree.hasProcesses;
      },
      signal: (signal) => tree.signal(signal),
      disown: () => this.disown(),
    };
  }

  /** Releases all resources. */
  async close(): Promise<void> {
    for (const [signal, listener] of this.listeners) Deno.removeSignalListener(signal, listener);
    this.disown();
    this.reaper?.stop();
    await this.trees.close();
  }

  private disown(): void {
    if (this.running.size > 0) return;
    this.tree?.release();
    this.tree = null;
  }

  private listen(signal: Deno.Signal, listener: () => void): void {
    this.listeners.push([signal, listener]);
    Deno.addSignalListener(signal, listener);
  }
}

function forwardedSignals(): readonly ForwardedSignal[] {
  if (!SYSTEM_HAS.signals) return ["SIGINT"];
  // A process without a terminal may be running under `nohup`, so it must ignore SIGHUP.
  const hangUp = hasTerminal() ? ["SIGHUP" as const] : [];
  return ["SIGINT", "SIGTERM", "SIGQUIT", "SIGUSR1", "SIGUSR2", "SIGWINCH", ...hangUp];
}
