/**
 * This module passes on the output of the commands of `trilog work`. The writes are asynchronous, so
 * that a slow reader delays a command but not the renewal of its lease.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { concatBytes, displayText, EMPTY_BYTES } from "../../base/encoding/bytes.ts";
import { type Clock, sleep } from "../../base/time/clock.ts";
import { resolvesWithin } from "../../base/async/retry.ts";

type Destination = Pick<typeof Deno.stdout, "write">;

const FULL_PIPE_RETRY_MS = 5;
/** A pipe does not close if the command has left a process in the background. */
const QUIET_MS = 100;
/** A process in the background may also keep writing, so the wait for silence needs a limit too. */
const MAX_QUIET_CHECKS = 20;
const MAX_LINE_BYTES = 4_096;
export const NEWLINE = 0x0a;

async function writeAll(clock: Clock, destination: Destination, chunk: Uint8Array): Promise<void> {
  for (let offset = 0; offset < chunk.length;) {
    try {
      offset += await destination.write(chunk.subarray(offset));
    } catch (thrown) {
      // If the destination is closed or its disk is full, the output is lost but the job runs.
      if (!(thrown instanceof Deno.errors.WouldBlock)) return;
      await sleep(clock, FULL_PIPE_RETRY_MS);
    }
  }
}

export async function copyStream(
  clock: Clock,
  stream: ReadableStream<Uint8Array>,
  destination: Destination,
  onChunk: (chunk: Uint8Array) => void,
): Promise<void> {
  for await (const chunk of stream) {
    onChunk(chunk);
    await writeAll(clock, destination, chunk);
  }
}

/** Returns a function that takes chunks, and calls `onLine` with the start of each complete line. */
export function lineSplitter(onLine: (line: string) => void): (chunk: Uint8Array) => void {
  let start = EMPTY_BYTES;
  const extend = (bytes: Uint8Array) =>
    concatBytes([start, bytes.subarray(0, MAX_LINE_BYTES - start.length)]);
  return (chunk) => {
    let from = 0;
    for (let end; (end = chunk.indexOf(NEWLINE, from)) >= 0; from = end + 1) {
      onLine(displayText(extend(chunk.subarray(from, end))));
      start = EMPTY_BYTES;
    }
    start = extend(chunk.subarray(from));
  };
}

/** Copies a command's standard output to that of this process, and keeps its start. */
export class CapturedOutput {
  private readonly chunks: Uint8Array[] = [];
  private bytes = 0;
  private written: Promise<void> = Promise.resolve();
  private readonly closed: Promise<void>;

  constructor(
    private readonly clock: Clock,
    stream: ReadableStream<Uint8Array>,
    private readonly maxBytes: number,
  ) {
    this.closed = this.copy(stream).catch(ignoreBecause("a broken pipe ends the output"));
  }

  /** Returns the output once it has been passed on. It exceeds `maxBytes` if the command's did. */
  async afterExit(): Promise<Uint8Array> {
    // The first quiet check may only show that this process was not running.
    for (let [checks, quiet] = [0, 0]; quiet < 2 && checks < MAX_QUIET_CHECKS; checks += 1) {
      const before = this.bytes;
      if (this.bytes > this.maxBytes) await this.written;
      if (await resolvesWithin(this.clock, QUIET_MS, this.closed)) break;
      quiet = this.bytes === before ? quiet + 1 : 0;
    }
    await this.written;
    return concatBytes(this.chunks);
  }

  private async copy(stream: ReadableStream<Uint8Array>): Promise<void> {
    for await (const chunk of stream) {
      if (this.bytes <= this.maxBytes) this.chunks.push(chunk.slice());
      this.bytes += chunk.length;
      this.written = this.written.then(() => writeAll(this.clock, Deno.stdout, chunk));
      // Up to the limit, a slow reader must not delay the capture, or it would seem complete too soon.
      if (this.bytes > this.maxBytes) await this.written;
    }
  }
}
