/** This module runs a server command until it receives a signal to stop. */

import { unlessAborted } from "../../base/async/abort.ts";
import { setCrc32cFold } from "../../base/encoding/crc32c.ts";
import { webAssemblyFold } from "../../base/encoding/crc32c_fold.ts";
import { TrilogError } from "../../base/errors.ts";
import type { EventLoopDelay } from "../../base/load/event_loop_delay.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { denoHeap, keepHeapSmall } from "../../terminal/deno_heap.ts";
import { exitStatus } from "../../terminal/program.ts";
import { printError, type Terminal } from "../../terminal/terminal.ts";
import { SUSPENSION_ADVICE } from "./deno_ports.ts";

interface RunningServer {
  readonly address: string;
  readonly loopDelay: EventLoopDelay;
  stop(): Promise<void>;
  /**
   * Runs the server's interactive terminal, if it has one. When the terminal session ends, the
   * server stops with the session's exit status. The session watches the signal itself, because its
   * last command needs the running server.
   */
  terminal?(): Promise<number>;
}

/**
 * Runs a server until the signal aborts or the server fails, and returns the exit status. After
 * `start` has bound the port, it prints the line `listening on ADDRESS`, which scripts wait for.
 */
export async function serve(
  terminal: Terminal,
  signal: AbortSignal,
  start: (onFatal: (error: unknown) => void) => RunningServer | Promise<RunningServer>,
): Promise<number> {
  const { promise: failed, reject: onFatal } = Promise.withResolvers<never>();
  setCrc32cFold(webAssemblyFold());
  const heap = denoHeap();
  const server = await Promise.try(start, onFatal).catch(rethrowWithRemedy);
  printError(terminal, `listening on ${server.address}`);
  const ended = server.terminal === undefined
    ? unlessAborted(failed, signal)
    : Promise.race([failed, server.terminal()]);
  const collectionTimer = heap && keepHeapSmall(systemClock, heap, server.loopDelay);
  const status = await ended.finally(() => collectionTimer?.cancel());
  await server.stop();
  return status ?? exitStatus.done;
}

function rethrowWithRemedy(cause: unknown): never {
  if (!(cause instanceof TrilogError)) throw cause;
  if (cause.code !== "address_in_use" && cause.code !== "data_directory_locked") throw cause;
  const advice = `Stop the process that holds it, or choose another one${SUSPENSION_ADVICE}`;
  throw new TrilogError(cause.code, `${cause.message}. ${advice}`, { cause });
}
