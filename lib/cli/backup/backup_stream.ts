/**
 * This module writes a backup to standard output and reads one from standard input. Both directions
 * pass through a temporary file without a name, so a stream gets the same checks as a file, and a
 * slow reader delays nothing in the cluster.
 */

import { join } from "@std/path";
import { existsSync } from "node:fs";
import { privateFiles } from "../../base/platform/deno_private_files.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { TrilogError } from "../../base/errors.ts";
import { largeFilesDirectory } from "../../base/platform/directories.ts";
import { systemErrorReason } from "../../terminal/system_errors.ts";
import type { Terminal } from "../../terminal/terminal.ts";
import {
  type BackupFile,
  type BackupOutput,
  type FileOperation,
  type OpenBackup,
  PartWriter,
  readerOf,
  writeAll,
} from "./backup_file.ts";

/** The argument that selects standard output or standard input instead of a file. */
export const STREAM_ARGUMENT = "-";
const COPY_BYTES = 1024 * 1024;

/** The system deletes the file when the process ends, also if it is killed. */
class UnnamedFile {
  readonly file: Deno.FsFile;
  private readonly directory: string;

  /** `name` is what messages call the backup. */
  constructor(private readonly name: string, terminal: Terminal) {
    this.directory = largeFilesDirectory((name) => terminal.environment(name), existsSync);
    this.file = this.withAdvice(() => {
      const path = join(this.directory, `trilog-backup-${randomIdentity()}`);
      const file = privateFiles().createFile(path);
      Deno.removeSync(path);
      return file;
    });
  }

  open(): OpenBackup {
    return readerOf(this.file);
  }

  toString(): string {
    return this.name;
  }

  [Symbol.dispose](): void {
    this.file.close();
  }

  readonly withAdvice: FileOperation = (run) => {
    try {
      return run();
    } catch (thrown) {
      const action = `Cannot write a temporary copy of the backup in ${this.directory}`;
      const advice = "Set TMPDIR to a directory with room for the whole backup";
      const message = `${action}: ${systemErrorReason(thrown)}. ${advice}`;
      throw new TrilogError("invalid_argument", message, { cause: thrown });
    }
  };
}

export function refuseTerminal(terminal: Terminal): void {
  if (terminal.stdoutIsTerminal) {
    const advice = "Send it to a program with |, or write ./- for a file of that name";
    throw new TrilogError(
      "usage",
      `Cannot write a backup to a terminal: it is binary. ${advice}`,
    );
  }
}

/** Collects a backup, and writes nothing to standard output before {@link finish}. */
export class StreamWriter extends PartWriter implements BackupOutput {
  private readonly copy: UnnamedFile;

  constructor(private readonly terminal: Terminal) {
    refuseTerminal(terminal);
    const copy = new UnnamedFile("standard output", terminal);
    super(copy.file, copy.withAdvice);
    this.copy = copy;
  }

  completeTemporaryFile(): BackupFile {
    this.writePreamble();
    return this.copy;
  }

  async finish(): Promise<void> {
    const reader = this.copy.open();
    const chunk = new Uint8Array(COPY_BYTES);
    for (let count; (count = reader.readSync(chunk)) !== null;) {
      await this.terminal.write(chunk.subarray(0, count));
    }
    await this.terminal.flush();
  }

  abandon(): void {
    this.file.close();
  }
}

/** Reads standard input to its end, and returns it as a file that can be read repeatedly. */
export async function readStream(terminal: Terminal): Promise<BackupFile & Disposable> {
  if (terminal.stdinIsTerminal) {
    const advice = "Send one to this command with |, or write ./- for a file of that name";
    throw new TrilogError("usage", `Cannot read a backup from a terminal: it is binary. ${advice}`);
  }
  const copy = new UnnamedFile("standard input", terminal);
  try {
    for await (const chunk of terminal.stdin) copy.withAdvice(() => writeAll(copy.file, chunk));
    return copy;
  } catch (thrown) {
    copy[Symbol.dispose]();
    throw thrown;
  }
}
