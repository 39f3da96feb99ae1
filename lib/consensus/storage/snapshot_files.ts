/**
 * The snapshot files of one group: `<last index>-<last term>.snapshot`. A snapshot is written under
 * a temporary name, synced, read back, renamed, and its directory synced: at every crash point the
 * older ones are untouched and the new one is either complete or a temporary file, which the next
 * opening removes.
 */

import type { Index, LogId, SnapshotMeta } from "../raft/types.ts";
import { withFile } from "./disk.ts";
import { joinPath, snapshotName, TEMPORARY_SUFFIX } from "./layout.ts";
import { openSnapshotFile, sameId, SnapshotFileWriter, snapshotSeed } from "./snapshot_format.ts";
import type { LogHome, SnapshotReader, SnapshotWriter } from "./store.ts";

/** To free this much takes some milliseconds. */
const CUT_BYTES = 16 * 1024 * 1024;

export class SnapshotFiles {
  private writers = 0;

  /** `metas`: ascending by index. */
  constructor(private readonly home: LogHome, public metas: readonly SnapshotMeta[]) {}

  has(last: LogId): boolean {
    return this.metas.some((meta) => sameId(meta.last, last));
  }

  open(index: Index): SnapshotReader | null {
    const meta = this.metas.find((item) => item.last.index === index);
    return meta === undefined ? null : openSnapshotFile(this.home, meta.last);
  }

  /**
   * Takes a snapshot from the list and its name from the file; each call of the result cuts a part
   * of the file, until it is gone. Nothing is synced: what returns after a crash goes again.
   */
  retire(index: Index): () => boolean {
    const gone = this.metas.filter((meta) => meta.last.index === index);
    this.metas = this.metas.filter((meta) => meta.last.index !== index);
    const paths = gone.map(({ last }) => {
      const path = joinPath(this.home.directory, snapshotName(last));
      const retired = path + TEMPORARY_SUFFIX;
      this.home.disk.rename(path, retired);
      return retired;
    });
    return () => {
      const [path] = paths;
      if (path === undefined) return false;
      if (!this.cut(path)) paths.shift();
      return paths.length > 0;
    };
  }

  /** Frees the last part of a file; false: that was all of it, and the file is gone. */
  private cut(path: string): boolean {
    const left = withFile(this.home.disk, path, "write", (file) => {
      const left = file.size() - CUT_BYTES;
      if (left > 0) file.truncate(left);
      return left;
    });
    if (left <= 0) this.home.disk.remove(path);
    return left > 0;
  }

  begin(meta: SnapshotMeta): SnapshotWriter {
    this.writers += 1;
    const { disk, directory, identity } = this.home;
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
