/**
 * The file `synced` of a group: the number of the newest segment, and how many of its bytes are
 * known to be synced. Records carry the same statement, but a record lies in the pages that it
 * vouches for: rot at the end of a quiet log takes both. This file lies elsewhere.
 *
 *   0  preamble, length and checksum as in every small file (file_format.ts)
 *  24  u64  number of the segment
 *  32  u64  bytes of it that are synced
 *
 * The 40 bytes are overwritten in place, within one sector, so that a full disk does not stop them
 * and nothing but the sector can be torn. They are written after the sync that they state, and are
 * themselves synced only when the log closes. A statement that a crash takes back, or that has
 * rotted, costs evidence and never makes a sound log look damaged.
 */

import { viewOf } from "../../base/bytes.ts";
import { type DiskFile, fits, withFile } from "./disk.ts";
import { checkedPayload, encodeChecked, Magic, readWhole } from "./file_format.ts";
import { joinPath, SYNC_MARK_FILE } from "./layout.ts";
import { checksumSeed, getUint64, packUint64s } from "./record.ts";
import type { LogHome } from "./store.ts";

const PAYLOAD_BYTES = 16;

export interface SyncMark {
  /** Number of the segment that is written to. */
  readonly segment: number;
  /** Bytes of it, from its start on, that are synced. */
  readonly bytes: number;
}

/**
 * The statement of a group's directory; null where none was ever written, which includes a file
 * that a power loss left without content. Throws `corrupt` or `unsupported_version`.
 */
export function readSyncMark({ disk, directory, identity }: LogHome): SyncMark | null {
  const path = joinPath(directory, SYNC_MARK_FILE);
  if (!disk.exists(path)) return null;
  const bytes = readWhole(disk, path);
  if (bytes.subarray(0, PAYLOAD_BYTES).every((byte) => byte === 0)) return null;
  const seed = checksumSeed(identity, SYNC_MARK_FILE);
  const view = viewOf(checkedPayload(bytes, path, Magic.syncMark, seed));
  return { segment: getUint64(view, 0), bytes: getUint64(view, 8) };
}

const STATED_EVERY_BYTES = 1024 * 1024;

/** Writes the statements of one open log. The file is open for a write only: there are many logs. */
export class SyncMarkFile {
  private last: SyncMark = { segment: 0, bytes: 0 };
  private unsynced = false;
  private readonly path: string;
  private readonly seed: number;

  constructor(private readonly home: LogHome) {
    this.path = joinPath(home.directory, SYNC_MARK_FILE);
    this.seed = checksumSeed(home.identity, SYNC_MARK_FILE);
  }

  /** Whether so much of `segment` is synced since the last statement that a new one is due. */
  isFarBehind(segment: number, bytes: number): boolean {
    const stated = this.last.segment === segment ? this.last.bytes : 0;
    return bytes - stated >= STATED_EVERY_BYTES;
  }

  /**
   * States that `bytes` of `segment` are synced, which must be true already. Where a full disk has
   * no room for a new file nothing is stated. Throws `disk_failed`.
   */
  write(segment: number, bytes: number): void {
    if (segment === this.last.segment && bytes === this.last.bytes) return;
    const content = encodeChecked(Magic.syncMark, this.seed, packUint64s(segment, bytes));
    if (!this.fits((file) => file.writeAt(0, content))) return;
    this.last = { segment, bytes };
    this.unsynced = true;
  }

  /** Makes the last statement durable, unless no file can be opened for it. */
  sync(): void {
    if (this.unsynced) this.unsynced = !this.fits((file) => file.syncNow());
  }

  private fits(change: (file: DiskFile) => void): boolean {
    return fits(() => withFile(this.home.disk, this.path, "either", change));
  }
}
