/**
 * This module repairs a closed segment by rewriting it as a new file, from its readable live
 * entries and from entries that another replica supplies. By log matching, an entry with a given
 * index and term is the same everywhere. The other records (hard states, bases and superseded
 * entries) are dropped, because they are obsolete once their replacements are durable. Supplied
 * entries are held in memory until none is missing and the disk has space for a second copy of the
 * segment. The copy is made in steps, because copying 64 MiB at once would take longer than an
 * election timeout.
 *
 * After a crash before the rename, the corrupt file and its index file are unchanged. That index
 * file must be kept, because without it, opening the log would have to scan the corrupt segment and
 * would fail. After the rename, the old index file states the wrong length and is ignored until the
 * new one replaces it.
 *
 * An entry is live if no later record has replaced it with another entry at the same index.
 */

import { TrilogError } from "../../../base/errors.ts";
import type { Entry, Index } from "../../raft/types.ts";
import { runToCompletion } from "../file_format.ts";
import { countOf, emptiedRecord, type RecordFields, RecordKind } from "../record.ts";
import {
  openSegment,
  recordsIn,
  rewriteSegment,
  type Segment,
  type SegmentFile,
} from "../segment.ts";
import { encodeIndexFile, LogIndex } from "../segment_index.ts";
import type { Damage, LogDirectory } from "../store.ts";

/** Aborts a copy that reached missing entries which have not been supplied yet. */
class MissingEntriesError extends Error {
  constructor(readonly damage: Damage) {
    super("more entries are missing");
  }
}

/**
 * The repair of the closed segment `segmentFile`. It is valid as long as the segment's live entries stay
 * the same.
 */
export class SegmentRepair {
  /** The range of the segment's live entries. Later entries may supersede the end of this range. */
  private readonly first: Index;
  private readonly last: Index;
  /** The last live entry when the repair started, or null if there was none. */
  private readonly lastAtStart: Index | null;
  /** The copy in progress. Its result is the index file of the new segment. */
  private copy: Generator<void, Uint8Array | null, void> | null = null;

  constructor(
    private readonly logDir: LogDirectory,
    private readonly index: LogIndex,
    readonly segmentFile: SegmentFile,
  ) {
    this.first = index.runsOf(segmentFile.number)[0]?.first ?? segmentFile.first;
    this.lastAtStart = this.lastLive();
    this.last = this.lastAtStart ?? segmentFile.first - 1;
  }

  private lastLive(): Index | null {
    return this.index.runsOf(this.segmentFile.number).at(-1)?.last ?? null;
  }

  /**
   * Whether this repair is for the given segment, and none of its entries has been superseded since
   * it started.
   */
  isValidFor(number: number): boolean {
    return number === this.segmentFile.number && this.lastLive() === this.lastAtStart;
  }

  /** Returns the first corrupt range, or null if there is none. */
  find(): Damage | null {
    const old = openSegment(this.logDir, this.segmentFile);
    try {
      return runToCompletion(this.scan(old, []));
    } finally {
      old.file.close();
    }
  }

  /** Discards an unfinished copy. */
  close(): void {
    this.copy?.return(null);
    this.copy = null;
  }

  /**
   * See `RepairableLog.repairWith`. `next` is the following segment, and `writeIndex` receives the new index
   * file.
   */
  repairWith(
    damage: Damage,
    entries: readonly Entry[],
    next: SegmentFile,
    writeIndex: (content: Uint8Array) => void,
  ): Damage | null {
    const supplied = [...damage.supplied, ...entries];
    const first = damage.first + entries.length;
    const last = Math.min(damage.last, this.last);
    if (first <= last) return { ...damage, first, last, supplied };
    const copy = this.copy ?? this.rewrite(supplied, next.first - 1);
    this.copy = null;
    try {
      const step = copy.next();
      if (step.done) writeIndex(step.value!);
      else this.copy = copy;
      return step.done ? null : { ...damage, first, last, supplied };
    } catch (thrown) {
      if (!(thrown instanceof MissingEntriesError)) throw thrown;
      return thrown.damage;
    }
  }

  /** `lastIndexAtClose` is the log's last index at the time the segment was closed. */
  private *rewrite(
    supplied: readonly Entry[],
    lastIndexAtClose: Index,
  ): Generator<void, Uint8Array, void> {
    const { logDir, segmentFile } = this;
    const { number } = segmentFile;
    const old = openSegment(logDir, segmentFile);
    let isOpen = true;
    const close = () => {
      if (!isOpen) return;
      isOpen = false;
      old.file.close();
    };
    try {
      // The free space is checked first, because a copy that fails would temporarily use up the space
      // that all other logs need.
      if ((logDir.disk.freeBytes() ?? Infinity) < segmentFile.bytes) {
        throw new TrilogError("disk_full", `Cannot repair ${old.path}: no space left for a copy`);
      }
      const written = new LogIndex(segmentFile.first - 1, null, old.header.baseMembership, 0);
      // Some file systems refuse to replace an open file, so it is closed as soon as it has been read.
      const content = followedBy(
        this.content(old, supplied, lastIndexAtClose),
        close,
      );
      let records = 1;
      segmentFile.bytes = yield* rewriteSegment(
        logDir,
        old,
        segmentFile.bytes,
        content,
        (record) => {
          written.addRecord(number, record, old.path);
          records += 1;
        },
      );
      this.index.replaceRuns(number, written.runs.filter(({ term }) => term !== 0));
      return encodeIndexFile(
        logDir.identity,
        { number, bytes: segmentFile.bytes, records },
        written,
      );
    } finally {
      close();
    }
  }

  private *content(
    old: Segment,
    supplied: readonly Entry[],
    lastIndexAtClose: Index,
  ): Generator<RecordFields> {
    const remaining = yield* this.scan(old, supplied);
    if (remaining !== null && remaining.first <= remaining.last) {
      throw new MissingEntriesError(remaining);
    }
    if (this.last === lastIndexAtClose) return;
    // The last entries of this segment were superseded, but the next segment's header still starts
    // after them. Emptied entries with term 0 fill that gap.
    const index = Math.min(this.last + 1, lastIndexAtClose);
    yield emptiedRecord({ index, term: 0, timeMs: 0 }, lastIndexAtClose - index + 1);
  }

  /**
   * Yields the live entries in order, from the file or from `supplied`, until it reaches entries
   * that are missing from both. Returns the range of those missing entries. If none is missing, it
   * returns an empty range for a corrupt file and null for an intact one.
   */
  private *scan(
    old: Segment,
    supplied: readonly Entry[],
  ): Generator<RecordFields, Damage | null, void> {
    const { last, segmentFile: { number: segment, bytes } } = this;
    const byIndex = new Map(supplied.map((entry) => [entry.index, entry]));
    let first = this.first;
    function* suppliedBefore(index: Index) {
      for (; first < index && byIndex.has(first); first += 1) yield recordOf(byIndex.get(first)!);
    }
    let isIntact = true;
    for (const record of recordsIn(old, bytes, () => isIntact = false)) {
      if (!this.index.isLive(record, segment) || record.index < first) continue;
      if (first < record.index) yield* suppliedBefore(record.index);
      if (first < record.index) return { segment, first, last: record.index - 1, supplied };
      yield record;
      first += countOf(record);
    }
    yield* suppliedBefore(last + 1);
    return first > last && isIntact ? null : { segment, first, last, supplied };
  }
}

function recordOf({ index, term, kind, timeMs, data }: Entry): RecordFields {
  return { kind: RecordKind.entry, entryKind: kind, index, term, timeMs, payload: data };
}

function* followedBy<T>(values: Iterable<T>, onEnd: () => void): Generator<T> {
  yield* values;
  onEnd();
}
