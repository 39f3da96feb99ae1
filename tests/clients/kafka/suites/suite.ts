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
