/**
 * A backup on standard output or standard input passes through a temporary file without a name. A
 * stream therefore gets the same checks as a file, and a slow reader delays nothing in the cluster.
 * A stream that is read only once leaves only its outline in that file.
 */

import { join } from "@std/path";
import { existsSync } from "node:fs";
import { privateFiles } from "../../base/platform/deno_private_files.ts";
import { randomIdentity } from "../../base/system_random.ts";
import { concatBytes } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { largeFilesDirectory } from "../../base/platform/directories.ts";
import { systemErrorReason } from "../../terminal/system_errors.ts";
import type { Terminal } from "../../terminal/terminal.ts";
import {
  type BackupFile,
  type BackupOutput,
  encodePart,
  encodePreamble,
  type FileOperation,
  isInOutline,
  type OpenBackup,
  type Part,
  PartDecoder,
  PartWriter,
  readerOf,
  readerOfBytes,
  writeAll,
} from "./backup_file.ts";
import { type BackupSummary, SummaryReader } from "./restore_summary.ts";

/** The argument that selects standard output or standard input instead of a file. */
export const STREAM_ARGUMENT = "-";
const COPY_BYTES = 1024 * 1024;
const INPUT_NAME = "standard input";
export const COPY_ADVICE =
  "Set TMPDIR to a directory with room for the whole backup, or add --direct, which needs no copy";
const OUTLINE_ADVICE =
  "Set TMPDIR to a directory with room for the keys and job states of the backup";

/** The system deletes the file when the process ends, also if it is killed. */
class UnnamedFile {
  readonly file: Deno.FsFile;
  private readonly directory: string;

  /** `name` is what messages call the backup. */
  constructor(private readonly name: string, terminal: Terminal, private readonly advice: string) {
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
      const message = `${action}: ${systemErrorReason(thrown)}. ${this.advice}`;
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
    const copy = new UnnamedFile("standard output", terminal, COPY_ADVICE);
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
    for (let at = 0, count; (count = reader.readAt(at, chunk)) !== null; at += count) {
      await this.terminal.write(chunk.subarray(0, count));
    }
    await this.terminal.flush();
  }

  abandon(): void {
    this.file.close();
  }
}

function refuseTerminalInput(terminal: Terminal): void {
  if (terminal.stdinIsTerminal) {
    const advice = "Send one to this command with |, or write ./- for a file of that name";
    throw new TrilogError("usage", `Cannot read a backup from a terminal: it is binary. ${advice}`);
  }
}

/** Reads standard input to its end, and returns it as a file that can be read repeatedly. */
export async function readStream(terminal: Terminal): Promise<BackupFile & Disposable> {
  refuseTerminalInput(terminal);
  const copy = new UnnamedFile(INPUT_NAME, terminal, COPY_ADVICE);
  try {
    for await (const chunk of terminal.stdin) copy.withAdvice(() => writeAll(copy.file, chunk));
    return copy;
  } catch (thrown) {
    copy[Symbol.dispose]();
    throw thrown;
  }
}

/** Reads standard input up to the end of its first part, and returns that much of it. */
export async function readBeginning(terminal: Terminal): Promise<BackupFile> {
  refuseTerminalInput(terminal);
  const chunks: Uint8Array[] = [];
  const file = { open: () => readerOfBytes(concatBytes(chunks)), toString: () => INPUT_NAME };
  const decoder = new PartDecoder(file);
  for await (const chunk of terminal.stdin) {
    chunks.push(chunk);
    if (!decoder.decode(chunk).next().done) break;
  }
  return file;
}

/** Standard input, which is read once. */
export class BackupInput implements Disposable {
  /** A backup with all parts that {@link parts} has yielded, except for the batches and values. */
  readonly outline: UnnamedFile;
  private readonly decoder: PartDecoder;

  constructor(private readonly terminal: Terminal) {
    refuseTerminalInput(terminal);
    this.outline = new UnnamedFile(INPUT_NAME, terminal, OUTLINE_ADVICE);
    this.decoder = new PartDecoder(this.outline);
  }

  /** The format version, which is known from the first part on. */
  get level(): number {
    return this.decoder.level;
  }

  /** Yields the verified parts. Throws `corrupt` if the stream is truncated or damaged. */
  async *parts(): AsyncGenerator<Part, void, undefined> {
    const { decoder, outline } = this;
    const keep = (bytes: Uint8Array) => outline.withAdvice(() => writeAll(outline.file, bytes));
    let [isFirst, isComplete] = [true, false];
    for await (const chunk of this.terminal.stdin) {
      for (const part of decoder.decode(chunk)) {
        if (isFirst) keep(encodePreamble(decoder.level));
        isFirst = false;
        if (isInOutline(part) && !isComplete) keep(decoder.latestBytes);
        // A restore reads the outline before it reads the values, so the outline ends before them.
        if (part.kind === "values" && !isComplete) keep(encodePart({ ...part, kind: "end" }));
        isComplete ||= part.kind === "values";
        yield part;
      }
    }
    decoder.end();
  }

  /** Checks the whole stream. The file of the summary is the outline. */
  async readSummary(): Promise<BackupSummary> {
    const reader = new SummaryReader(this.outline);
    for await (const part of this.parts()) reader.addPart(part);
    return reader.summary();
  }

  [Symbol.dispose](): void {
    this.outline[Symbol.dispose]();
  }
}
