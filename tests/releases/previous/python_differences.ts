/**
 * This module lists the Python tests of the release that fail with the current library. All pass
 * with the release's own. A test may be listed only if it depends on something that is not public,
 * or on the absence of an addition.
 */

export interface PythonDifference {
  readonly file: string;
  /** The functions with their parameters, as pytest names them. Each must fail. */
  readonly tests: readonly string[];
  /** The message with which each fails. */
  readonly symptom: RegExp;
  readonly reason: string;
}

export const PYTHON_DIFFERENCES: readonly PythonDifference[] = [];
