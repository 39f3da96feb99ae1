/**
 * This module implements `Terminal` with the standard streams of this process. It is one of the few
 * modules that may use the `Deno` API.
 */

import { stdoutIsPipe } from "../base/platform/deno_streams.ts";
import { sleep } from "../base/time/clock.ts";
import { systemClock } from "../base/time/system_clock.ts";
import { TrilogError } from "../base/errors.ts";
import { FULL_PIPE_RETRY_MS, notePrompt, writeStderr } from "./deno_stderr.ts";
import { BufferedOutput } from "./output.ts";
import { OutputClosed, type Terminal } from "./terminal.ts";

export function denoTerminal(): Terminal {
  const output = new BufferedOutput(writeStdout, systemClock.nextTurn);
  let stdin: ReadableStream<Uint8Array> | null = null;
  return {
    get stdin() {
      return stdin ??= readStdin();
    },
    stdinIsTerminal: Deno.stdin.isTerminal(),
    stdoutIsTerminal: Deno.stdout.isTerminal(),
    stderrIsTerminal: Deno.stderr.isTerminal(),
    get stdoutIsPipe() {
      return stdoutIsPipe();
    },
    write: (bytes) => output.write(bytes),
    print: (line) => output.print(line),
    flush: () => output.flush(),
    writeError: writeStderr,
    // A terminal without a known size reports 0.
    columns: () => consoleSize()?.columns || 80,
    rows: () => consoleSize()?.rows ?? Infinity,
    setRaw(raw) {
      notePrompt();
      try {
        Deno.stdin.setRaw(raw);
      } catch (thrown) {
        // A terminal that has been closed has no settings left to restore.
        if (raw) throw thrown;
      }
    },
    environment: (name) => Deno.env.get(name),
  };
}

/**
 * Returns standard input as a stream. Read errors, such as when stdin is a directory, are converted
 * to a `TrilogError`.
 */
function readStdin(): ReadableStream<Uint8Array> {
  const reader = Deno.stdin.readable.getReader();
  return new ReadableStream({
    async pull(controller) {
      try {
        const { done, value } = await reader.read();
        if (done) controller.close();
        else controller.enqueue(value);
      } catch (thrown) {
        throw streamError("read standard input", thrown);
      }
    },
    cancel: (reason) => reader.cancel(reason),
  }, { highWaterMark: 0 });
}

/**
 * Writes to stdout, and retries while the write would block. Another program that shares the pipe
 * or terminal may have switched stdout to non-blocking mode, in which a write fails instead of
 * waiting.
 */
async function writeStdout(bytes: Uint8Array): Promise<number> {
  for (;;) {
    try {
      return await Deno.stdout.write(bytes);
    } catch (thrown) {
      if (thrown instanceof Deno.errors.BrokenPipe) throw new OutputClosed();
      if (!(thrown instanceof Deno.errors.WouldBlock)) {
        throw streamError("write to standard output", thrown);
      }
    }
    await sleep(systemClock, FULL_PIPE_RETRY_MS);
  }
}

function streamError(operation: string, thrown: unknown): TrilogError {
  const reason = thrown instanceof Error ? thrown.message : String(thrown);
  return new TrilogError("disk_failed", `Cannot ${operation}: ${reason}`, { cause: thrown });
}

function consoleSize(): { readonly columns: number; readonly rows: number } | null {
  try {
    return Deno.consoleSize();
  } catch {
    return null;
  }
}
