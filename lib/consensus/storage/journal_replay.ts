/**
 * After a start: segments get back what only the journal had made durable. Runs before any log is
 * opened, and leaves the segments as if each had been synced by itself.
 *
 * The bytes are written even where the segment shows them already: after a failed sync the system's
 * cache may show bytes that the disk does not have.
 *
 * Only the newest segment of a directory may lack bytes: the others were synced before their
 * successors got their names. What belongs to an older segment, or to a directory that is gone, is
 * passed over. A directory's number is not used twice in one start, nor is a segment's in a
 * directory, so a file of the same path is the same file.
 *
 * Afterwards the mark of each log states what is synced. Where the journal has rotted, the mark
 * states what was in the damaged batch as well: a segment that lacks it is then found `corrupt`.
 *
 * Crash windows: a replay that is interrupted is done again, from the same journal. Once the next
 * start is counted the journal is empty by its seed, and the segments are synced. On a full disk
 * the journal is removed before the start is counted (start_count.ts).
 */

import { concatBytes } from "../../base/bytes.ts";
import { DeferredSyncs } from "./deferred_syncs.ts";
import type { Disk, DiskFile } from "./disk.ts";
import type { Part, Row } from "./journal_batch.ts";
import { readJournal } from "./journal_reader.ts";
import type { StoredGroup } from "./groups.ts";
import { groupDirectory, segmentPath, type SegmentPlace } from "./layout.ts";
import { unlessCorrupt } from "./corrupt_file.ts";
import { Reserve } from "./reserve.ts";
import { readHead } from "./segment.ts";
import { listSegments } from "./segment_chain.ts";
import type { GroupIdentity, LogHome } from "./store.ts";
import { readSyncMark, SyncMarkFile } from "./sync_mark.ts";
import type { Start } from "./start_count.ts";

/** Bytes that are collected before they are written. */
const COLLECTED_BYTES = 16 * 1024 * 1024;
/** Segments that are synced at the same time. */
const SYNCED_TOGETHER = 128;

/** Whose journal it is, and which groups the identity file names. */
interface ReplayOwner extends Start {
  readonly cluster: string | null;
  readonly groups: readonly StoredGroup[] | null;
}

/**
 * Replays the journal of the last start; the caller holds the directory's lock. Throws what
 * {@link readJournal} throws, `disk_full`, or `disk_failed`; it can be repeated until the next start
 * is counted.
 */
export function replayJournal(disk: Disk, owner: ReplayOwner): void {
  for (const segment of writeBack(disk, owner)) {
    segment.sync();
    segment.mark();
  }
}

/** The same with many syncs at a time. */
export async function replayTogether(disk: Disk, owner: ReplayOwner): Promise<void> {
  const syncs = new DeferredSyncs(disk);
  const touched = writeBack(syncs, owner);
  for (let from = 0; from < touched.length; from += SYNCED_TOGETHER) {
    const part = touched.slice(from, from + SYNCED_TOGETHER);
    syncs.defer(() => part.forEach((segment) => segment.sync()));
    await syncs.settle();
    for (const segment of part) segment.mark();
  }
}

/** Writes what the journal has into the segments, which are to be synced then. */
function writeBack(disk: Disk, owner: ReplayOwner): ReplayedSegment[] {
  const { cluster, groups } = owner;
  const named = new Map(groups?.map(({ number, group }) => [number, group]));
  const byDirectory = new Map<number, ReplayedSegment | null>();
  /** The segment that a row belongs to; null where that needs nothing from the journal. */
  const segmentOf = ({ directory: number, segment }: Row) => {
    let newest = byDirectory.get(number);
    if (newest === undefined) {
      const [directory, group] = [groupDirectory(number), named.get(number)];
      const place = listSegments(disk, directory).at(-1);
      const identity = cluster === null || group === undefined ? null : { cluster, group };
      newest = place === undefined
        ? null
        : new ReplayedSegment({ disk, directory, identity }, place);
      byDirectory.set(number, newest);
    }
    return newest?.place.number === segment ? newest : null;
  };
  const touched = () => [...byDirectory.values()].flatMap((one) => one?.end ? [one] : []);
  let collected = 0;
  readJournal(disk, owner, {
    part: (part) => {
      segmentOf(part)?.add(part);
      collected += part.length;
      if (collected < COLLECTED_BYTES) return;
      for (const segment of touched()) segment.write();
      collected = 0;
    },
    lost: (row) => segmentOf(row)?.miss(row),
  });
  return touched();
}

class ReplayedSegment {
  /** Where the last bytes end that were in the journal. */
  end = 0;
  private parts: Part[] = [];
  private file: DiskFile | null = null;
  private hasRot = false;

  /** `home` has no identity where only the segment names its group. */
  constructor(private readonly home: LogHome<GroupIdentity | null>, readonly place: SegmentPlace) {}

  add(part: Part): void {
    this.parts.push(part);
    this.end = Math.max(this.end, part.position + part.length);
  }

  miss({ position, length }: Row): void {
    this.end = Math.max(this.end, position + length);
    this.hasRot = true;
  }

  /** Writes what was collected, parts that follow each other at once. */
  write(): void {
    const { parts } = this;
    this.parts = [];
    for (let from = 0, to = 1; from < parts.length; from = to, to += 1) {
      while (to < parts.length && follows(parts[to], parts[to - 1])) to += 1;
      const bytes = concatBytes(parts.slice(from, to).map((part) => part.bytes));
      const reserve = new Reserve(this.home.disk, this.home.directory);
      reserve.use(() => this.open().writeAt(parts[from].position, bytes));
    }
  }

  sync(): void {
    this.write();
    const file = this.open();
    try {
      file.syncNow();
    } finally {
      file.close();
    }
  }

  private open(): DiskFile {
    return this.file ??= this.home.disk.open(segmentPath(this.home.directory, this.place), "write");
  }

  /** A log whose header or mark cannot be read is judged when it is opened. */
  mark(): void {
    const { place } = this;
    unlessCorrupt(() => {
      const { cluster, group } = this.home.identity ?? readHead(this.home, place).header;
      const home = { ...this.home, identity: { cluster, group } };
      const stated = readSyncMark(home);
      if (stated?.segment === place.number && stated.bytes >= this.end) return;
      // Opening the log takes a marked segment's name for durable.
      if (stated?.segment !== place.number) home.disk.syncDirectory(home.directory);
      const mark = new SyncMarkFile(home);
      mark.write(place.number, this.end);
      if (this.hasRot) mark.sync();
    });
  }
}

function follows(part: Part, before: Part): boolean {
  return part.position === before.position + before.length;
}
