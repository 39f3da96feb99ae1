/**
 * This module handles the signals and the exit of this process. It is one of the few modules that
 * may use the `Deno` API.
 */

import { sleep } from "../base/time/clock.ts";
import { systemClock } from "../base/time/system_clock.ts";
import { flushStderr } from "./deno_stderr.ts";
import type { SignalSource, TerminationSignal } from "./interruption.ts";
import { exitStatus } from "./program.ts";

/** How long to wait for a signal that the process sent to itself. Delivery takes far less time. */
const SELF_SIGNAL_WAIT_MS = 100;

const SIGNAL_BY_EXIT_STATUS = new Map<number, TerminationSignal>([
  [exitStatus.terminated, "SIGTERM"],
  [exitStatus.hungUp, "SIGHUP"],
]);

/**
 * The streams that are checked to determine whether the process has a terminal. Stdin is checked
 * only on Linux, because on other systems `nohup` leaves stdin attached to the terminal.
 */
const STREAMS = [Deno.stdout, Deno.stderr, ...(Deno.build.os === "linux" ? [Deno.stdin] : [])];

export class DenoSignals implements SignalSource {
  readonly hasTerminal = STREAMS.some((stream) => stream.isTerminal());
  readonly isFirstProcess = Deno.pid === 1;
  private readonly listeners: [TerminationSignal, () => void][] = [];

  listen(signal: TerminationSignal, run: () => void): void {
    this.listeners.push([signal, run]);
    Deno.addSignalListener(signal, run);
  }

  exit(status: number): never {
    Deno.exit(status);
  }

  /**
   * Ends the process. If SIGTERM or SIGHUP stopped the command, the process raises that signal
   * again, because service managers treat death by the signal as a clean stop. Process 1 of a
   * container cannot be killed this way, so it exits with the equivalent status.
   */
  async end(status: number): Promise<never> {
    await flushStderr();
    const signal = this.isFirstProcess ? undefined : SIGNAL_BY_EXIT_STATUS.get(status);
    if (signal !== undefined) {
      for (const [name, run] of this.listeners) Deno.removeSignalListener(name, run);
      Deno.kill(Deno.pid, signal);
      await sleep(systemClock, SELF_SIGNAL_WAIT_MS);
    }
    return this.exit(status);
  }
}
