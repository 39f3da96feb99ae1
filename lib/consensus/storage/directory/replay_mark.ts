/**
 * This module manages the file `replay-mark` in the root of a library node's directory. It holds a
 * checksum of the machine's history on which a quorum has agreed, and which a replay must reproduce.
 *
 *      0  preamble, length and checksum as in every small file (file_format.ts)
 *     24  u64  the position in the history
 *     32  u64  the checksum at that position
 *
 * The file is overwritten in place and not synced. It counts as missing if it is corrupt, or if
 * another replica wrote it.
 */

import { utf8, viewOf } from "../../../base/encoding/bytes.ts";
import { crc32c } from "../../../base/encoding/crc32c.ts";
import type { ReplicaId } from "../../raft/types.ts";
import { type Disk, tryWrite, withFile } from "../disks/disk.ts";
import { encodeChecked, Magic, readChecked } from "../file_format.ts";
import { getUint64, packUint64s } from "../record.ts";
import { unlessCorrupt } from "../recovery/corrupt_file.ts";
import { REPLAY_MARK_FILE } from "./layout.ts";

export interface ReplayMark {
  readonly position: number;
  readonly checksum: number;
}

export function readReplayMark(disk: Disk, replica: ReplicaId): ReplayMark | null {
  if (!disk.exists(REPLAY_MARK_FILE)) return null;
  return unlessCorrupt(() => {
    const view = viewOf(
      readChecked(disk, REPLAY_MARK_FILE, Magic.replayMark, crc32c(utf8(replica))),
    );
    return { position: getUint64(view, 0), checksum: getUint64(view, 8) };
  });
}

/** A full disk keeps the previous mark. */
export function writeReplayMark(disk: Disk, replica: ReplicaId, mark: ReplayMark): void {
  const payload = packUint64s(mark.position, mark.checksum);
  const content = encodeChecked(Magic.replayMark, crc32c(utf8(replica)), payload);
  const mode = disk.exists(REPLAY_MARK_FILE) ? "write" : "create";
  tryWrite(() => withFile(disk, REPLAY_MARK_FILE, mode, (file) => file.writeAt(0, content)));
}
