/**
 * This module runs the commands of `trilog work` as child processes. Ctrl-C does not reach a
 * command, and its descendants are killed with it.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { concatBytes, displayText, EMPTY_BYTES } from "../../base/encoding/bytes.ts";
import {
  type ProcessTree,
  type ProcessTrees,
  processTrees,
} from "../../base/platform/deno_process_trees.ts";
import type { Clock } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { resolvesWithin } from "../../base/async/retry.ts";
import { keepOnlyPermissions } from "../../terminal/deno_permissions.ts";
import { CapturedOutput, copyStream, lineSplitter, NEWLINE } from "./deno_output.ts";
import { OrphanReaper } from "./deno_orphan_reaper.ts";
import { startFailureReason } from "./deno_start_failure.ts";
import { restoreUserEnvironment } from "./deno_user_environment.ts";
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
  /** The running commands by process id. */
  private readonly running = new Map<number, ProcessTree>();
  /**
   * The tasks that copy the commands' standard error. Each pipe that is still open has one task.
   */
  private readonly copies = new Set<Promise<void>>();
  private readonly reaper: OrphanReaper | null;
  private readonly trees: ProcessTrees;
  private readonly killAll = () => {
    for (const tree of this.running.values()) tree.kill();
    this.trees.finishKills();
  };

  /** `warn` is called if this process is process 1 and cannot reap orphaned processes. */
  constructor(private readonly clock: Clock, warn: (text: string) => void) {
    restoreUserEnvironment();
    this.reaper = Deno.pid === 1 ? OrphanReaper.start(this.running, warn) : null;
    keepOnlyPermissions(["run"]);
    this.trees = processTrees(clock);
    addEventListener("unload", this.killAll);
  }

  start(request: LaunchRequest): LaunchedCommand {
    const { command, variables, input, captureBytes, onErrorLine, awaitsErrorLines } = request;
    const tree = this.spawn(command, variables, captureBytes === undefined ? "inherit" : "piped");
    const { child } = tree;
    const captured = captureBytes === undefined
      ? null
      : new CapturedOutput(this.clock, child.stdout, captureBytes);
    const splitLines = onErrorLine && lineSplitter(onErrorLine);
    const { pid } = child;
    this.running.set(pid, tree);
    // The write to standard input is not awaited. It may never finish, because a background process
    // of the command may keep the pipe open without reading from it.
    sendInput(tree, input).catch(ignoreBecause("a command need not read its input"));
    let errorOutput = EMPTY_BYTES;
    const copy = copyStream(this.clock, child.stderr, Deno.stderr, (chunk) => {
      splitLines?.(chunk);
      errorOutput = concatBytes([errorOutput, chunk]).slice(-ERROR_OUTPUT_BYTES);
    }).then(() => {
      const isLineOpen = errorOutput.length > 0 && errorOutput.at(-1) !== NEWLINE;
      if (isLineOpen) splitLines?.(Uint8Array.of(NEWLINE));
    }).catch(ignoreBecause("the exit status decides the outcome")).finally(() =>
      this.copies.delete(copy)
    );
    this.copies.add(copy);
    const exited = child.status.then(async ({ code, signal }): Promise<CommandExit> => {
      this.running.delete(pid);
      tree.release();
      this.reaper?.reap();
      if (code !== 0 || awaitsErrorLines) await resolvesWithin(this.clock, DRAIN_MS, copy);
      const output = await captured?.afterExit();
      return { status: signal === null ? code : Math.max(code, MIN_SIGNAL_STATUS), signal, output };
    });
    return {
      exited,
      errorOutput: () => displayText(errorOutput),
      kill: () => void (this.running.has(pid) && tree.kill()),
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
    await this.trees.close();
  }

  private spawn(
    command: readonly string[],
    env: Readonly<Record<string, string>>,
    stdout: "inherit" | "piped",
  ): ProcessTree {
    try {
      return this.trees.start(command, { env, stdin: "piped", stdout, stderr: "piped" });
    } catch (thrown) {
      const reason = startFailureReason(command[0], thrown);
      throw new TrilogError("invalid_argument", `Cannot start ${command[0]}: ${reason}`);
    }
  }
}

/** A command receives its job only once it is certain to be killed if this process dies. */
async function sendInput({ child, guarded }: ProcessTree, input: Uint8Array): Promise<void> {
  const writer = child.stdin.getWriter();
  await guarded;
  await writer.write(input);
  await writer.close();
}
