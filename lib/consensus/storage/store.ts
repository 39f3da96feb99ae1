/**
 * Each Raft group stores one ordered log of entries and hard states, plus its snapshots. A replica
 * owns the whole `LogStore`, which consists of one interface for each of its roles, so that a
 * collaborator can ask for only those that it uses. `segment_log.ts` implements it with files.
 *
 * The base of a log is the snapshot after which the log starts.
 */

import type {
  Entry,
  HardState,
  Index,
  InitialState,
  Membership,
  SnapshotMeta,
  Term,
} from "../raft/types.ts";
import type { Disk } from "./disks/disk.ts";
import type {
  HistoryFile,
  HistoryFileId,
  HistorySource,
} from "../../base/encoding/history_references.ts";

/**
 * A corrupt part of a segment, described by the entries that it held and that are still in the log.
 */
export interface Damage {
  /** The number of the segment. */
  readonly segment: number;
  /** The range of missing entries. It is empty if `last` is below `first`. */
  readonly first: Index;
  readonly last: Index;
  /** The entries of the segment that other replicas have already supplied. */
  readonly supplied: readonly Entry[];
}

/** A segment that holds entries. */
export interface SegmentStart {
  /** The index of the segment's first entry. */
  readonly first: Index;
  readonly bytes: number;
}

/** The permanent identity of a group. It is stored in every file and is part of every checksum. */
export interface GroupIdentity {
  /** The cluster id, which has 16 hexadecimal digits. */
  readonly cluster: string;
  /**
   * The Raft group id, such as `atm` or `p/42/0`. It is never reused and has at most 249 bytes of
   * UTF-8.
   */
  readonly group: string;
  /**
   * The replica that owns the directory. It is stored in every segment header, and segments of
   * other replicas are refused. Tools that read any replica's files omit it. Segments of format
   * version 1 name no replica and are accepted.
   */
  readonly replica?: string | undefined;
}

/** The location of a group's files, and the identity that they must have. */
export interface LogDirectory<Identity = GroupIdentity> {
  readonly disk: Disk;
  /** The path relative to the disk's root. */
  readonly directory: string;
  readonly identity: Identity;
}

/**
 * The state that was recovered when a log was opened. The replica, which owns the state machine,
 * supplies `applied`.
 */
export type RecoveredState = Omit<InitialState, "applied">;

/** The limits that close a segment before it reaches its configured size. A new log has none. */
export interface SegmentLimits {
  /**
   * A segment is closed when the timestamps of its entries would span this many milliseconds, so
   * that entries can be deleted by age. With 0, segments roll by size only.
   */
  readonly rollAfterMs: number;
  /**
   * The log's retention size, or 0 for no limit. A segment is limited to an eighth of that size or
   * to 1 MiB, whichever is larger, so that the log exceeds its retention size only slightly.
   */
  readonly retainedBytes: number;
}

/**
 * Runs an append, so that the log's owner can choose which reserved space it may use. `isElection`
 * says that the append stores a term, a vote or a leader's no-op, and no other entry.
 */
export type AppendWrapper = (
  entries: readonly Entry[],
  append: () => void,
  isElection: boolean,
) => void;

/** Decides when a segment that is too old is rolled. */
export interface RollPacing {
  /**
   * Called before an entry is appended for which the active segment is too old. Unless this method
   * calls `roll`, the entry goes into that segment. `mayWait` is false if that would prolong the
   * life of the older entries noticeably.
   */
  onRollDue(roll: () => void, mayWait: boolean): void;
}

/**
 * The log and snapshots of one group. If durable bytes are found to be corrupt, opening throws a
 * `corrupt` error that names the file and offset. The replica must then neither vote nor count
 * toward a quorum, and is rebuilt from its peers under a new identity.
 */
export interface LogStore extends EntryLog, LogSegments, RepairableLog, LogBase, SnapshotStore {
  readonly identity: GroupIdentity;
  /** The state that was recovered at opening, all of which is durable. */
  readonly recovered: RecoveredState;
  /** Installs the only wrapper of this log. Without one, each append runs directly. */
  wrapAppends(wrapper: AppendWrapper): void;
  /** Runs a small write that the log depends on. On a full disk, it may use the log's reserve. */
  withReserve(write: () => void): void;
  /**
   * Records the log's synced position in a separate file, so that corruption at the end of the log
   * can be distinguished from bytes that were never synced. It also flushes the log's write buffer.
   * It is cheap and does not sync. Call it when the log becomes idle, and once per second while it
   * is busy. Returns false if disk space or file descriptors have run out, and must then be called
   * again later.
   */
  mark(): boolean;
  /**
   * Throws `corrupt` if another program has deleted or replaced the segment that is being written. It
   * makes no system call unless the log has been written since the last call.
   */
  requireInPlace(): void;
  /**
   * Syncs the log and its sync mark, and closes it. The store must not be used afterwards. If the
   * sync must wait for space, this throws `disk_full`, and the store is closed nevertheless.
   */
  close(): void;
}

/** The entries and hard states of a log, which is all that Raft's replication needs. */
export interface EntryLog {
  /** Returns the lowest index that `read` can return, or the last index + 1 if the log is empty. */
  firstIndex(): Index;
  lastIndex(): Index;
  /**
   * Returns the term of the entry at `index`, or of the snapshot that ends there, or null outside
   * the log.
   */
  termAt(index: Index): Term | null;

  /**
   * Appends a hard state and then entries. The entries must be consecutive. If the first is at or
   * below the last index, they replace the log from there. The data can be read when this returns,
   * but is durable only after `sync`. The log may roll to a new segment. Throws `disk_full`, in
   * which case nothing was appended and the call can be retried, or `disk_failed`.
   */
  append(hardState: HardState | null, entries: readonly Entry[]): void;
  /**
   * Resolves when everything appended before this call is durable. Each log has one sync in flight,
   * and calls made in the meantime share the next one (group commit). After a rejection
   * (`disk_failed`) the process must exit, because a later fsync would report success for lost
   * pages.
   */
  sync(): Promise<void>;
  /**
   * Syncs synchronously, for a caller with nothing else to do. Do not call it while a `sync` is in
   * flight.
   */
  syncNow(): void;

  /**
   * Returns the entries from `from` on that fit into `maxBytes` of data, but at least one. The
   * result is empty if `from` is outside the log. It stops before corrupt bytes, and throws
   * `corrupt` if the first entry is unreadable. The caller owns the returned bytes and may modify
   * them. If `isStrict` is true, the first entry must fit too.
   */
  read(from: Index, maxBytes: number, isStrict?: boolean): Entry[];
}

/** The division of a log into segments, which are the unit of deletion. */
export interface LogSegments {
  readonly segmentLimits: SegmentLimits;
  /** Replaces both limits, with effect from the next `append`. They are not stored. */
  limitSegments(limits: SegmentLimits): void;
  /** Installs the only pacing of this log. Without one, a segment that is too old rolls at once. */
  paceRolls(pacing: RollPacing): void;
  /**
   * Returns whether an entry with this timestamp belongs into a new segment because of
   * `rollAfterMs`. It may throw like `read`.
   */
  isTooOldFor(timeMs: number): boolean;
  /** Closes the active segment and starts an empty one. Throws like `append`. */
  roll(): void;
  /** Does in the background most of the disk work for which {@link roll} would block the process. */
  prepareRoll(): Promise<void>;
  /**
   * Returns every segment that holds entries, in ascending order. The last one is being written,
   * unless an empty segment follows it.
   */
  segmentStarts(): readonly SegmentStart[];
  /** Returns the total size of the segment files. */
  bytes(): number;
  /** Returns the size of the segment that is being written, which may hold no entry. */
  activeSegmentBytes(): number;
  /** Returns the size at which the active segment is closed. */
  fullSegmentBytes(): number;
}

/** Finds the corrupt parts of a log, and fills them with the entries of another replica. */
export interface RepairableLog {
  /**
   * Returns the first unreadable range in the segment that contains `index`, or null if the segment
   * is intact. It reads the whole segment, and closes it first if it is the active one. Throws
   * `corrupt` if even the header is unreadable, or `disk_full`.
   */
  findDamage(index: Index): Damage | null;
  /**
   * Verifies the synced bytes of the segment that is being written, including its header and hard
   * states. Each step yields its cost, as a number of bytes. The steps end if the log rolls or is
   * closed. A step throws `corrupt`, or `disk_full` if no file descriptor is free.
   */
  checkNewestSegment(): Generator<number, void, void>;
  /** Reads the headers of all segments. Returns false if one is unreadable, so that the log may not open. */
  hasReadableHeaders(): boolean;
  /** Rewrites the damaged bytes of which the journal has a copy, and returns whether there were any. */
  restoreFromJournal(): boolean;
  /**
   * Repairs a segment with entries from another replica, starting at `damage.first`. Their terms
   * must match `termAt`. Returns the range that is still missing. Once no entry is missing,
   * the returned range is empty, and each further call copies one part of the segment. Returns null
   * when the segment is repaired or was deleted. Throws `disk_full`, after which the call can be
   * retried, or `disk_failed`.
   */
  repairWith(damage: Damage, entries: readonly Entry[]): Damage | null;
}

/** Moves the start of a log forward to a stored snapshot. */
export interface LogBase {
  /**
   * Appends a record that makes `base` the start of the log. Returns false if it is not newer than
   * the current base. `base` must describe a stored snapshot, which is then sent to followers and
   * becomes `recovered.snapshot` at the next opening. After a later `sync` has resolved, each call
   * of {@link dropSegment} deletes one whole segment below the base, and returns false if none is
   * left. It throws `disk_full` if another program has the segment open.
   */
  recordBase(base: SnapshotMeta): boolean;
  dropSegment(): boolean;
  /**
   * Atomically and durably replaces the log with an installed snapshot (paper figure 13, step 7)
   * and the given hard state. The entries after `meta.last` are kept if the log has a matching term
   * at that index (step 6). The snapshot must already be stored.
   */
  adoptSnapshot(meta: SnapshotMeta, hardState: HardState): void;
}

/** The snapshots of one group. */
export interface SnapshotStore {
  /** The files that several snapshots share. */
  readonly history: HistoryStore;
  /** Returns the stored snapshots in ascending order of index. */
  snapshots(): readonly SnapshotMeta[];
  /** Starts writing a snapshot. It is not visible until `publish`. */
  beginSnapshot(meta: SnapshotMeta): SnapshotWriter;
  /** Opens a stored snapshot for reading, or returns null if there is none at that index. */
  openSnapshot(index: Index): SnapshotReader | null;
  /** Like {@link openSnapshot}, but includes the history files (see `history_transfer.ts`). */
  exportSnapshot(index: Index): SnapshotReader | null;
  /** Removes a stored snapshot, which must not be the log's base. */
  removeSnapshot(index: Index): void;
  /**
   * Removes a snapshot in steps. It is unlisted at once, and each call of the returned function
   * frees part of its space, until the function returns false.
   */
  retireSnapshot(index: Index): () => boolean;
}

/**
 * Writes a snapshot in steps, so that a large one does not block the process. Call `write`, then
 * `end` and `sync`, then `check` until it returns true, and finally `publish`. Any failure discards
 * what was written. Throws `disk_full` or `disk_failed`.
 */
export interface SnapshotWriter {
  readonly meta: SnapshotMeta;
  /** The number of bytes written so far. An interrupted transfer resumes at this offset. */
  readonly size: number;
  /** Appends part of the state. A part should not exceed a few hundred KiB. */
  write(part: Uint8Array): void;
  /** Writes the remaining data and the trailer. */
  end(): void;
  /** Resolves when everything written before the call is durable. */
  sync(): Promise<void>;
  /**
   * Reads one part back and verifies it. Returns true when everything is verified. Throws `corrupt`
   * on a mismatch.
   */
  check(): boolean;
  /** Durably renames the verified file to its final name, which makes the snapshot visible. */
  publish(): void;
  /** Runs all steps from `end` to `publish` synchronously, for a caller with nothing else to do. */
  commit(): void;
  /** Discards what was written. It has no effect after `publish`. */
  abort(): void;
}

export interface HistoryStore extends HistorySource {
  /** Whether a snapshot is being received. No stored snapshot names its files yet. */
  readonly isImporting: boolean;
  /** Starts the import of a snapshot. The returned function ends it, and must be called once. */
  beginImport(): () => void;
  /** Returns the files in ascending order of index. */
  list(): HistoryFileId[];
  has(file: HistoryFileId): boolean;
  hasRoomFor(file: HistoryFile): boolean;
  begin(file: HistoryFileId): SnapshotWriter;
  /** Makes the names of the files durable, which must precede any snapshot that refers to them. */
  syncNames(): void;
  /** If the file is in use, a later trim removes it. */
  remove(file: HistoryFileId): void;
}

export interface SnapshotReader extends Disposable {
  readonly meta: SnapshotMeta;
  /** The size of the state machine's state. */
  readonly size: number;
  /** Returns up to `length` bytes at `offset`. Throws `corrupt` if a checksum is wrong. */
  read(offset: number, length: number): Uint8Array;
  /** Yields the whole state in parts, of a few hundred KiB each by default. */
  parts(bytes?: number): Iterable<Uint8Array>;
  close(): void;
}

/** The options for creating or opening a store. */
export interface OpenOptions extends Omit<LogDirectory, "disk"> {
  /** The membership of a new group. It is ignored if the directory already holds a log. */
  readonly bootstrap: Membership | null;
  /** The size at which a segment is closed, at most `limits.segmentBytes`. */
  readonly segmentBytes: number;
  /** The space to reserve for entries on a full disk. By default, none is reserved. */
  readonly spareBytes?: number | undefined;
}
