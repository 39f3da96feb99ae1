/**
 * PURE. This module finds the topic that has taken the space which a disk has lost last. That need
 * not be the largest, which may have been stored for years.
 *
 * It looks back by space instead of time, over one or two steps of growth. The answer therefore
 * holds for any rate, and soon forgets a restore or a new replica.
 */

/** The growth between two remembered states, as a share of the disk. */
const STEP_SHARE = 0.01;
/** Limiting a topic that has grown by less would relieve no disk. */
const MIN_STEP_BYTES = 4 * 2 ** 20;
/** The topics are measured again when this share of a step has been written. */
const WRITTEN_BETWEEN_RECORDS = 1 / 4;
/**
 * A topic is not the cause if it has taken less of the lost space than this. The share is low, because
 * its other replicas may be on the same disk.
 */
const MIN_SHARE_OF_LOSS = 0.1;

type Sizes = ReadonlyMap<string, number>;

interface DiskState {
  readonly topics: Sizes;
  readonly totalBytes: number;
  readonly freeBytes: number;
}

export interface Grower {
  readonly topic: string;
  readonly bytes: number;
}

export class RecentGrowth {
  private states: { readonly earlier: DiskState; readonly later: DiskState } | null = null;
  /** It stays until something else takes the space, because a first limit may not be enough. */
  private cause: Grower | null = null;
  private stepBytes = MIN_STEP_BYTES;
  private writtenBytes = Infinity;

  noteWrite(bytes: number): void {
    this.writtenBytes += bytes;
  }

  get isDue(): boolean {
    return this.writtenBytes >= this.stepBytes * WRITTEN_BETWEEN_RECORDS;
  }

  record(topics: Sizes, freeBytes: number): void {
    const totalBytes = topics.values().reduce((sum, bytes) => sum + bytes, 0);
    const now = { topics, totalBytes, freeBytes };
    this.writtenBytes = 0;
    this.stepBytes = Math.max(MIN_STEP_BYTES, (totalBytes + freeBytes) * STEP_SHARE);
    // The space that was taken since the earlier state has become free again.
    if (this.states === null || totalBytes < this.states.earlier.totalBytes) {
      this.states = { earlier: now, later: now };
    } else if (totalBytes >= this.states.later.totalBytes + this.stepBytes) {
      this.states = { earlier: this.states.later, later: now };
    }
    const { earlier } = this.states;
    const lostBytes = earlier.freeBytes - freeBytes;
    const most = mostGrown(earlier.topics, topics);
    if (lostBytes >= this.stepBytes && most.bytes < lostBytes * MIN_SHARE_OF_LOSS) {
      this.cause = null;
      this.states = { earlier: now, later: now };
    } else if (most.bytes >= this.stepBytes / 2) this.cause = most;
  }

  /** Returns the cause as of the last record, unless little of it is left in `topics`. */
  grower(topics: Sizes): Grower | null {
    const { cause } = this;
    return cause !== null && (topics.get(cause.topic) ?? 0) >= this.stepBytes / 2 ? cause : null;
  }
}

function mostGrown(before: Sizes, after: Sizes): Grower {
  let most: Grower = { topic: "", bytes: 0 };
  for (const [topic, sizeBytes] of after) {
    const bytes = sizeBytes - (before.get(topic) ?? 0);
    if (bytes > most.bytes) most = { topic, bytes };
  }
  return most;
}
