/**
 * This module decides how signals affect a running command. The caller supplies the signal handlers
 * and the exit function, so that tests can replace them.
 */

import { delayedSignal } from "../base/async/abort.ts";
import type { Clock } from "../base/time/clock.ts";
import type { Interruption } from "./command.ts";
import { exitStatus } from "./program.ts";

/**
 * The signals that stop a command. Ctrl-C sends SIGINT, a service manager sends SIGTERM, and a
 * closed terminal sends SIGHUP.
 */
export type TerminationSignal = "SIGINT" | "SIGTERM" | "SIGHUP";

export interface SignalSource {
  /** Calls `run` each time the process receives the signal. */
  listen(signal: TerminationSignal, run: () => void): void;
  /** Ends the process at once. */
  exit(status: number): void;
  /**
   * Whether the process is attached to a terminal. Under `nohup` the process has no terminal and
   * must survive SIGHUP. Installing any signal listener cancels the effect of `nohup`, so a process
   * without a terminal ignores SIGHUP explicitly.
   */
  readonly hasTerminal: boolean;
  /**
   * Whether this is process 1 of a container. The kernel does not let a signal's default action
   * kill that process, and the runtime would crash if it tried to perform that action. The process
   * therefore handles SIGTERM itself.
   */
  readonly isFirstProcess?: boolean;
}

/** The exit status of a command that was stopped by each signal, as a shell would report it. */
const STATUSES: Readonly<Record<TerminationSignal, number>> = {
  SIGINT: exitStatus.interrupted,
  SIGTERM: exitStatus.terminated,
  SIGHUP: exitStatus.hungUp,
};

/**
 * A second signal ends the process no sooner than this after the first. Users press Ctrl-C twice,
 * and a command needs that time to report the requests whose outcome it does not know.
 */
export const REPORT_MS = 750;

/**
 * Installs the signal handlers for an {@link Interruption} mode, and returns the abort signal that
 * the command watches. The abort reason is the exit status. A second Ctrl-C ends the process, even
 * if the command cannot finish. If the command is not a server, so does a second SIGTERM or SIGHUP.
 */
export function watchSignals(
  interruption: Interruption,
  source: SignalSource,
  clock: Clock,
): AbortSignal {
  const controller = new AbortController();
  const reported = delayedSignal(clock, controller.signal, REPORT_MS);
  const listen = (signal: TerminationSignal, exits: () => boolean) =>
    source.listen(signal, () => {
      const exit = () => source.exit(STATUSES[signal]);
      if (!exits()) controller.abort(STATUSES[signal]);
      else if (controller.signal.aborted && !reported.aborted) {
        reported.addEventListener("abort", exit);
      } else exit();
    });
  if (!source.hasTerminal) source.listen("SIGHUP", () => {});
  if (interruption === "custom") return controller.signal;
  if (interruption === "immediate") {
    listen("SIGINT", () => true);
    if (source.isFirstProcess) listen("SIGTERM", () => true);
    return controller.signal;
  }
  const isSecondSignal = () => controller.signal.aborted;
  listen("SIGINT", isSecondSignal);
  listen("SIGTERM", interruption === "server" ? () => false : isSecondSignal);
  // Servers are excluded because they use SIGHUP to reload their certificates.
  if (source.hasTerminal && interruption === "graceful") listen("SIGHUP", isSecondSignal);
  return controller.signal;
}
