/**
 * PURE. The topic that has taken the space which a disk has lost last need not be the largest, which
 * may have been stored for years. It is the only topic from which `explain` offers to delete.
 *
 * The search looks back by space instead of time, over one or two steps of growth, so the answer
 * holds for any rate. No topic is named if copies or other files have taken the last step, or if
 * the cycles of other topics have taken two steps since it last grew.
 */

import type { Grower } from "../../protocol/cluster/shared_disk.ts";

/** The growth between two remembered states, as a share of the disk. */
const STEP_SHARE = 0.01;
/** Limiting a topic that has grown by less would relieve no disk. */
const MIN_STEP_BYTES = 4 * 2 ** 20;
/**
 * Other files are the cause if they take more than this multiple of the topics' growth. It is high,
 * because the other replicas of a growing topic may be on the same disk.
 */
const OTHER_BYTES_PER_GROWN_BYTE = 9;
/** A topic is not named while the cycles of others hold this many steps more than when it last grew. */
const MAX_CYCLED_STEPS = 2;

type Sizes = ReadonlyMap<string, number>;

/** What has happened on a disk since the last record. */
export interface SpaceTaken {
  readonly grownBytes: Sizes;
  /** The rest of each topic's change, which retention and compaction are expected to reverse. */
  readonly cycledBytes: Sizes;
  /** These are negative if space was freed. `otherBytes` includes the internal logs. */
  readonly copiedBytes: number;
  readonly otherBytes: number;
}

export class RecentGrowth {
  stepBytes = MIN_STEP_BYTES;
  private earlier: Sizes = new Map();
  private later = new Map<string, number>();
  /** How much more copies and other files have taken lately than the topics' growth accounts for. */
  private excess = { copiedBytes: 0, otherBytes: 0 };
  /** How far the other topics have risen within their cycles since the cause last grew. */
  private cycledBytes = 0;

  /** `cause` stays until something else takes the space, because a first limit may not be enough. */
  constructor(private cause: Grower | null = null) {}

  resize(diskBytes: number): void {
    this.stepBytes = Math.max(MIN_STEP_BYTES, diskBytes * STEP_SHARE);
  }

  record(taken: SpaceTaken, freeBytes: number): void {
    this.findCause(taken, freeBytes);
    const topic = this.cause?.topic;
    if (topic === undefined || (taken.grownBytes.get(topic) ?? 0) > 0) {
      this.cycledBytes = 0;
    } else {
      const risenBytes = sumOf(taken.cycledBytes) - (taken.cycledBytes.get(topic) ?? 0);
      this.cycledBytes = Math.max(0, this.cycledBytes + risenBytes);
    }
  }

  private findCause(taken: SpaceTaken, freeBytes: number): void {
    const grownBytes = sumOf(taken.grownBytes);
    const { copiedBytes, otherBytes } = this.excess;
    this.excess = {
      copiedBytes: Math.max(0, copiedBytes + taken.copiedBytes - grownBytes),
      otherBytes: Math.max(
        0,
        otherBytes + taken.otherBytes - OTHER_BYTES_PER_GROWN_BYTE * grownBytes,
      ),
    };
    if (this.excess.copiedBytes + this.excess.otherBytes >= this.stepBytes) return this.reset();
    if (grownBytes === 0) return;
    for (const [topic, bytes] of taken.grownBytes) {
      this.later.set(topic, bytes + (this.later.get(topic) ?? 0));
    }
    const most = this.mostGrown();
    const isStepOver = sumOf(this.later) >= this.stepBytes;
    if (most.bytes >= this.stepBytes / 2) this.cause = { ...most, freeBytes };
    else if (isStepOver) this.cause = null;
    if (isStepOver) this.endStep();
  }

  /** Forgets a topic that has left the disk, because a later one may get the same name. */
  forget(topic: string): void {
    if (this.cause?.topic === topic) this.cause = null;
    this.earlier = new Map(this.earlier.entries().filter(([name]) => name !== topic));
    this.later.delete(topic);
  }

  /** Returns the cause, unless little of it is left in `topics`, or others have risen after it. */
  grower(topics: Sizes): Grower | null {
    const { cause } = this;
    if (this.cycledBytes >= MAX_CYCLED_STEPS * this.stepBytes) return null;
    return cause !== null && (topics.get(cause.topic) ?? 0) >= this.stepBytes / 2 ? cause : null;
  }

  /** A burst may be many steps long, and must not outweigh the growth that follows it. */
  private endStep(): void {
    const factor = this.stepBytes / sumOf(this.later);
    this.earlier = new Map(
      this.later.entries().map(([topic, bytes]) => [topic, Math.floor(bytes * factor)]),
    );
    this.later = new Map();
  }

  private reset(): void {
    this.cause = null;
    [this.earlier, this.later] = [new Map(), new Map()];
    this.excess = { copiedBytes: 0, otherBytes: 0 };
  }

  private mostGrown(): { readonly topic: string; readonly bytes: number } {
    let most = { topic: "", bytes: 0 };
    for (const topic of new Set([...this.earlier.keys(), ...this.later.keys()])) {
      const bytes = (this.earlier.get(topic) ?? 0) + (this.later.get(topic) ?? 0);
      if (bytes > most.bytes) most = { topic, bytes };
    }
    return most;
  }
}

export function sumOf(sizes: Sizes): number {
  return sizes.values().reduce((sum, bytes) => sum + bytes, 0);
}
