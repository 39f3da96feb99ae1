/**
 * The file `run` in a server's manager directory says whether the server is running or has stopped
 * cleanly. It also holds its own birth time and inode number, which a copy of the file does not have.
 * It is a small checksummed file (`file_format.ts`), and counts as missing if it is corrupt.
 */

import * as t from "../../base/encoding/codec.ts";
import { pack, unpack } from "../../base/encoding/msgpack.ts";
import { RUN_FILE, TEMPORARY_SUFFIX } from "../../consensus/storage/directory/layout.ts";
import { type Disk, tryWrite, withFile } from "../../consensus/storage/disks/disk.ts";
import { encodeChecked, Magic, readChecked } from "../../consensus/storage/file_format.ts";
import { unlessCorrupt } from "../../consensus/storage/recovery/corrupt_file.ts";

const fileIdentityCodec = t.record({
  /** The birth time, or null if the file system reports none that can be trusted. */
  bornAtMs: t.nullable(t.whole),
  /** It is text because the number may have 64 bits. */
  inode: t.text,
  /** Whether the file system is known to keep these values across a power failure and a remount. */
  isReliable: t.flag,
});
/** The properties that distinguish a file from its copies. */
export type FileIdentity = t.Decoded<typeof fileIdentityCodec>;

const copyRecord = t.record({ atMs: t.whole, state: t.word("recovered", "suspected") });
/** The last start on a copy. A copy stays `suspected` if the server has only warned. */
export type CopyRecord = t.Decoded<typeof copyRecord>;

const runRecord = t.record({
  state: t.word("running", "stopped"),
  fileIdentity: fileIdentityCodec,
  lastCopy: t.nullable(copyRecord),
});
export type RunRecord = t.Decoded<typeof runRecord>;

export function readRun(disk: Disk): RunRecord | null {
  if (!disk.exists(RUN_FILE)) return null;
  const payload = unlessCorrupt(() => readChecked(disk, RUN_FILE, Magic.run, 0));
  return payload === null ? null : runRecord.decode(unpack(payload), RUN_FILE);
}

/** Returns the identity of a file in the manager's directory. */
type FileIdentityOf = (name: string) => FileIdentity;

/**
 * Replaces the file durably, and returns false if the disk is full. The old file is removed first, so
 * a crash or a full disk leaves no record at all, which is never taken for a copy.
 */
export function writeRun(
  disk: Disk,
  content: Omit<RunRecord, "fileIdentity">,
  fileIdentityOf: FileIdentityOf,
): boolean {
  const isWritten = tryWrite(() => {
    disk.remove(RUN_FILE);
    withFile(disk, RUN_FILE, "create", (file) => {
      file.writeAt(0, encodeRun(content, fileIdentityOf(RUN_FILE)));
      file.syncNow();
    });
  });
  tryWrite(() => disk.syncDirectory(""));
  return isWritten;
}

/**
 * Replaces the file with one that has a new identity, unless the disk is full. Nothing is synced, because
 * either file, or an empty one, is right after a power failure.
 */
export function renewRun(
  disk: Disk,
  content: Omit<RunRecord, "fileIdentity">,
  fileIdentityOf: FileIdentityOf,
): void {
  const name = RUN_FILE + TEMPORARY_SUFFIX;
  tryWrite(() => {
    disk.remove(name);
    const fileIdentity = withFile(disk, name, "create", (file) => {
      const created = fileIdentityOf(name);
      file.writeAt(0, encodeRun(content, created));
      return created;
    });
    disk.rename(name, RUN_FILE);
    // NTFS can give a renamed file the birth time of the one that it replaces, and some mounts derive
    // inode numbers from paths. The next crash would then look like a copy.
    const renamed = fileIdentityOf(RUN_FILE);
    if (renamed.bornAtMs === fileIdentity.bornAtMs && renamed.inode === fileIdentity.inode) return;
    withFile(disk, RUN_FILE, "write", (file) => {
      file.truncate(0);
      file.writeAt(0, encodeRun(content, renamed));
    });
  });
}

function encodeRun(
  content: Omit<RunRecord, "fileIdentity">,
  fileIdentity: FileIdentity,
): Uint8Array {
  return encodeChecked(Magic.run, 0, pack(runRecord.encode({ ...content, fileIdentity })));
}
