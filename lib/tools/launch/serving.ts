/** How a server command runs until it gets the signal to stop. */

import { unlessAborted } from "../../base/abort.ts";
import { systemClock } from "../../base/system_clock.ts";
import { denoHeap, keepHeapSmall } from "../cli/deno_heap.ts";
import { exitStatus } from "../cli/program.ts";
import { printError, type Terminal } from "../cli/terminal.ts";

interface Served {
  readonly address: string;
  stop(): Promise<void>;
  /** A terminal of its own: the server stops with it, and has its exit status. */
  terminal?(): Promise<number>;
}

/**
 * Runs a server until the signal aborts, or until it fails. `start` binds its port; the line that scripts
 * wait for is printed then. Resolves with the exit status.
 */
export async function serve(
  terminal: Terminal,
  signal: AbortSignal,
  start: (onFatal: (error: unknown) => void) => Served | Promise<Served>,
): Promise<number> {
  const { promise: failed, reject: onFatal } = Promise.withResolvers<never>();
  const server = await start(onFatal);
  printError(terminal, `listening on ${server.address}`);
  const ended = server.terminal === undefined ? failed : Promise.race([failed, server.terminal()]);
  const heap = denoHeap();
  const collecting = heap && keepHeapSmall(systemClock, heap);
  const status = await unlessAborted(ended, signal).finally(() => collecting?.cancel());
  await server.stop();
  return status ?? exitStatus.done;
}
