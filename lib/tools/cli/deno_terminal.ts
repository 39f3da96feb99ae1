/** The terminal of this process: one of the few files that may touch `Deno`. */

import { fstatSync } from "node:fs";
import { sleep } from "../../base/clock.ts";
import { systemClock } from "../../base/system_clock.ts";
import { utf8 } from "../../base/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { BufferedOutput } from "./output.ts";
import { OutputClosed, type Terminal } from "./terminal.ts";

const STDOUT = 1;
/** Pause before another attempt at a pipe that is full, in milliseconds. */
const FULL_PIPE_MS = 5;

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
      return fstatSync(STDOUT).isFIFO();
    },
    write: (bytes) => output.write(bytes),
    print: (line) => output.print(line),
    flush: () => output.flush(),
    writeError,
    // A terminal without a known size reports 0.
    columns: () => consoleSize()?.columns || 80,
    rows: () => consoleSize()?.rows ?? Infinity,
    setRaw: (raw) => Deno.stdin.setRaw(raw),
    environment: (name) => Deno.env.get(name),
  };
}

/** Standard input; its errors say what could not be read, such as a directory. */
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
 * A pipe or terminal that a program shares with this one may have been made non-blocking by it: then
 * a write fails where it would otherwise wait for the reader.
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
    await sleep(systemClock, FULL_PIPE_MS);
  }
}

function streamError(act: string, thrown: unknown): TrilogError {
  const state = thrown instanceof Error ? thrown.message : String(thrown);
  return new TrilogError("disk_failed", `Cannot ${act}: ${state}`, { cause: thrown });
}

/**
 * What cannot be written is left out: a server outlives the terminal that it was started from, and a
 * full disk with its log.
 */
function writeError(text: string): void {
  const bytes = utf8(text);
  for (let at = 0; at < bytes.length;) {
    try {
      at += Deno.stderr.writeSync(bytes.subarray(at));
    } catch (thrown) {
      if (!(thrown instanceof Deno.errors.WouldBlock)) return;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, FULL_PIPE_MS);
    }
  }
}

function consoleSize(): { readonly columns: number; readonly rows: number } | null {
  try {
    return Deno.consoleSize();
  } catch {
    return null;
  }
}
