/**
 * PURE. This module defines a line, which lists the due jobs of one key in one queue of a share
 * partition, the state of its key, and the order in which lines are served.
 */

import type { OffsetMap } from "../dispatch/offset_map.ts";
import type { RateLimit } from "../limits/rate_limit.ts";
import type { KeyName } from "./key_names.ts";

/** What a line and its key need of their queue. */
export interface LineQueue {
  readonly number: number;
  readonly lines: Record<"add" | "delete" | "update", (line: Line) => void>;
  jobCount: number;
}

/** The jobs and the limits of one key, across all partitions of its group. */
export class KeyState {
  /** The jobs in its lines. */
  waiting = 0;
  /** The leased jobs, and the cancelled ones whose workers may still run them. */
  running = 0;
  cancelled = 0;
  upcoming = 0;
  /** Whether it is at one of its limits. */
  isLimited = false;
  lines: readonly Line[] = [];
  /** It outlasts the key's jobs by one period, unless it moves to `shared_counters.ts` earlier. */
  rate: RateLimit | null = null;
  rateBytes = 0;
  /** A time that is not before the last start. */
  startedAtMs = 0;
  /** Whether a wake-up for its rate is scheduled. */
  isSleeping = false;

  constructor(readonly name: KeyName) {}

  get jobCount(): number {
    return this.waiting + this.running + this.upcoming;
  }

  get isUnused(): boolean {
    return this.jobCount === 0 && this.rate === null;
  }

  lineIn(queue: LineQueue): Line | undefined {
    return this.lines.find((line) => line.queue === queue);
  }
}

/** A job that is running, or that becomes due within seconds. */
export interface JobOutsideLine {
  readonly state: "running" | "upcoming";
  readonly key: KeyState;
}

/** Where a job whose key is known stands. */
export type Place = Line | JobOutsideLine;

/** A line is not compacted until it has this many entries of removed jobs. */
const MIN_STALE_ENTRIES = 16;

export class Line {
  readonly state = "due";
  size = 0;
  /** The position in the heap of its queue. */
  index = -1;
  /** The number of jobs that have started since the read `startsSinceRead` of its queue. */
  starts = 0;
  startsSinceRead = -1;
  /** Whether jobs of this line have found no room in it, so that later ones must not overtake them. */
  hasOverflow = false;
  /**
   * The offsets from `at` on, in the order of their arrival. A job that leaves the middle of the
   * line keeps its entry, so only those count whose place is this line.
   */
  private offsets: number[] = [];
  private at = 0;

  /** The line with the lower `turn` is served first, and then that with the lower `sequence`. */
  constructor(
    readonly key: KeyState,
    readonly queue: LineQueue,
    private readonly places: OffsetMap<Place>,
    public turn: number,
    public sequence: number,
  ) {}

  /** The offset of the next job. The line must not be empty. */
  get first(): number {
    this.at = this.entryFrom(this.at);
    return this.offsets[this.at];
  }

  add(offset: number): void {
    // The first `push` would reserve room for 17 offsets, and many lines never get a second one.
    if (this.offsets.length === 0) this.offsets = [offset];
    else this.offsets.push(offset);
    this.size += 1;
  }

  /** Must be called when a job has lost its place in this line. */
  recordRemoval(offset: number): void {
    this.size -= 1;
    if (this.offsets[this.at] === offset) this.at += 1;
    if (this.offsets.length < 2 * this.size + MIN_STALE_ENTRIES) return;
    const kept = this.offsets.slice(this.at).filter((one) => this.places.get(one) === this);
    // A job that has left the line and returned to it has two entries.
    this.offsets = kept.length === this.size ? kept : [...new Set(kept)];
    this.at = 0;
  }

  /** Yields the offsets of the jobs in their order. An offset may occur twice. */
  *jobs(): Generator<number, void, void> {
    const { offsets } = this;
    for (let at = this.entryFrom(this.at); at < offsets.length; at = this.entryFrom(at + 1)) {
      yield offsets[at];
    }
  }

  private entryFrom(at: number): number {
    const { offsets, places } = this;
    while (at < offsets.length && places.get(offsets[at]) !== this) at += 1;
    return at;
  }
}

/**
 * Returns a negative number if the left line is served first. Plain round robin would let a key with
 * slow jobs occupy every worker, so the key with fewer running jobs precedes.
 */
export function compareLines(left: Line, right: Line): number {
  return Number(left.key.isLimited) - Number(right.key.isLimited) ||
    left.key.running - right.key.running || left.turn - right.turn ||
    left.sequence - right.sequence;
}
