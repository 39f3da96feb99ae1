/**
 * This module lists the Python tests of the release that fail with this build. A test may be listed
 * only if it depends on something that is not public, or on the absence of an addition.
 */

import type { Age } from "./release.ts";

export interface PythonDifference {
  readonly file: string;
  /** The library with which the tests fail. The default is the new one. */
  readonly library?: Age;
  /** The functions with their parameters, as pytest names them. Each must fail. */
  readonly tests: readonly string[] | "all";
  /** The message with which each fails. */
  readonly symptom: RegExp;
  readonly reason: string;
}

export const PYTHON_DIFFERENCES: readonly PythonDifference[] = [];
