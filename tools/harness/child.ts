/**
 * This module starts a process with three pipes. On Windows, each pending read of a pipe of
 * `Deno.Command` occupies one of four threads per core, so a test with a few servers would stop all
 * its own I/O. The pipes of `node:child_process` need no thread, but under Wine they can make Deno
 * panic when the child exits. A command that soon exits therefore uses threads while some are free.
 */

import { spawn } from "node:child_process";
import { Readable, Writable } from "node:stream";

export interface Child {
  readonly pid: number;
  readonly stdin: WritableStream<Uint8Array>;
  readonly stdout: ReadableStream<Uint8Array>;
  readonly stderr: ReadableStream<Uint8Array>;
  readonly status: Promise<{ readonly code: number }>;
  kill(signal: Deno.Signal): void;
}

/** Each of these processes occupies two threads, which leaves half of them for other work. */
const MAX_WITH_THREADS = navigator.hardwareConcurrency;
let runningWithThreads = 0;

export function startChild(
  command: string,
  args: string[],
  env: Record<string, string>,
  isServer: boolean,
): Child {
  const mayUseThreads = !isServer && runningWithThreads < MAX_WITH_THREADS;
  // Node's module refuses batch files.
  if (Deno.build.os !== "windows" || command.endsWith(".cmd") || mayUseThreads) {
    const pipes = { stdin: "piped", stdout: "piped", stderr: "piped" } as const;
    const child = new Deno.Command(command, { args, env, ...pipes }).spawn();
    runningWithThreads += 1;
    void child.status.then(() => runningWithThreads -= 1);
    return child;
  }
  const child = spawn(command, args, { env: { ...Deno.env.toObject(), ...env } });
  const status = new Promise<{ code: number }>((resolve) => {
    child.on("exit", (code) => resolve({ code: code ?? 1 }));
    child.on("error", () => resolve({ code: 1 }));
  });
  if (child.pid === undefined) throw new Error(`Cannot start ${command}: Windows has refused it`);
  return {
    pid: child.pid,
    stdin: Writable.toWeb(child.stdin),
    stdout: Readable.toWeb(child.stdout) as ReadableStream<Uint8Array>,
    stderr: Readable.toWeb(child.stderr) as ReadableStream<Uint8Array>,
    status,
    kill: (signal) => void child.kill(signal as NodeJS.Signals),
  };
}
