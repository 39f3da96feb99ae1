/**
 * This module replays the journal at startup, which restores to the segments the data that only the
 * journal had made durable. It runs before any log is opened, and leaves the segments as if each
 * had been synced directly. New replicas are first restored from their creation records
 * (creation_records.ts).
 *
 * Data is written even if the segment already appears to contain it, because after a failed sync
 * the page cache may show bytes that are not on the disk.
 *
 * Only the newest segment of a directory can lack data, because the others were synced before their
 * successors got their final names. Writes to an older segment, or to a directory that no longer
 * exists, are skipped. A directory number is not reused within one start, and a segment number is
 * not reused within a directory, so a path identifies a file.
 *
 * Afterwards, the sync mark of each log records what is synced. If the journal is corrupt, the mark
 * also covers the data of the corrupt batch, so a segment that lacks that data is reported as
 * `corrupt`.
 *
 * If a crash interrupts the replay, it is repeated from the same journal. Once the start counter
 * has been incremented, the checksum seed changes, so the journal counts as empty, and the segments
 * are synced by then. On a full disk, the journal is removed before the counter is incremented
 * (start_count.ts).
 */

import { removeCreationRecords, restoreReplica, unsyncedReplicas } from "./creation_records.ts";
import { DeferredSyncs } from "../disks/deferred_syncs.ts";
import { type Disk, type DiskFile, FileInUseError, unlessFull } from "../disks/disk.ts";
import type { JournaledWrite, Row } from "./journal_batch.ts";
import { BUFFERED_BYTES, joinedWrites } from "./journal_copies.ts";
import { readJournal } from "./journal_reader.ts";
import type { StoredGroup } from "../directory/groups.ts";
import {
  groupDirectory,
  JOURNAL_DIRECTORY,
  JOURNAL_RESERVE_FILE,
  type SegmentId,
  segmentPath,
  TEMPORARY_SUFFIX,
} from "../directory/layout.ts";
import { unlessCorrupt } from "../recovery/corrupt_file.ts";
import { Reserve } from "../disks/reserve.ts";
import { readHead } from "../segment.ts";
import { listSegments } from "../recovery/segment_chain.ts";
import type { GroupIdentity, LogDirectory } from "../store.ts";
import { readSyncMark, SyncMarkFile } from "../recovery/sync_mark.ts";
import type { Start } from "../directory/start_count.ts";

/** The number of segments that are synced concurrently. */
const CONCURRENT_SYNCS = 128;

/**
 * The replica and start counter under which the journal was written, and the groups that the
 * identity file lists.
 */
interface ReplayOwner extends Start {
  readonly cluster: string | null;
  readonly groups: readonly StoredGroup[] | null;
}

/**
 * Replays the journal of the previous start. The caller must hold the directory's lock. Throws like
 * {@link readJournal}, or `disk_full` or `disk_failed`. It can be repeated until the start counter
 * is incremented.
 */
export function replayJournal(disk: Disk, owner: ReplayOwner): void {
  for (const replica of unsyncedReplicas(disk)) restoreReplica(disk, replica);
  removeCreationRecords(disk);
  for (const segment of writeBack(disk, owner)) {
    segment.sync();
    segment.mark();
  }
}

/** Like {@link replayJournal}, but with concurrent syncs. */
export async function replayConcurrently(disk: Disk, owner: ReplayOwner): Promise<void> {
  const syncs = new DeferredSyncs(disk);
  for (const part of partsOf(unsyncedReplicas(disk), CONCURRENT_SYNCS / 2)) {
    syncs.defer(() => part.forEach((replica) => restoreReplica(syncs, replica)));
    await syncs.flush();
  }
  removeCreationRecords(disk);
  for (const part of partsOf(writeBack(syncs, owner), CONCURRENT_SYNCS)) {
    syncs.defer(() => part.forEach((segment) => segment.sync()));
    await syncs.flush();
    for (const segment of part) segment.mark();
  }
}

function* partsOf<T>(items: readonly T[], size: number): Generator<T[], void, void> {
  for (let from = 0; from < items.length; from += size) yield items.slice(from, from + size);
}

/**
 * Durably removes a journal that no segment needs. It is renamed first, because one of its files
 * without the other looks like corruption. A full disk may refuse even the new name.
 */
export function removeJournal(disk: Disk): void {
  const obsolete = JOURNAL_DIRECTORY + TEMPORARY_SUFFIX;
  if (disk.exists(obsolete)) disk.remove(obsolete);
  if (!disk.exists(JOURNAL_DIRECTORY)) return;
  const isRenamed = unlessFull(() => disk.rename(JOURNAL_DIRECTORY, obsolete), (error) => {
    // A removal would take only the file that is not in use.
    if (error instanceof FileInUseError) throw error;
    return false;
  }) !== false;
  if (!isRenamed) disk.remove(JOURNAL_DIRECTORY);
  disk.syncDirectory("");
  if (isRenamed) disk.remove(obsolete);
}

/** Writes the journal's data into the segments and returns them. The caller must sync them. */
function writeBack(disk: Disk, owner: ReplayOwner): ReplayedSegment[] {
  // This frees the space for the data that was in write buffers when the process ended.
  disk.remove(JOURNAL_RESERVE_FILE);
  const { cluster, groups } = owner;
  const groupsByNumber = new Map(groups?.map(({ number, group }) => [number, group]));
  const byDirectory = new Map<number, ReplayedSegment | null>();
  /** Returns the segment of a row, or null if that segment needs nothing from the journal. */
  const segmentOf = ({ directory: number, segment }: Row) => {
    let newest = byDirectory.get(number);
    if (newest === undefined) {
      const [directory, group] = [groupDirectory(number), groupsByNumber.get(number)];
      const segmentId = listSegments(disk, directory).at(-1);
      const identity = cluster === null || group === undefined ? null : { cluster, group };
      newest = segmentId === undefined
        ? null
        : new ReplayedSegment({ disk, directory, identity }, segmentId);
      byDirectory.set(number, newest);
    }
    return newest?.segmentId.number === segment ? newest : null;
  };
  const modifiedSegments = () =>
    [...byDirectory.values()].flatMap((segment) => segment?.end ? [segment] : []);
  let bufferedBytes = 0;
  readJournal(disk, owner, {
    part: (part) => {
      segmentOf(part)?.add(part);
      bufferedBytes += part.length;
      if (bufferedBytes < BUFFERED_BYTES) return;
      for (const segment of modifiedSegments()) segment.write();
      bufferedBytes = 0;
    },
    lost: (row) => segmentOf(row)?.addLost(row),
  });
  return modifiedSegments();
}

class ReplayedSegment {
  /** The end position of the last write in the journal. */
  end = 0;
  private parts: JournaledWrite[] = [];
  private file: DiskFile | null = null;
  private hasCorruption = false;

  /** `logDir` has no identity if the group is known only from the segment's header. */
  constructor(
    private readonly logDir: LogDirectory<GroupIdentity | null>,
    readonly segmentId: SegmentId,
  ) {}

  add(part: JournaledWrite): void {
    this.parts.push(part);
    this.end = Math.max(this.end, part.position + part.length);
  }

  addLost({ position, length }: Row): void {
    this.end = Math.max(this.end, position + length);
    this.hasCorruption = true;
  }

  /** Writes the buffered parts. */
  write(): void {
    const { parts } = this;
    this.parts = [];
    for (const { position, bytes } of joinedWrites(parts)) {
      const reserve = new Reserve(this.logDir.disk, this.logDir.directory);
      reserve.use(() => this.open().writeAt(position, bytes));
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
    return this.file ??= this.logDir.disk.open(
      segmentPath(this.logDir.directory, this.segmentId),
      "write",
    );
  }

  /**
   * Updates the sync mark. An unreadable header or mark is reported later, when the log is opened.
   */
  mark(): void {
    const { segmentId } = this;
    unlessCorrupt(() => {
      const { cluster, group } = this.logDir.identity ?? readHead(this.logDir, segmentId).header;
      const logDir = { ...this.logDir, identity: { cluster, group } };
      const storedMark = readSyncMark(logDir);
      if (storedMark?.segment === segmentId.number && storedMark.bytes >= this.end) return;
      // Opening the log assumes that the directory entry of a marked segment is durable.
      if (storedMark?.segment !== segmentId.number) logDir.disk.syncDirectory(logDir.directory);
      const mark = new SyncMarkFile(logDir);
      mark.write(segmentId.number, this.end);
      if (this.hasCorruption) mark.sync();
    });
  }
}
