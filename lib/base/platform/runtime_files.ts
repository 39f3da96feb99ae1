/**
 * This module defines the file operations that a disk needs from its runtime. They throw the
 * runtime's own errors, whose `code` is a name such as `ENOSPC` in both Deno and Node.js.
 */

/** Only the owner may read stored data. */
export const PRIVATE_FILE = 0o600;
export const PRIVATE_DIRECTORY = 0o700;

/** Windows releases the locks of a killed process only some time after its end. */
export const LOCK_ATTEMPTS = 20;
export const LOCK_RETRY_MS = 50;

export const NO_SYNC_REASON =
  "its file system cannot sync files, so a power failure could lose what was written";

export type OpenMode = "read" | "write" | "create";

export interface RuntimeFile {
  size(): number;
  inode(): number;
  /** Returns the number of bytes read, which is 0 only at the end of the file. */
  read(position: number, into: Uint8Array): number;
  /** Returns the number of bytes written, which may be fewer than given. */
  write(position: number, bytes: Uint8Array): number;
  truncate(size: number): void;
  /** Without `withMetadata`, a sync covers only the data and the length. */
  sync(withMetadata: boolean): Promise<void>;
  syncNow(withMetadata: boolean): void;
  /** A sync that is in progress still completes. */
  close(): void;
}

export interface RuntimeFiles {
  readonly pid: number;
  /** Whether a lock keeps every other handle from reading the file, even in the same process. */
  readonly enforcesLocks: boolean;
  /** Creates a private directory and its parents, unless they exist. */
  createDirectory(path: string): void;
  list(path: string): string[];
  inodeOf(path: string): number;
  /** Removes a file, or a directory with its contents. */
  remove(path: string): void;
  rename(from: string, to: string): void;
  open(path: string, mode: OpenMode): RuntimeFile;
  openDirectory(path: string): RuntimeFile;
  /** Creates or opens a file and locks it until it is closed. Returns null if it is locked already. */
  openLocked(path: string): RuntimeFile | null;
  /** Whether the process is permitted to ask for the free space. */
  mayMeasureSpace(): boolean;
  /** Returns the unit of the block counts of `statfs`, or null if the runtime cannot tell it. */
  blockBytesOf(directory: string): number | null;
  /** Whether a rename or removal failed because another program has the file open. */
  isInUse(thrown: unknown): boolean;
  /** Whether an open failed because another program does not share the file. */
  isNotShared(thrown: unknown): boolean;
  isDenied(thrown: unknown): boolean;
  /** Whether a sync failed because the file system has none. */
  cannotSync(thrown: unknown): boolean;
  cannotSyncDirectory(thrown: unknown): boolean;
}

export function hasCode(thrown: unknown, codes: readonly unknown[]): boolean {
  return codes.includes((thrown as { code?: unknown } | null)?.code);
}

export function blockThread(durationMs: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, durationMs);
}
