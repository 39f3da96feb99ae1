/**
 * Repairing a closed segment: it is written again as a new file, with the live entries that can be
 * read and those that another replica gave. By log matching, an entry of that index and term is the
 * same everywhere. Its other records (hard states, bases, superseded entries) count no more, once
 * what superseded them is durable. Entries that were given wait in memory until none is missing and
 * the disk has room for the segment once more. It is copied in steps: 64 MiB at once would take
 * longer than an election timeout.
 *
 * Crash windows: before the new file has the name, the damaged one and its index file are as they
 * were. That index file must stay: without it an opening would have to read the whole segment, and
 * could not. Afterwards it states another length and is not used, until the new one replaces it.
 */

import { TrilogError } from "../../base/errors.ts";
import type { Entry, Index } from "../raft/types.ts";
import { finish } from "./file_format.ts";
import { countOf, emptiedRecord, type RecordFields, RecordKind } from "./record.ts";
import {
  openSegment,
  recordsIn,
  rewriteSegment,
  type Segment,
  type SegmentFile,
} from "./segment.ts";
import { encodeIndexFile, LogIndex } from "./segment_index.ts";
import type { Damage, LogHome } from "./store.ts";

/** Ends a copy that has met entries which nobody has given yet. */
class MoreDamage extends Error {
  constructor(readonly damage: Damage) {
    super("more entries are missing");
  }
}

/** The repair of the closed segment `listed`, for as long as its live entries are the same. */
export class SegmentRepair {
  /** Its live entries. Later ones may supersede them from the end. */
  private readonly first: Index;
  private readonly last: Index;
  /** The same; null where it has none. */
  private readonly lastAtStart: Index | null;
  /** The copy that is under way; it ends with the index file of the new segment. */
  private copy: Generator<void, Uint8Array | null, void> | null = null;

  constructor(
    private readonly home: LogHome,
    private readonly index: LogIndex,
    readonly listed: SegmentFile,
  ) {
    this.first = index.runsOf(listed.number)[0]?.first ?? listed.first;
    this.lastAtStart = this.lastLive();
    this.last = this.lastAtStart ?? listed.first - 1;
  }

  private lastLive(): Index | null {
    return this.index.runsOf(this.listed.number).at(-1)?.last ?? null;
  }

  /** Whether it is of that segment, and nothing of it was superseded since it began. */
  isOf(number: number): boolean {
    return number === this.listed.number && this.lastLive() === this.lastAtStart;
  }

  /** The first damage; null where there is none. */
  find(): Damage | null {
    using old = openSegment(this.home, this.listed);
    return finish(this.walk(old, []));
  }

  /** Drops an unfinished copy. */
  close(): void {
    this.copy?.return(null);
    this.copy = null;
  }

  /**
   * See `LogStore.mend`. `next` is the segment after this one; `writeIndex` gets the index file of
   * the new one.
   */
  mend(
    damage: Damage,
    entries: readonly Entry[],
    next: SegmentFile,
    writeIndex: (content: Uint8Array) => void,
  ): Damage | null {
    const given = [...damage.given, ...entries];
    const first = damage.first + entries.length;
    const last = Math.min(damage.last, this.last);
    if (first <= last) return { ...damage, first, last, given };
    const copy = this.copy ?? this.rewrite(given, next.first - 1);
    this.copy = null;
    try {
      const step = copy.next();
      if (step.done) writeIndex(step.value!);
      else this.copy = copy;
      return step.done ? null : { ...damage, first, last, given };
    } catch (thrown) {
      if (!(thrown instanceof MoreDamage)) throw thrown;
      return thrown.damage;
    }
  }

  /** `closedAt`: where the log ended when the segment was closed. */
  private *rewrite(given: readonly Entry[], closedAt: Index): Generator<void, Uint8Array, void> {
    const { home, listed } = this;
    const { number } = listed;
    using old = openSegment(home, listed);
    // To find that out by writing would take the last room from all other logs, again and again.
    if ((home.disk.freeBytes() ?? Infinity) < listed.bytes) {
      throw new TrilogError("disk_full", `Cannot repair ${old.path}: no space left for a copy`);
    }
    const written = new LogIndex(listed.first - 1, null, old.header.baseMembership, 0);
    const content = this.content(old, given, closedAt);
    let records = 1;
    listed.bytes = yield* rewriteSegment(home, old, listed.bytes, content, (record) => {
      written.addRecord(number, record, old.path);
      records += 1;
    });
    this.index.replaceRuns(number, written.runs.filter(({ term }) => term !== 0));
    return encodeIndexFile(home.identity, { number, bytes: listed.bytes, records }, written);
  }

  private *content(
    old: Segment,
    given: readonly Entry[],
    closedAt: Index,
  ): Generator<RecordFields> {
    const left = yield* this.walk(old, given);
    if (left !== null && left.first <= left.last) throw new MoreDamage(left);
    if (this.last === closedAt) return;
    // The next segment follows superseded entries. Emptied ones of no term stand in for them.
    const index = Math.min(this.last + 1, closedAt);
    yield emptiedRecord({ index, term: 0, timeMs: 0 }, closedAt - index + 1);
  }

  /**
   * The live entries in order, from the file or from `given`, up to the first ones that neither has.
   * Those are the damage; else it is one without entries, or null for a sound file.
   */
  private *walk(
    old: Segment,
    given: readonly Entry[],
  ): Generator<RecordFields, Damage | null, void> {
    const { last, listed: { number: segment, bytes } } = this;
    const byIndex = new Map(given.map((entry) => [entry.index, entry]));
    let first = this.first;
    function* givenBefore(index: Index) {
      for (; first < index && byIndex.has(first); first += 1) yield recordOf(byIndex.get(first)!);
    }
    let isSound = true;
    for (const record of recordsIn(old, bytes, () => isSound = false)) {
      if (!this.index.isLive(record, segment) || record.index < first) continue;
      if (first < record.index) yield* givenBefore(record.index);
      if (first < record.index) return { segment, first, last: record.index - 1, given };
      yield record;
      first += countOf(record);
    }
    yield* givenBefore(last + 1);
    return first > last && isSound ? null : { segment, first, last, given };
  }
}

function recordOf({ index, term, kind, timeMs, data }: Entry): RecordFields {
  return { kind: RecordKind.entry, entryKind: kind, index, term, timeMs, payload: data };
}
