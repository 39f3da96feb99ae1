/**
 * PURE. This module keeps the errors and steps of finished jobs until their entries are in the
 * history. Every replica fills it while it applies entries, so that it survives a failover. It is not
 * part of the replicated state, and no state machine may read it.
 */

import { utf8Length } from "../../../base/encoding/bytes.ts";
import type { FailedAttempt } from "../../../protocol/jobs/jobs.ts";
import type { JobRecord } from "../../workflows/job_record.ts";

/** The limit for all coordinator partitions of a broker with ample memory. */
export const MAX_DETAILS_BYTES = 64 * 1024 * 1024;
/** Each job and each of its errors counts as this many bytes, in addition to its texts. */
const ITEM_BYTES = 150;
/** A full pool is reduced to this fraction, because each search for its oldest item is slow. */
const REDUCED_FRACTION = 7 / 8;

export interface JobDetails {
  readonly errors: readonly FailedAttempt[];
  readonly record: JobRecord | null;
}

const NO_DETAILS: JobDetails = { errors: [], record: null };

interface Item {
  readonly owner: GroupDetails;
  readonly sequence: number;
  readonly details: JobDetails | null;
  readonly bytes: number;
}

class GroupDetails {
  /** The items by the sequence numbers of their results, in ascending order. */
  readonly items = new Map<number, Item>();
  /** From this sequence number on, a result without an item had neither errors nor steps. */
  completeFrom = 0;
  bytes = 0;
}

/** The memory that the buffers of one broker share. The oldest details are evicted first. */
export class DetailsPool {
  private readonly items = new Set<Item>();
  private bytes = 0;

  constructor(private readonly maxBytes: number = MAX_DETAILS_BYTES) {}

  get usedShare(): number {
    return this.bytes / this.maxBytes;
  }

  add(item: Item): void {
    this.items.add(item);
    this.bytes += item.bytes;
    item.owner.items.set(item.sequence, item);
    item.owner.bytes += item.bytes;
    if (this.bytes <= this.maxBytes) return;
    for (const oldest of this.items) {
      if (this.bytes <= this.maxBytes * REDUCED_FRACTION) return;
      this.remove(oldest);
    }
  }

  /** Removes an item, which must be the oldest of its group. */
  remove(item: Item): void {
    const { owner, sequence, bytes } = item;
    this.items.delete(item);
    this.bytes -= bytes;
    owner.items.delete(sequence);
    owner.bytes -= bytes;
    owner.completeFrom = sequence + 1;
  }
}

/** The details of the groups of one coordinator partition. */
export class DetailsBuffer {
  private readonly groups = new Map<string, GroupDetails>();

  constructor(readonly pool: DetailsPool = new DetailsPool()) {}

  get bytes(): number {
    return this.groups.values().reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** Keeps the details of the result with a sequence number. Null marks them as missing. */
  add(group: string, sequence: number, details: JobDetails | null): void {
    const bytes = (details?.errors ?? []).reduce(
      (sum, { worker, message, stack }) =>
        sum + ITEM_BYTES + utf8Length(worker) + utf8Length(message) + utf8Length(stack ?? ""),
      ITEM_BYTES + (details?.record?.bytes ?? 0),
    );
    const owner = this.groups.getOrInsertComputed(group, () => new GroupDetails());
    this.pool.add({ owner, sequence, details, bytes });
  }

  /** Returns the details of an uncopied result, or null if this replica does not know them. */
  of(group: string, sequence: number): JobDetails | null {
    const owner = this.groups.get(group);
    if (owner === undefined) return NO_DETAILS;
    const item = owner.items.get(sequence);
    return item ? item.details : sequence < owner.completeFrom ? null : NO_DETAILS;
  }

  /** Drops the details of the results before a sequence number. */
  release(group: string, before: number): void {
    for (const item of this.groups.get(group)?.items.values() ?? []) {
      if (item.sequence >= before) return;
      this.pool.remove(item);
    }
  }

  forget(group: string): void {
    this.release(group, Infinity);
    this.groups.delete(group);
  }

  /** Starts again after a snapshot, with the next sequence number of each group with a history. */
  restart(nextSequences: Iterable<readonly [string, number]>): void {
    for (const group of this.groups.keys()) this.forget(group);
    for (const [group, completeFrom] of nextSequences) {
      this.groups.set(group, Object.assign(new GroupDetails(), { completeFrom }));
    }
  }
}
