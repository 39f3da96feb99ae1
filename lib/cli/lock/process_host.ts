/**
 * This module declares what `trilog lock` needs from the operating system. `deno_process_host.ts`
 * implements it with the runtime's processes and signals.
 */

/** The signals that ask a process to end, each with the exit status of a process that it ended. */
export const TERMINATION_STATUSES = { SIGHUP: 129, SIGINT: 130, SIGQUIT: 131, SIGTERM: 143 };
export type TerminationSignal = keyof typeof TERMINATION_STATUSES;

/** The signals that are passed on to the command. */
export type ForwardedSignal = TerminationSignal | "SIGUSR1" | "SIGUSR2" | "SIGWINCH";

export function isTermination(signal: ForwardedSignal): signal is TerminationSignal {
  return Object.hasOwn(TERMINATION_STATUSES, signal);
}

export interface ProcessHost {
  /** Calls `listener` for each signal that this process receives. */
  onSignal(listener: (signal: ForwardedSignal) => void): void;
  /**
   * Starts a command with this process's standard streams. `variables` are added to the user's
   * environment.
   */
  start(
    command: readonly string[],
    variables: Readonly<Record<string, string>>,
  ): ProcessGroup | StartFailure;
}

export interface StartFailure {
  readonly reason: string;
  /** Whether the program does not exist, as opposed to not being executable. */
  readonly isMissing: boolean;
}

/** A command and the processes that it has started. */
export interface ProcessGroup {
  /** The command's exit status. As in shells, it is 128 plus the number of a fatal signal. */
  readonly exited: Promise<number>;
  /** Whether the command or any of its children still exists. */
  readonly hasProcesses: boolean;
  /** Sends a signal to the command and its children. */
  signal(signal: ForwardedSignal | "SIGKILL"): void;
  /** Forgets the group's id, which the system may reuse. Call it after the command has ended. */
  disown(): void;
}
