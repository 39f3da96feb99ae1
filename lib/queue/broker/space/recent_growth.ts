/**
 * PURE. This module finds the topic that has taken the space which a disk has lost last. That need
 * not be the largest, which may have been stored for years.
 *
 * It looks back by space instead of time, over one or two steps of growth. The answer therefore
 * holds for any rate, lasts while the disk is full, and soon forgets a restore or a new replica.
 */

/** The growth between two remembered states, as a share of the disk. */
const STEP_SHARE = 0.01;
/** Limiting a topic that has grown by less would relieve no disk. */
const MIN_STEP_BYTES = 4 * 2 ** 20;
/** The topics are measured again when this share of a step has been written. */
const WRITTEN_BETWEEN_RECORDS = 1 / 4;

type Sizes = ReadonlyMap<string, number>;

export interface Grower {
  readonly topic: string;
  readonly bytes: number;
}

export class RecentGrowth {
  private earlier: Sizes | null = null;
  private later: Sizes = new Map();
  /** The last answer before space was freed. A first limit on that topic may not have been enough. */
  private former: string | null = null;
  private stepBytes = MIN_STEP_BYTES;
  private writtenBytes = Infinity;

  noteWrite(bytes: number): void {
    this.writtenBytes += bytes;
  }

  get isDue(): boolean {
    return this.writtenBytes >= this.stepBytes * WRITTEN_BETWEEN_RECORDS;
  }

  record(topics: Sizes, freeBytes: number): void {
    const totalBytes = totalOf(topics);
    this.writtenBytes = 0;
    this.stepBytes = Math.max(MIN_STEP_BYTES, (totalBytes + freeBytes) * STEP_SHARE);
    // The space that was taken since the earlier state has become free again.
    if (this.earlier === null || totalBytes < totalOf(this.earlier)) {
      this.former = this.grower(this.later)?.topic ?? this.former;
      this.earlier = this.later = topics;
    } else if (totalBytes >= totalOf(this.later) + this.stepBytes) {
      [this.earlier, this.later] = [this.later, topics];
    }
  }

  /** Returns the topic that has grown most, if one has grown by half a step, or else the former one. */
  grower(topics: Sizes): Grower | null {
    if (this.earlier === null) return null;
    let most: Grower | null = null;
    for (const [topic, sizeBytes] of topics) {
      const bytes = sizeBytes - (this.earlier.get(topic) ?? 0);
      if (bytes >= (most?.bytes ?? this.stepBytes / 2)) most = { topic, bytes };
    }
    if (most !== null || this.former === null) return most;
    const isLarge = (topics.get(this.former) ?? 0) >= this.stepBytes / 2;
    return isLarge ? { topic: this.former, bytes: 0 } : null;
  }
}

function totalOf(topics: Sizes): number {
  return topics.values().reduce((sum, bytes) => sum + bytes, 0);
}
