/** A client's own tests, as its makers publish them. They are fetched into dist, and not changed. */

import { join } from "@std/path";
import type { Harness } from "../../../e2e/harness.ts";

export const PLACE = join(import.meta.dirname!, "../../../../dist/kafka-suites");

/** What a test found, and what it printed. */
export interface Verdict {
  readonly test: string;
  readonly outcome: "passed" | "failed" | "skipped";
  readonly printed: string;
}

export type Run = () => Promise<readonly Verdict[]>;

export interface Suite {
  readonly version: string;
  /** Programs without which it cannot be built. */
  readonly needs: Readonly<Record<string, readonly string[]>>;
  /** Fetches and builds it, once; rejects where that fails. */
  build(): Promise<void>;
  /** How many of its runs go on at a time. */
  readonly atOnce: number;
  /**
   * Starts servers, and gives runs for the tests whose names match. Each is a process: a test that
   * hangs or panics takes no other with it.
   */
  prepare(harness: Harness, only: RegExp): Promise<Run[]>;
}

export interface Execution {
  readonly cwd: string;
  readonly env?: Readonly<Record<string, string>>;
  readonly longestMs?: number;
}

/** Runs a program to its end, or until its time is over. */
export async function execute(
  [command, ...args]: readonly string[],
  { cwd, env = {}, longestMs = 1_200_000 }: Execution,
): Promise<{ readonly success: boolean; readonly printed: string }> {
  const signal = AbortSignal.timeout(longestMs);
  const options = { args, cwd, env, signal, stdin: "null" } as const;
  const { success, stdout, stderr } = await new Deno.Command(command, options).output();
  const decoder = new TextDecoder();
  return { success, printed: decoder.decode(stdout) + decoder.decode(stderr) };
}

/** What a program prints that has to succeed. */
export async function required(words: readonly string[], cwd: string): Promise<string> {
  const { success, printed } = await execute(words, { cwd });
  if (success) return printed;
  throw new Error(`Cannot run ${words.join(" ")}: ${printed.slice(-2_000)}`);
}
