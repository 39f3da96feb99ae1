/**
 * This module defines a suite, which is the set of tests that the authors of a Kafka client
 * publish. Suites are downloaded into dist and run unmodified.
 */

import { join } from "@std/path";
import type { Harness } from "../../../../tools/harness/harness.ts";

export const SUITES_DIRECTORY = join(import.meta.dirname!, "../../../../dist/kafka-suites");

/** The outcome and the output of one test. */
export interface Verdict {
  readonly test: string;
  readonly outcome: "passed" | "failed" | "skipped";
  readonly printed: string;
}

export type Run = () => Promise<readonly Verdict[]>;

export interface Suite {
  readonly version: string;
  /** The programs that are needed to build the suite. */
  readonly needs: Readonly<Record<string, readonly string[]>>;
  /** Downloads and builds the suite if necessary. Rejects if that fails. */
  build(): Promise<void>;
  /** The number of runs that execute concurrently. */
  readonly concurrency: number;
  /**
   * Starts the servers and returns the runs for the tests whose names match. Each run is a separate
   * process, so a test that hangs or panics does not affect the others.
   */
  prepare(harness: Harness, only: RegExp): Promise<Run[]>;
}
