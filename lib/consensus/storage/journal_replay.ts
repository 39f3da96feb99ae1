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
import type { JournalOwner, Part, Row } from "./journal_batch.ts";
import { readJournal } from "./journal_reader.ts";
import type { StoredGroup } from "./groups.ts";
import { groupDirectory, joinPath, segmentName } from "./layout.ts";
import { CorruptFileError } from "./corrupt_file.ts";
import { Reserve } from "./reserve.ts";
import { readHead, type SegmentPlace } from "./segment.ts";
import { listSegments } from "./segment_chain.ts";
import type { GroupIdentity } from "./store.ts";
import { readSyncMark, SyncMarkFile } from "./sync_mark.ts";

/** Bytes that are collected before they are written. */
const COLLECTED_BYTES = 16 * 1024 * 1024;
/** Segments that are synced at the same time. */
const SYNCED_TOGETHER = 128;

/** Whose journal it is, and which groups the identity file names. */
interface ReplayOwner extends JournalOwner {
  readonly cluster?: string | null;
  readonly groups?: readonly StoredGroup[] | null;
}

/**
 * Replays the journal of the last start; the caller holds the directory's lock. Returns the number
 * of segments that it wrote to. Throws what {@link readJournal} throws, `disk_full`, or
 * `disk_failed`; it can be repeated until the next start is counted.
 */
export function replayJournal(disk: Disk, owner: ReplayOwner): number {
  const touched = writeBack(disk, owner);
  for (const segment of touched) segment.finish();
  return touched.length;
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
  const segments = new NewestSegments(disk, owner);
  let collected = 0;
  readJournal(disk, owner, {
    part: (part) => {
      segments.of(part)?.add(part);
      collected += part.length;
      if (collected < COLLECTED_BYTES) return;
      for (const segment of segments.touched()) segment.write();
      collected = 0;
    },
    lost: (row) => segments.of(row)?.miss(row),
  });
  return segments.touched();
}

class NewestSegments {
  private readonly byDirectory = new Map<number, ReplayedSegment | null>();

  private readonly identities: ReadonlyMap<number, GroupIdentity>;

  constructor(private readonly disk: Disk, { cluster = null, groups }: ReplayOwner) {
    const named = cluster === null ? [] : groups ?? [];
    this.identities = new Map(
      named.map(({ number, group }) => [number, { cluster: cluster!, group }]),
    );
  }

  /** The segment that a row belongs to; null where that needs nothing from the journal. */
  of({ directory, segment }: Row): ReplayedSegment | null {
    let newest = this.byDirectory.get(directory);
    if (newest === undefined) {
      const path = groupDirectory(directory);
      const place = listSegments(this.disk, path).at(-1);
      const identity = this.identities.get(directory) ?? null;
      newest = place === undefined ? null : new ReplayedSegment(this.disk, path, place, identity);
      this.byDirectory.set(directory, newest);
    }
    return newest?.place.number === segment ? newest : null;
  }

  touched(): ReplayedSegment[] {
    return [...this.byDirectory.values()].filter((segment) => segment !== null && segment.end > 0)
      .map((segment) => segment!);
  }
}

class ReplayedSegment {
  /** Where the last bytes end that were in the journal. */
  end = 0;
  private parts: Part[] = [];
  private file: DiskFile | null = null;
  private hasRot = false;

  constructor(
    private readonly disk: Disk,
    private readonly directory: string,
    readonly place: SegmentPlace,
    /** Of its group; null where only the segment names it. */
    private readonly identity: GroupIdentity | null,
  ) {}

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
      const reserve = new Reserve(this.disk, this.directory);
      reserve.use(() => this.open().writeAt(parts[from].position, bytes));
    }
  }

  finish(): void {
    this.sync();
    this.mark();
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
    const { number, first } = this.place;
    return this.file ??= this.disk.open(
      joinPath(this.directory, segmentName(number, first)),
      "write",
    );
  }

  private namedIdentity(): GroupIdentity {
    const { header } = readHead(this.disk, this.directory, this.place, null);
    return { cluster: header.cluster, group: header.group };
  }

  /** A log whose header or mark cannot be read is judged when it is opened. */
  mark(): void {
    const { disk, directory, place } = this;
    try {
      const identity = this.identity ?? this.namedIdentity();
      const stated = readSyncMark(disk, directory, identity);
      if (stated?.segment === place.number && stated.bytes >= this.end) return;
      // Opening the log takes a marked segment's name for durable.
      if (stated?.segment !== place.number) disk.syncDirectory(directory);
      const mark = new SyncMarkFile(disk, directory, identity);
      mark.write(place.number, this.end);
      if (this.hasRot) mark.sync();
    } catch (thrown) {
      if (!(thrown instanceof CorruptFileError)) throw thrown;
    }
  }
}

function follows(part: Part, before: Part): boolean {
  return part.position === before.position + before.length;
}
