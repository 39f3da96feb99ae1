/**
 * PURE. This module decides whether a copy of a partition fits on a broker's disk. The managers plan
 * their moves with it, and commands use it to say how much space is missing.
 */

import * as t from "../../base/encoding/codec.ts";
import { DISK_USAGE_LEVEL } from "../../base/stored_levels.ts";
import { limits } from "../../base/limits.ts";

/** Both fields are null if the broker has not reported them, or if its disk has no fixed size. */
export const diskUsageFields = {
  /** The size of the broker's logs, checkpoints and spare file. */
  usedBytes: t.since(DISK_USAGE_LEVEL, t.nullable(t.whole), null),
  freeBytes: t.since(DISK_USAGE_LEVEL, t.nullable(t.whole), null),
};

export interface DiskUsage {
  readonly usedBytes: number | null;
  readonly freeBytes: number | null;
}

export const UNKNOWN_USAGE: DiskUsage = { usedBytes: null, freeBytes: null };

/** The space that a replica takes besides its log, mostly for its reserve (`storage/disks/reserve.ts`). */
const REPLICA_OVERHEAD_BYTES = 40 * 1024;
/** Beyond its first few mebibytes, a spare file takes at most this fraction of the stored bytes. */
export const SPARE_SHARE = 1 / 3;
/** The size at which the spare file stops growing if segments have their default size. */
const FULL_SPARE_BYTES = 128 * 1024 * 1024;

interface ServerDisk {
  usedBytes: number;
  freeBytes: number;
  /** The size of the copies that have not arrived yet. */
  reservedBytes: number;
}

/** The brokers of one server share a disk. A disk of unknown size has room for everything. */
export class DiskRoom {
  /** The disks by the replica ids of their brokers. */
  private readonly disks = new Map<string, ServerDisk>();

  constructor(
    brokers: Iterable<DiskUsage & { readonly replicaId: string; readonly server: string }>,
  ) {
    const byServer = new Map<string, ServerDisk>();
    for (const { replicaId, server, usedBytes, freeBytes } of brokers) {
      if (usedBytes === null || freeBytes === null) continue;
      const disk = byServer.get(server) ?? { usedBytes: 0, freeBytes, reservedBytes: 0 };
      disk.usedBytes += usedBytes;
      disk.freeBytes = Math.min(disk.freeBytes, freeBytes);
      byServer.set(server, disk);
      this.disks.set(replicaId, disk);
    }
  }

  isKnown(replicaId: string): boolean {
    return this.disks.has(replicaId);
  }

  /**
   * Returns the space that is left before a broker's disk is nearly full, once its reserved copies and
   * `addedBytes` have arrived. The result is negative if the disk is beyond that.
   */
  roomBytes(replicaId: string, addedBytes = 0): number {
    const disk = this.disks.get(replicaId);
    if (disk === undefined) return Infinity;
    const { usedBytes, freeBytes, reservedBytes } = disk;
    const copiedBytes = reservedBytes + addedBytes;
    const neededBytes = usedBytes + copiedBytes + spareGrowthOf(usedBytes, copiedBytes);
    return limits.nearlyFullDiskRatio * (usedBytes + freeBytes) - neededBytes;
  }

  fits(replicaId: string, sizeBytes: number): boolean {
    return this.roomBytes(replicaId, sizeBytes + REPLICA_OVERHEAD_BYTES) > 0;
  }

  reserve(replicaId: string, sizeBytes: number): void {
    const disk = this.disks.get(replicaId);
    if (disk !== undefined) disk.reservedBytes += sizeBytes + REPLICA_OVERHEAD_BYTES;
  }

  /** Returns whether a disk is so full that the copies to it must stop. */
  isCritical(replicaId: string): boolean {
    const disk = this.disks.get(replicaId);
    return disk !== undefined &&
      disk.usedBytes >= limits.criticalDiskRatio * (disk.usedBytes + disk.freeBytes);
  }
}

/** The spare file grows with the copies. On a small disk, that is a large part of the room. */
function spareGrowthOf(usedBytes: number, copiedBytes: number): number {
  const spareBytes = usedBytes * SPARE_SHARE / (1 + SPARE_SHARE);
  return Math.min(copiedBytes * SPARE_SHARE, Math.max(0, FULL_SPARE_BYTES - spareBytes));
}
