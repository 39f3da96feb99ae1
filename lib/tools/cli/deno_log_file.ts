/** A log file that does not grow without end: full ones are kept under `.1`, `.2`, ... */

import { unlessMissing } from "./deno_text_file.ts";

export interface LogFileOptions {
  /** Bytes at which a file is full; it ends at the first line break after that. */
  readonly maxBytes: number;
  /** Full files that are kept; the oldest is deleted first. */
  readonly kept: number;
}

const DEFAULTS: LogFileOptions = { maxBytes: 16 * 1024 * 1024, kept: 2 };
const NEWLINE = 10;

export class LogFile {
  /** Null while it cannot be opened. */
  private file: Deno.FsFile | null = null;
  private bytes = 0;

  /**
   * Opens `path` for appending, and makes it where there is none. Where that fails, such as on a
   * full disk, {@link append} tries it again.
   */
  constructor(private readonly path: string, private readonly options: LogFileOptions = DEFAULTS) {
    try {
      this.opened();
    } catch {
      // The process whose log this is goes on without it.
    }
  }

  append(chunk: Uint8Array): void {
    const file = this.opened();
    const end = this.bytes + chunk.length <= this.options.maxBytes ? -1 : chunk.indexOf(NEWLINE);
    if (end === -1) return this.write(file, chunk);
    this.write(file, chunk.subarray(0, end + 1));
    const next = this.rotate(file);
    if (end + 1 < chunk.length) this.write(next, chunk.subarray(end + 1));
  }

  close(): void {
    this.file?.close();
  }

  private opened(): Deno.FsFile {
    if (this.file !== null) return this.file;
    const file = Deno.openSync(this.path, { create: true, append: true, mode: 0o600 });
    this.bytes = file.statSync().size;
    return this.file = file;
  }

  private write(file: Deno.FsFile, bytes: Uint8Array): void {
    // A write may take less than it is given.
    for (let at = 0; at < bytes.length;) at += file.writeSync(bytes.subarray(at));
    this.bytes += bytes.length;
  }

  private rotate(full: Deno.FsFile): Deno.FsFile {
    const { path, options: { kept } } = this;
    for (let number = kept; number > 1; number -= 1) {
      unlessMissing(() => Deno.renameSync(`${path}.${number - 1}`, `${path}.${number}`));
    }
    // An earlier attempt may have ended here, for want of room for a new file.
    if (kept > 0) unlessMissing(() => Deno.renameSync(path, `${path}.1`));
    const next = Deno.openSync(path, { create: true, write: true, truncate: true, mode: 0o600 });
    full.close();
    this.bytes = 0;
    return this.file = next;
  }
}
