/** This module defines the errors and fault reports for corrupt files. */

import { TrilogError } from "../../../base/errors.ts";
import { FailedSyncError, isDiskFull, type ReadableFile } from "../disks/disk.ts";

/**
 * Reads from a file and reports a read error as corruption, because unreadable bytes are as bad as
 * wrong ones. Errors from a lack of file descriptors or from a failed sync are passed through,
 * because nothing was read.
 */
export function readOrCorrupt(
  file: Pick<ReadableFile, "readAt">,
  name: string,
  position: number,
  into: Uint8Array,
): number {
  try {
    return file.readAt(position, into);
  } catch (thrown) {
    if (isDiskFull(thrown) || thrown instanceof FailedSyncError) throw thrown;
    throw corrupt(name, position, "the disk cannot read it", thrown);
  }
}

/**
 * A file is corrupt or was not written by trilog. The error always names the file and the offset.
 */
export class CorruptFileError extends TrilogError {
  constructor(
    readonly file: string,
    readonly offset: number,
    readonly reason: string,
    cause?: unknown,
  ) {
    super("corrupt", `Cannot trust ${file} at offset ${offset}: ${reason}`, { cause });
  }
}

export function corrupt(
  ...fault: ConstructorParameters<typeof CorruptFileError>
): CorruptFileError {
  return new CorruptFileError(...fault);
}

/** Returns the result of `read`, or null if it finds a corrupt file. */
export function unlessCorrupt<T>(read: () => T): T | null {
  try {
    return read();
  } catch (thrown) {
    if (!(thrown instanceof CorruptFileError)) throw thrown;
    return null;
  }
}

/**
 * Adds `directory` to the path in a file error, and returns other errors unchanged. A server's
 * manager and broker have files of the same names, and each knows only paths within its directory.
 */
export function errorInDirectory(directory: string, thrown: unknown): unknown {
  if (!(thrown instanceof CorruptFileError)) return thrown;
  return corrupt(`${directory}/${thrown.file}`, thrown.offset, thrown.reason, thrown.cause);
}

/** Returns the result of `action`, and applies {@link errorInDirectory} to its error. */
export function inDirectory<T>(directory: string, action: () => T): T {
  try {
    return action();
  } catch (thrown) {
    throw errorInDirectory(directory, thrown);
  }
}

export function isCorrupt(thrown: unknown): thrown is TrilogError {
  return thrown instanceof TrilogError && thrown.code === "corrupt";
}

/** A problem that was found in a file. */
export interface Fault {
  /** The path relative to the data directory. */
  readonly file: string;
  /** The byte offset at which the problem starts, or null if it has no specific location. */
  readonly offset: number | null;
  readonly problem: string;
  /** Whether no data is lost, because the next start recreates the file. */
  readonly harmless: boolean;
}

/**
 * Converts a file error to a fault. `file` is used if the error names no file. Rethrows anything
 * but a `TrilogError`.
 */
export function toFault(thrown: unknown, file: string, harmless = false): Fault {
  if (!(thrown instanceof TrilogError)) throw thrown;
  const place = thrown instanceof CorruptFileError ? thrown : { file, offset: null };
  return { file: place.file, offset: place.offset, problem: thrown.message, harmless };
}

export function isSameFault(left: Fault, right: Fault): boolean {
  return left.file === right.file && left.offset === right.offset && left.problem === right.problem;
}

/**
 * Returns the result of `check`. If it throws a file error, adds that to `faults` unless it is
 * already listed, and returns null.
 */
export function collectFault<T>(
  faults: Fault[],
  file: string,
  check: () => T,
  harmless = false,
): T | null {
  try {
    return check();
  } catch (thrown) {
    const fault = toFault(thrown, file, harmless);
    if (!faults.some((existing) => isSameFault(existing, fault))) faults.push(fault);
    return null;
  }
}
