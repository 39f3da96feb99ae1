/**
 * This module manages the snapshot files of one group, which are named `<last index>-<last
 * term>.snapshot`. A snapshot is written under a temporary name, synced, read back and renamed, and
 * then its directory is synced. After a crash at any point, the older snapshots are untouched, and
 * the new one is either complete or a temporary file that the next opening removes.
 */

import type { Index, LogId, SnapshotMeta } from "../../raft/types.ts";
import { withFile } from "../disks/disk.ts";
import { joinPath, snapshotName, TEMPORARY_SUFFIX } from "../directory/layout.ts";
import { openSnapshotFile, sameId, SnapshotFileWriter, snapshotSeed } from "./snapshot_format.ts";
import type { LogDirectory, SnapshotReader, SnapshotWriter } from "../store.ts";

/** The number of bytes that are freed per step, which takes a few milliseconds. */
const TRUNCATE_STEP_BYTES = 16 * 1024 * 1024;

export class SnapshotFiles {
  private writers = 0;

  /** `metas` is in ascending order of index. */
  constructor(private readonly logDir: LogDirectory, public metas: readonly SnapshotMeta[]) {}

  has(last: LogId): boolean {
    return this.metas.some((meta) => sameId(meta.last, last));
  }

  open(index: Index): SnapshotReader | null {
    const meta = this.metas.find((item) => item.last.index === index);
    return meta === undefined ? null : openSnapshotFile(this.logDir, meta.last);
  }

  /**
   * Removes a snapshot from the list and gives its file a temporary name. Each call of the returned
   * function truncates the file further, until it is gone. Nothing is synced, because a file that
   * reappears after a crash is removed again.
   */
  retire(index: Index): () => boolean {
    const removed = this.metas.filter((meta) => meta.last.index === index);
    this.metas = this.metas.filter((meta) => meta.last.index !== index);
    const paths = removed.map(({ last }) => {
      const path = joinPath(this.logDir.directory, snapshotName(last));
      const retired = path + TEMPORARY_SUFFIX;
      this.logDir.disk.rename(path, retired);
      return retired;
    });
    return () => {
      const [path] = paths;
      if (path === undefined) return false;
      if (!this.shrink(path)) paths.shift();
      return paths.length > 0;
    };
  }

  /** Truncates a file by one step. Returns false if it removed the file entirely. */
  private shrink(path: string): boolean {
    const left = withFile(this.logDir.disk, path, "write", (file) => {
      const left = file.size() - TRUNCATE_STEP_BYTES;
      if (left > 0) file.truncate(left);
      return left;
    });
    if (left <= 0) this.logDir.disk.remove(path);
    return left > 0;
  }

  begin(meta: SnapshotMeta): SnapshotWriter {
    this.writers += 1;
    const { disk, directory, identity } = this.logDir;
    const path = joinPath(directory, snapshotName(meta.last));
    const temporary = `${path}.${this.writers}${TEMPORARY_SUFFIX}`;
    return new SnapshotFileWriter(disk, temporary, snapshotSeed(identity, meta.last), meta, () => {
      disk.rename(temporary, path);
      disk.syncDirectory(directory);
      this.metas = [...this.metas.filter((item) => !sameId(item.last, meta.last)), meta]
        .sort((left, right) => left.last.index - right.last.index);
    });
  }
}
