/**
 * PURE. This module keeps track of the room on the brokers' disks for the planner of moves. A copy
 * counts in full from the plan that starts it until the heartbeats of its broker include it.
 */

import { DiskRoom, UNKNOWN_USAGE } from "../../protocol/cluster/disk_room.ts";
import { hasDesiredVoters } from "../../protocol/cluster/voters.ts";
import type { Heartbeats } from "./heartbeats.ts";
import { serverOf } from "./placement.ts";
import type { MetadataView, Partition } from "./state.ts";

type Reports = Pick<Heartbeats, "disk" | "led">;

/** The room that is left while one plan is made. */
export class CopyRoom {
  constructor(private readonly disks: DiskRoom, private readonly reports: Reports) {}

  /** A copy waits until the leader knows both the broker's disk and the size of the partition. */
  fits(replicaId: string, { raftGroupId, voters }: Partition): boolean {
    if (voters.includes(replicaId)) return true;
    if (this.reports.disk(replicaId) === undefined) return false;
    if (!this.disks.isKnown(replicaId)) return true;
    return this.disks.fits(replicaId, this.reports.led(raftGroupId)?.sizeBytes ?? Infinity);
  }

  reserve(replicaId: string, { raftGroupId, voters }: Partition): void {
    if (voters.includes(replicaId)) return;
    this.disks.reserve(replicaId, this.reports.led(raftGroupId)?.sizeBytes ?? 0);
  }

  isCritical(replicaId: string): boolean {
    return this.disks.isCritical(replicaId);
  }
}

/** Returns the replicas that a move is still copying. A partition that is starting has no data. */
export function unfinishedCopies(partition: Partition): string[] {
  const { replicas, voters, membershipIndex } = partition;
  if (membershipIndex === 0 || hasDesiredVoters(partition)) return [];
  return replicas.filter((id) => !voters.includes(id));
}

/** One heartbeat may already be in flight when a copy ends, so only the second certainly includes it. */
const HEARTBEATS_AFTER_COPY = 2;

interface Copy {
  readonly replicaId: string;
  readonly raftGroupId: string;
  /** The number of the first heartbeat that includes it, or null while it is unfinished. */
  includedFrom: number | null;
}

export class PendingCopies {
  private readonly copies = new Map<string, Copy>();

  constructor(private readonly reports: Reports) {}

  get isEmpty(): boolean {
    return this.copies.size === 0;
  }

  clear(): void {
    this.copies.clear();
  }

  /** Call it for each planned copy, because a small one may end before the next plan. */
  add(replicaId: string, raftGroupId: string): void {
    this.copies.set(`${replicaId} ${raftGroupId}`, { replicaId, raftGroupId, includedFrom: null });
  }

  /** Adds the copies that the metadata shows, and forgets those that heartbeats have included. */
  update(state: MetadataView): void {
    for (const [key, copy] of this.copies) {
      const number = this.reports.disk(copy.replicaId)?.number ?? Infinity;
      copy.includedFrom ??= number + HEARTBEATS_AFTER_COPY;
      if (number >= copy.includedFrom) this.copies.delete(key);
    }
    for (const { partitions } of state.topics.values()) {
      for (const partition of partitions) {
        for (const id of unfinishedCopies(partition)) this.add(id, partition.raftGroupId);
      }
    }
  }

  room(state: MetadataView): CopyRoom {
    const { reports } = this;
    const disks = new DiskRoom(
      [...state.brokers.values()].filter(({ alive }) => alive).map((broker) => ({
        ...reports.disk(broker.replicaId) ?? UNKNOWN_USAGE,
        replicaId: broker.replicaId,
        server: serverOf(broker),
      })),
    );
    for (const { replicaId, raftGroupId } of this.copies.values()) {
      // A copy of unknown size may take all the room.
      const unknownBytes = state.recordOf(raftGroupId) === undefined ? 0 : Infinity;
      disks.reserve(replicaId, reports.led(raftGroupId)?.sizeBytes ?? unknownBytes);
    }
    return new CopyRoom(disks, reports);
  }
}
