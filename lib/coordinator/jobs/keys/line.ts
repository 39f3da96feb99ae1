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
  dueAtMs(offset: number): number;
}

/** The jobs and the limits of one key, across all partitions of its group. */
export class KeyState {
  /** The jobs in its lines. */
  waiting = 0;
  /** The leased jobs, and the cancelled ones whose workers may still run them. */
  running = 0;
  /** The log time at which this leader last saw a job take one of its slots. */
  slotTakenAtMs = 0;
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

/**
 * The offsets from `at` on, in the order in which they were added. A job that leaves the middle of
 * a line keeps its entry, so only those count whose place is that line.
 */
interface Entries {
  readonly offsets: number[];
  at: number;
}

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
   * The jobs whose keys were known when they became due, and those whose keys had to be read. A read
   * may end after newer jobs have arrived, so the two lists are merged as they are served.
   */
  private arrived: Entries | null = null;
  private read: Entries | null = null;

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
    const arrived = this.firstOf(this.arrived);
    const read = this.firstOf(this.read);
    return this.isReadFirst(read, arrived) ? read! : arrived!;
  }

  add(offset: number, wasRead: boolean): void {
    const list = wasRead ? "read" : "arrived";
    // The first `push` would reserve room for 17 offsets, and many lines never get a second one.
    if (this[list] === null) this[list] = { offsets: [offset], at: 0 };
    else this[list].offsets.push(offset);
    this.size += 1;
  }

  /** Must be called when a job has lost its place in this line. */
  recordRemoval(offset: number): void {
    const { arrived, read } = this;
    this.size -= 1;
    if (arrived?.offsets[arrived.at] === offset) arrived.at += 1;
    if (read?.offsets[read.at] === offset) read.at += 1;
    const entryCount = (arrived?.offsets.length ?? 0) + (read?.offsets.length ?? 0);
    if (entryCount >= 2 * this.size + MIN_STALE_ENTRIES) this.compact();
  }

  /** Yields the offsets of the jobs in their order. An offset may occur twice. */
  *jobs(): Generator<number, void, void> {
    const arrived = this.arrived && { ...this.arrived };
    const read = this.read && { ...this.read };
    for (;;) {
      const next = this.isReadFirst(this.firstOf(read), this.firstOf(arrived)) ? read : arrived;
      if (next === null || next.at === next.offsets.length) return;
      yield next.offsets[next.at++];
    }
  }

  /** Offsets alone would let a job that returns again and again starve the jobs that were read. */
  private isReadFirst(read: number | undefined, arrived: number | undefined): boolean {
    if (read === undefined || arrived === undefined) return read !== undefined;
    return read < arrived || this.queue.dueAtMs(read) < this.queue.dueAtMs(arrived);
  }

  /** Passes the entries of removed jobs, and returns the offset of the next job of a list. */
  private firstOf(list: Entries | null): number | undefined {
    if (list === null) return undefined;
    const { offsets } = list;
    while (list.at < offsets.length && this.places.get(offsets[list.at]) !== this) list.at += 1;
    return offsets.at(list.at);
  }

  private compact(): void {
    let [arrived, read] = [this.arrived, this.read].map((list) =>
      list?.offsets.slice(list.at).filter((one) => this.places.get(one) === this) ?? []
    );
    // A job that has left the line and returned to it has two entries.
    if (arrived.length + read.length > this.size) {
      const unique = new Set(arrived);
      [arrived, read] = [[...unique], [...new Set(read).difference(unique)]];
    }
    this.arrived = arrived.length === 0 ? null : { offsets: arrived, at: 0 };
    this.read = read.length === 0 ? null : { offsets: read, at: 0 };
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
