/** This module prints the few lines with which a worker informs the operator of its program. */

import { printToStderr } from "../base/logging/system_stderr.ts";
import { printable } from "../base/text/visible.ts";

export function printWarning(line: string): void {
  printToStderr(`trilog: ${printable(line)}`);
}

/** Prints a line of a job whose group does not store lines. Stack traces may contain tabs. */
export function printJobLine(line: string): void {
  printToStderr(printable(line, "\t"));
}

export interface WarningAccess {
  /** Receives the warnings that would otherwise be printed. */
  readonly warn?: ((line: string) => void) | undefined;
}
