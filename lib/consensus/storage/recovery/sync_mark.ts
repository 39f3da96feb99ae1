/**
 * This module manages a group's sync mark, the file `synced`. It holds the number of the newest
 * segment and how many of its bytes are known to be synced. Records carry the same information, but
 * they are stored in the same pages that they describe, so corruption at the end of an idle log
 * destroys both. The sync mark is stored separately.
 *
 *      0  preamble, length and checksum as in every small file (file_format.ts)
 *     24  u64  number of the segment
 *     32  u64  number of its bytes that are synced
 *
 * The 40 bytes are overwritten in place within one sector, so the write works on a full disk and a
 * crash during it cannot damage other data. The mark is written after the sync that it describes,
 * and is itself synced only when the log is closed. A mark that is lost in a crash or corrupted can
 * only hide corruption at the end of the log, and never makes an intact log look corrupt.
 */

import { viewOf } from "../../../base/encoding/bytes.ts";
import { type DiskFile, tryWrite, withFile } from "../disks/disk.ts";
import { checkedPayload, encodeChecked, Magic, readWhole } from "../file_format.ts";
import { joinPath, SYNC_MARK_FILE } from "../directory/layout.ts";
import { checksumSeed, getUint64, packUint64s } from "../record.ts";
import type { LogDirectory } from "../store.ts";

const PAYLOAD_BYTES = 16;

export interface SyncMark {
  /** The number of the active segment. */
  readonly segment: number;
  /** The number of bytes from the start of the segment that are synced. */
  readonly bytes: number;
}

/**
 * Reads a group's sync mark. Returns null if none was ever written, or if a power loss left the
 * file without content. Throws `corrupt` or `unsupported_version`.
 */
export function readSyncMark({ disk, directory, identity }: LogDirectory): SyncMark | null {
  const path = joinPath(directory, SYNC_MARK_FILE);
  if (!disk.exists(path)) return null;
  const bytes = readWhole(disk, path);
  if (bytes.subarray(0, PAYLOAD_BYTES).every((byte) => byte === 0)) return null;
  const seed = checksumSeed(identity, SYNC_MARK_FILE);
  const view = viewOf(checkedPayload(bytes, path, Magic.syncMark, seed));
  return { segment: getUint64(view, 0), bytes: getUint64(view, 8) };
}

const MARK_INTERVAL_BYTES = 1024 * 1024;

/**
 * Writes the sync mark of one open log. The file is opened only during a write, because there are
 * many logs.
 */
export class SyncMarkFile {
  private last: SyncMark = { segment: 0, bytes: 0 };
  private unsynced = false;
  private readonly path: string;
  private readonly seed: number;

  constructor(private readonly logDir: LogDirectory) {
    this.path = joinPath(logDir.directory, SYNC_MARK_FILE);
    this.seed = checksumSeed(logDir.identity, SYNC_MARK_FILE);
  }

  /** Whether so much of `segment` has been synced since the last mark that a new one is due. */
  isFarBehind(segment: number, bytes: number): boolean {
    const markedBytes = this.last.segment === segment ? this.last.bytes : 0;
    return bytes - markedBytes >= MARK_INTERVAL_BYTES;
  }

  /**
   * Records that `bytes` of `segment` are synced, which must already be true. Returns false if
   * disk space or file descriptors have run out. Throws `disk_failed`.
   */
  write(segment: number, bytes: number): boolean {
    if (segment === this.last.segment && bytes === this.last.bytes) return true;
    const content = encodeChecked(Magic.syncMark, this.seed, packUint64s(segment, bytes));
    if (!this.tryUpdate((file) => file.writeAt(0, content))) return false;
    this.last = { segment, bytes };
    this.unsynced = true;
    return true;
  }

  /** Makes the last mark durable, unless the file cannot be opened. */
  sync(): void {
    if (this.unsynced) this.unsynced = !this.tryUpdate((file) => file.syncNow());
  }

  private tryUpdate(change: (file: DiskFile) => void): boolean {
    return tryWrite(() => withFile(this.logDir.disk, this.path, "either", change));
  }
}
