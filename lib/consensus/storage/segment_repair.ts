/**
 * Repairing a closed segment: it is written again as a new file, with the live entries that can be
 * read and those that another replica gave. By log matching, an entry of that index and term is the
 * same everywhere. Its other records (hard states, bases, superseded entries) count no more, once
 * what superseded them is durable. Entries that were given wait in memory until none is missing and
 * the disk has room for the segment once more. The copy keeps the process for 0.4 s with 64 MiB.
 *
 * Crash windows: before the new file has the name, the damaged one and its index file are as they
 * were. That index file must stay: without it an opening would have to read the whole segment, and
 * could not. Afterwards it states another length and is not used, until the new one replaces it.
 */

import { TrilogError } from "../../base/errors.ts";
import type { Entry, Index } from "../raft/types.ts";
import type { Disk } from "./disk.ts";
import { countOf, emptiedRecord, type RecordFields, RecordKind } from "./record.ts";
import {
  openSegment,
  recordsIn,
  rewriteSegment,
  type Segment,
  type SegmentFile,
} from "./segment.ts";
import { encodeIndexFile, LogIndex } from "./segment_index.ts";
import type { Damage, GroupIdentity } from "./store.ts";

/** Ends a copy that has met entries which nobody has given yet. */
class MoreDamage extends Error {
  constructor(readonly damage: Damage) {
    super("more entries are missing");
  }
}

/** One step in the repair of the closed segment `listed`. */
export class SegmentRepair {
  /** Its live entries. Later ones may supersede them from the end, between two steps. */
  private readonly first: Index;
  private readonly last: Index;

  constructor(
    private readonly disk: Disk,
    private readonly directory: string,
    private readonly identity: GroupIdentity,
    private readonly index: LogIndex,
    private readonly listed: SegmentFile,
  ) {
    const runs = index.runsOf(listed.number);
    this.first = runs[0]?.first ?? listed.first;
    this.last = runs.at(-1)?.last ?? listed.first - 1;
  }

  /** The first damage; null where there is none. */
  find(): Damage | null {
    return this.open((old) => this.walk(old, [], () => {}));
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
    return this.open((old) => {
      // To find that out by writing would take the last room from all other logs, again and again.
      if ((this.disk.freeBytes() ?? Infinity) < this.listed.bytes) {
        throw new TrilogError("disk_full", `Cannot repair ${old.path}: no space left for a copy`);
      }
      try {
        writeIndex(this.rewrite(old, given, next.first - 1));
        return null;
      } catch (thrown) {
        if (!(thrown instanceof MoreDamage)) throw thrown;
        return thrown.damage;
      }
    });
  }

  /** `closedAt`: where the log ended when the segment was closed. Returns its index file. */
  private rewrite(old: Segment, given: readonly Entry[], closedAt: Index): Uint8Array {
    const { disk, directory, listed, last } = this;
    const { number } = listed;
    const written = new LogIndex(listed.first - 1, null, old.header.baseMembership, 0);
    let records = 1;
    listed.bytes = rewriteSegment(disk, directory, old, listed.bytes, (add) => {
      const take = (record: RecordFields) => {
        written.addRecord(number, add(record), old.path);
        records += 1;
      };
      const left = this.walk(old, given, take);
      if (left !== null && left.first <= left.last) throw new MoreDamage(left);
      if (last === closedAt) return;
      // The next segment follows superseded entries. Emptied ones of no term stand in for them.
      const index = Math.min(last + 1, closedAt);
      take(emptiedRecord({ index, term: 0, timeMs: 0 }, closedAt - index + 1));
    });
    this.index.replaceRuns(number, written.runs.filter(({ term }) => term !== 0));
    return encodeIndexFile(this.identity, { number, bytes: listed.bytes, records }, written);
  }

  /**
   * Gives `take` the live entries in order, from the file or from `given`, up to the first ones that
   * neither has. Those are the damage; else it is one without entries, or null for a sound file.
   */
  private walk(
    old: Segment,
    given: readonly Entry[],
    take: (record: RecordFields) => void,
  ): Damage | null {
    const { number: segment, bytes } = this.listed;
    const byIndex = new Map(given.map((entry) => [entry.index, entry]));
    let first = this.first;
    const reaches = (index: Index) => {
      for (; first < index && byIndex.has(first); first += 1) take(recordOf(byIndex.get(first)!));
      return first >= index;
    };
    let isSound = true;
    for (const record of recordsIn(old, bytes, () => isSound = false)) {
      if (!this.index.isLive(record, segment) || record.index < first) continue;
      if (!reaches(record.index)) return { segment, first, last: record.index - 1, given };
      take(record);
      first += countOf(record);
    }
    return reaches(this.last + 1) && isSound ? null : { segment, first, last: this.last, given };
  }

  private open<T>(use: (old: Segment) => T): T {
    const old = openSegment(this.disk, this.directory, this.listed, this.identity);
    try {
      return use(old);
    } finally {
      old.file.close();
    }
  }
}

function recordOf({ index, term, kind, timeMs, data }: Entry): RecordFields {
  return { kind: RecordKind.entry, entryKind: kind, index, term, timeMs, payload: data };
}
