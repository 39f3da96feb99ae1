/** PURE. What the operating system refuses, as a user reads it. */

import { type ErrorCode, TrilogError } from "../../base/errors.ts";

/** `No such file or directory (os error 2): open '/a/b'`; the path is left out for streams. */
const REFUSAL = /^(?<state>.+?) \(os error \d+\)(?:: (?<operation>\w+) '(?<path>.*)')?$/s;

/** The runtime keeps programs away from /proc, /dev and their like. */
const OUT_OF_BOUNDS = /^Requires \S+ access to "(?<path>.*)", run again/s;

const VERBS: Readonly<Record<string, string>> = {
  mkdir: "create",
  readdir: "read",
  readfile: "read",
  writefile: "write",
};

const CODES: Readonly<Record<string, ErrorCode>> = {
  EDQUOT: "disk_full",
  EIO: "disk_failed",
  ENOSPC: "disk_full",
};

/** Why a file could not be used, such as `no such file or directory`. */
export function systemState(thrown: unknown): string {
  const text = thrown instanceof Error ? thrown.message : String(thrown);
  if (OUT_OF_BOUNDS.test(text)) return "it belongs to the system";
  const state = REFUSAL.exec(text)?.groups?.state;
  return state === undefined ? text : state.charAt(0).toLowerCase() + state.slice(1);
}

/** What `run` returns; where the system refuses, throws `Cannot <act>: <state>` with this code. */
export function attempt<T>(code: ErrorCode, act: string, run: () => T): T {
  try {
    return run();
  } catch (thrown) {
    if (thrown instanceof TrilogError) throw thrown;
    throw new TrilogError(code, `Cannot ${act}: ${systemState(thrown)}`, { cause: thrown });
  }
}

/**
 * The failure that an error of the operating system means where no command has foreseen it; null
 * for any other error.
 */
export function systemFailure(thrown: unknown): TrilogError | null {
  if (!(thrown instanceof Error) || thrown instanceof TrilogError) return null;
  const found = REFUSAL.exec(thrown.message) ?? OUT_OF_BOUNDS.exec(thrown.message);
  if (found === null) return null;
  const { operation = "use", path = "input or output" } = found.groups!;
  const verb = VERBS[operation] ?? operation;
  const code = "code" in thrown ? CODES[String(thrown.code)] : undefined;
  const message = `Cannot ${verb} ${path.replace("' -> '", " to ")}: ${systemState(thrown)}`;
  return new TrilogError(code ?? "invalid_argument", message, { cause: thrown });
}
