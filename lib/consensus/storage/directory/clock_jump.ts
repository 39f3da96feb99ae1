/**
 * This module manages the file `clock-jump` in the root of a data directory. It exists while the
 * server distrusts a large forward jump of its clock. The logs soon hold the new time, so without
 * the file a restart would take the jump for settled.
 *
 *      0  preamble, length and checksum as in every small file (file_format.ts)
 *     24  u64  the time before the jump
 *     32  u64  the time after it
 *
 * The file is not synced, and counts as missing if it is corrupt.
 */

import { viewOf } from "../../../base/encoding/bytes.ts";
import { unlessCorrupt } from "../recovery/corrupt_file.ts";
import { type Disk, tryWrite, withFile } from "../disks/disk.ts";
import { encodeChecked, Magic, readChecked } from "../file_format.ts";
import { CLOCK_JUMP_FILE } from "./layout.ts";
import { getUint64, packUint64s } from "../record.ts";

export interface ClockJump {
  readonly fromMs: number;
  readonly toMs: number;
}

export function readClockJump(disk: Disk): ClockJump | null {
  if (!disk.exists(CLOCK_JUMP_FILE)) return null;
  return unlessCorrupt(() => {
    const view = viewOf(readChecked(disk, CLOCK_JUMP_FILE, Magic.clockJump, 0));
    return { fromMs: getUint64(view, 0), toMs: getUint64(view, 8) };
  });
}

/** Replaces the file if the disk has space, or removes it if `jump` is null. */
export function writeClockJump(disk: Disk, jump: ClockJump | null): void {
  tryWrite(() => {
    disk.remove(CLOCK_JUMP_FILE);
    if (jump === null) return;
    const content = encodeChecked(Magic.clockJump, 0, packUint64s(jump.fromMs, jump.toMs));
    withFile(disk, CLOCK_JUMP_FILE, "create", (file) => file.writeAt(0, content));
  });
}
