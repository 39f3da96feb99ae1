/** This module defines the state of its disk that a manager or a broker reports in its pings. */

import type { Packable } from "../../base/msgpack.ts";

export interface DiskReport {
  /** Whether the broker has no space for new messages and keys. */
  readonly isFull: boolean;
  /** The bytes that cleanup can still write, or `Infinity` if that is unknown. */
  readonly roomBytes: number;
}

/** The state that is assumed of a peer that reports nothing, such as one of an earlier release. */
export const NO_DISK_REPORT: DiskReport = { isFull: false, roomBytes: Infinity };

/**
 * A peer is a better leader than a full process only if it has this much more room. Disks that fill
 * up together count as full in turns, and their leaders would all move to one of them.
 */
export const SIGNIFICANT_ROOM_BYTES = 1024 * 1024;

export function encodeDiskReport({ isFull, roomBytes }: DiskReport): Packable {
  return [isFull, Number.isSafeInteger(roomBytes) ? roomBytes : null];
}

export function decodeDiskReport(packed: Packable | undefined): DiskReport {
  if (!Array.isArray(packed)) return NO_DISK_REPORT;
  const [isFull, roomBytes] = packed;
  return {
    isFull: isFull === true,
    roomBytes: typeof roomBytes === "number" ? roomBytes : Infinity,
  };
}
