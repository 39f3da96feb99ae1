/**
 * A broker stores its margin, because a stream that the margin has stopped could otherwise fill that
 * space after a restart. It stores the growing topic too, because that can then grow no further.
 * The file is never synced, and a part that fails its check counts as absent.
 *
 *      0  f64  the margin, twice, as its own check
 *     16  u32  CRC-32C of the rest
 *     20  f64  the topic's growth
 *     28  f64  the free space when it was named
 *     36  u16  length of its name, followed by the name
 */

import { displayText, utf8, viewOf } from "../../base/encoding/bytes.ts";
import { crc32c } from "../../base/encoding/crc32c.ts";
import { MARGIN_FILE } from "../../consensus/storage/directory/layout.ts";
import { type Disk, tryWrite, withFile } from "../../consensus/storage/disks/disk.ts";
import type { DiskDecision, Grower } from "../../protocol/cluster/shared_disk.ts";

const [CHECKSUM_AT, GROWTH_AT, FREE_AT, LENGTH_AT, NAME_AT] = [16, 20, 28, 36, 38];
/** The size is fixed, so that naming a topic on a full disk needs no space. */
const FILE_BYTES = 512;
/** The default margin follows the available space, so only a change by this fraction is stored. */
const STORED_CHANGE = 1 / 8;

type StoredMargin = Pick<DiskDecision, "marginBytes" | "grower">;

export class MarginFile {
  stored: StoredMargin;

  constructor(private readonly disk: Disk, private readonly isConfigured: boolean) {
    this.stored = read(disk);
  }

  /** Stores a state that differs enough from the stored one. On a full disk, the next call retries. */
  update(next: StoredMargin): void {
    const toleranceBytes = this.isConfigured ? 0 : next.marginBytes * STORED_CHANGE;
    const isClose = Math.abs(next.marginBytes - this.stored.marginBytes) <= toleranceBytes;
    if (isClose && areAlike(next.grower, this.stored.grower)) return;
    if (tryWrite(() => write(this.disk, next))) this.stored = next;
  }
}

function areAlike(left: Grower | null, right: Grower | null): boolean {
  if (left === null || right === null) return left === right;
  return left.topic === right.topic && Math.abs(left.freeBytes - right.freeBytes) < left.bytes / 2;
}

function read(disk: Disk): StoredMargin {
  if (!disk.exists(MARGIN_FILE)) return { marginBytes: 0, grower: null };
  const content = new Uint8Array(FILE_BYTES);
  withFile(disk, MARGIN_FILE, "read", (file) => file.readAt(0, content));
  const view = viewOf(content);
  const [bytes, copy] = new Float64Array(content.buffer);
  const marginBytes = bytes === copy && Number.isSafeInteger(bytes) && bytes > 0 ? bytes : 0;
  const length = view.getUint16(LENGTH_AT, true);
  const isIntact = view.getUint32(CHECKSUM_AT, true) === crc32c(content, GROWTH_AT);
  if (!isIntact || length === 0) return { marginBytes, grower: null };
  const grower = {
    topic: displayText(content.subarray(NAME_AT, NAME_AT + length)),
    bytes: view.getFloat64(GROWTH_AT, true),
    freeBytes: view.getFloat64(FREE_AT, true),
  };
  return { marginBytes, grower };
}

function write(disk: Disk, { marginBytes, grower }: StoredMargin): void {
  const content = new Uint8Array(FILE_BYTES);
  const view = viewOf(content);
  new Float64Array(content.buffer).set([marginBytes, marginBytes]);
  if (grower !== null) {
    const name = utf8(grower.topic);
    view.setFloat64(GROWTH_AT, grower.bytes, true);
    view.setFloat64(FREE_AT, grower.freeBytes, true);
    view.setUint16(LENGTH_AT, name.length, true);
    content.set(name, NAME_AT);
  }
  view.setUint32(CHECKSUM_AT, crc32c(content, GROWTH_AT), true);
  withFile(disk, MARGIN_FILE, "either", (file) => file.writeAt(0, content));
}
