/** Files that do not hold what was written to them. */

import { TrilogError } from "../../base/errors.ts";
import { FailedSyncError, isDiskFull, type ReadableFile } from "./disk.ts";

/**
 * Reads; a disk that cannot give the bytes back is as bad as one that gives wrong ones. For want of a
 * descriptor, or after a failed sync, nothing was read: those errors pass as they are.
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

/** Rot, or bytes that were never ours: always names file and offset. */
export class CorruptFileError extends TrilogError {
  constructor(readonly file: string, readonly offset: number, state: string, cause?: unknown) {
    super("corrupt", `Cannot trust ${file} at offset ${offset}: ${state}`, { cause });
  }
}

export function corrupt(
  ...fault: ConstructorParameters<typeof CorruptFileError>
): CorruptFileError {
  return new CorruptFileError(...fault);
}

/** What `read` returns; null where a file does not hold what was written. */
export function unlessCorrupt<T>(read: () => T): T | null {
  try {
    return read();
  } catch (thrown) {
    if (!(thrown instanceof CorruptFileError)) throw thrown;
    return null;
  }
}

export function isCorrupt(thrown: unknown): thrown is TrilogError {
  return thrown instanceof TrilogError && thrown.code === "corrupt";
}

/** Something that is not what was written. */
export interface Fault {
  /** Path relative to the data directory. */
  readonly file: string;
  /** Byte where it begins; null where the fault has no place inside the file. */
  readonly offset: number | null;
  readonly problem: string;
  /** Nothing that counts is lost: the next start creates the file again. */
  readonly harmless: boolean;
}

/** The error of a file as a fault; `file` is named where the error names none. Others are thrown. */
export function faultOf(thrown: unknown, file: string, harmless = false): Fault {
  if (!(thrown instanceof TrilogError)) throw thrown;
  const place = thrown instanceof CorruptFileError ? thrown : { file, offset: null };
  return { file: place.file, offset: place.offset, problem: thrown.message, harmless };
}

export function isSameFault(left: Fault, right: Fault): boolean {
  return left.file === right.file && left.offset === right.offset && left.problem === right.problem;
}

/** Runs `look`; an error of a file becomes a fault, which is listed once, and null. */
export function noting<T>(
  faults: Fault[],
  file: string,
  look: () => T,
  harmless = false,
): T | null {
  try {
    return look();
  } catch (thrown) {
    const fault = faultOf(thrown, file, harmless);
    if (!faults.some((known) => isSameFault(known, fault))) faults.push(fault);
    return null;
  }
}
