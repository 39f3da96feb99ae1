/**
 * This module declares how `trilog work` starts commands. `deno_launcher.ts` starts real processes,
 * and tests substitute simulated ones.
 */

export interface CommandLauncher {
  /** Starts a command. Throws `invalid_argument` if that is impossible. */
  start(request: LaunchRequest): LaunchedCommand;
  /** Resolves when the last output of the commands that have exited has been passed on. */
  flush?(): Promise<void>;
}

export interface LaunchRequest {
  /** The program and its arguments. */
  readonly command: readonly string[];
  /** The variables to add to the user's environment. */
  readonly variables: Readonly<Record<string, string>>;
  /** The command's standard input, which it need not read. */
  readonly input: Uint8Array;
  /** Standard output is also captured, until it exceeds this size. Without it, none is captured. */
  readonly captureBytes?: number | undefined;
  /** Is called with the start of each line of standard error. */
  readonly onErrorLine?: (line: string) => void;
  /** Whether a command that succeeds has exited only when its last lines have been read. */
  readonly awaitsErrorLines?: boolean;
}

export interface CommandExit {
  /** The exit status. As in shells, it is 128 or more if a signal killed the command. */
  readonly status: number;
  /** The name of the signal that killed the command, or null if it exited by itself. */
  readonly signal: string | null;
  /** The captured standard output. */
  readonly output?: Uint8Array | undefined;
}

export interface LaunchedCommand {
  /** Resolves when the command has exited, even if other processes still hold its pipes. */
  readonly exited: Promise<CommandExit>;
  /** Returns the end of what the command has written to standard error so far. */
  errorOutput(): string;
  /** Kills the command and the other processes of its session. */
  kill(): void;
}
