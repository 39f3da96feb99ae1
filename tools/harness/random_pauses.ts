/**
 * This module suspends the processes of a test for random short times, as a busy machine does. It
 * finds the orders of events that otherwise fail a test once in hundreds of runs. It is active only
 * on Linux, and only if `TRILOG_TEST_PAUSE_MS` gives the longest pause.
 */

import { sleep } from "./waiting.ts";

const LONGEST_MS = Number(Deno.env.get("TRILOG_TEST_PAUSE_MS") ?? 0);

interface Pausable {
  readonly pid: number;
  readonly exited: boolean;
  /** Whether the test itself has suspended the process, which must then stay suspended. */
  readonly stopped: boolean;
}

/** Suspends the process or one of its descendants again and again, until the process exits. */
export async function pauseAtRandom(process: Pausable): Promise<void> {
  if (!(LONGEST_MS > 0) || Deno.build.os !== "linux") return;
  while (!process.exited) {
    await sleep(Math.random() * LONGEST_MS);
    try {
      const tree = withDescendants(process.pid);
      const pid = tree[Math.floor(Math.random() * tree.length)];
      if (process.exited || process.stopped || isSuspended(pid)) continue;
      Deno.kill(pid, "SIGSTOP");
      await sleep(Math.random() ** 2 * LONGEST_MS);
      if (pid !== process.pid || !process.stopped) Deno.kill(pid, "SIGCONT");
    } catch {
      // One of the processes has exited.
    }
  }
}

function withDescendants(pid: number): number[] {
  const children = Deno.readTextFileSync(`/proc/${pid}/task/${pid}/children`).match(/\d+/g) ?? [];
  return [pid, ...children.map(Number).flatMap(withDescendants)];
}

function isSuspended(pid: number): boolean {
  return /^State:\s+T/m.test(Deno.readTextFileSync(`/proc/${pid}/status`));
}
