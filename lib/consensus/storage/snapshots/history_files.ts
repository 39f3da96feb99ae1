/**
 * This module manages the history files of one group. Such a file holds an old, unchanging part of
 * the state, which all later checkpoints share. It has the format of a snapshot file, with the
 * checksum of its content in place of the term, so files of the same name are interchangeable.
 */

import { type Logger, silentLogger } from "../../../base/logging/logger.ts";
import { NO_MEMBERS } from "../../raft/membership.ts";
import type { LogId } from "../../raft/types.ts";
import {
  historyName,
  joinPath,
  parseHistoryName,
  parseSnapshotName,
  TEMPORARY_SUFFIX,
} from "../directory/layout.ts";
import { isDiskFull, tryWrite } from "../disks/disk.ts";
import { checksumSeed } from "../record.ts";
import { corrupt, isCorrupt } from "../recovery/corrupt_file.ts";
import type { HistoryStore, LogDirectory, SnapshotReader, SnapshotWriter } from "../store.ts";
import type { HistoryFile, HistoryFileId } from "../../../base/encoding/history_references.ts";
import { openSnapshotFile, openStateFile, SnapshotFileWriter } from "./snapshot_format.ts";

/** A file is optional, so it is written only while this multiple of its size is free. */
const ROOM_FACTOR = 16;

export class HistoryFiles implements HistoryStore {
  private imports = 0;
  private writers = 0;
  /** The contents of rebuilt files that could not be written, by path. */
  private readonly unwritten = new Map<string, Uint8Array>();

  constructor(
    private readonly logDir: LogDirectory,
    private readonly mode: "read" | "write",
    private readonly logger: Logger = silentLogger,
  ) {}

  get isImporting(): boolean {
    return this.imports > 0;
  }

  beginImport(): () => void {
    this.imports += 1;
    return () => void (this.imports -= 1);
  }

  list(): HistoryFileId[] {
    const { disk, directory } = this.logDir;
    return disk.list(directory).flatMap((name) => parseHistoryName(name) ?? []);
  }

  has(file: HistoryFileId): boolean {
    return this.logDir.disk.exists(this.pathOf(file));
  }

  hasRoomFor({ size }: HistoryFile): boolean {
    return (this.logDir.disk.freeBytes() ?? Infinity) >= ROOM_FACTOR * size;
  }

  read(file: HistoryFileId, offset: number, length: number): Uint8Array {
    const path = this.pathOf(file);
    const content = this.unwritten.get(path);
    if (content !== undefined) return content.slice(offset, offset + length);
    if (!this.has(file)) throw corrupt(path, 0, "it is missing");
    const reader = openStateFile(this.logDir.disk, path, this.seedOf(file), idOf(file));
    try {
      return reader.read(offset, length);
    } finally {
      reader.close();
    }
  }

  openOrigin({ index }: HistoryFileId): SnapshotReader | null {
    const { disk, directory } = this.logDir;
    const last = disk.list(directory).map(parseSnapshotName).find((id) => id?.index === index);
    return last ? openSnapshotFile(this.logDir, last) : null;
  }

  begin(file: HistoryFileId): SnapshotWriter {
    this.writers += 1;
    const { disk } = this.logDir;
    const path = this.pathOf(file);
    const temporary = `${path}.${this.writers}${TEMPORARY_SUFFIX}`;
    const meta = { last: idOf(file), timeMs: 0, membership: NO_MEMBERS };
    const rename = () => disk.rename(temporary, path);
    return new SnapshotFileWriter(disk, temporary, this.seedOf(file), meta, rename);
  }

  syncNames(): void {
    this.logDir.disk.syncDirectory(this.logDir.directory);
  }

  repair(file: HistoryFileId, content: Uint8Array): void {
    const path = this.pathOf(file);
    this.logger.warn("rebuilt a damaged history file from its checkpoint", { file: path });
    this.unwritten.set(path, content);
    if (this.mode === "read") return;
    try {
      const writer = this.begin(file);
      writer.write(content);
      writer.commit();
      this.syncNames();
      this.unwritten.delete(path);
    } catch (thrown) {
      if (!isDiskFull(thrown) && !isCorrupt(thrown)) throw thrown;
    }
  }

  remove(file: HistoryFileId): void {
    this.unwritten.delete(this.pathOf(file));
    tryWrite(() => this.logDir.disk.remove(this.pathOf(file)));
  }

  private pathOf({ index, checksum }: HistoryFileId): string {
    return joinPath(this.logDir.directory, historyName(index, checksum));
  }

  private seedOf({ index, checksum }: HistoryFileId): number {
    return checksumSeed(this.logDir.identity, `history ${index} ${checksum}`);
  }
}

function idOf({ index, checksum }: HistoryFileId): LogId {
  return { index, term: checksum };
}
