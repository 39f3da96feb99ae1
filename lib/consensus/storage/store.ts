/**
 * What a replica asks of its storage: one ordered log of entries and hard states per group, and
 * its snapshots. `segment_log.ts` keeps them in files.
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
import type { Disk } from "./disk.ts";

/** Bytes of a segment that cannot be read, by the live entries that were there. */
export interface Damage {
  /** Number of the segment. */
  readonly segment: number;
  /** Entries that are missing; none where `last` is below `first`. */
  readonly first: Index;
  readonly last: Index;
  /** Entries of the segment that other replicas gave before. */
  readonly given: readonly Entry[];
}

/** A segment that holds entries. */
export interface SegmentStart {
  /** Its first entry. */
  readonly first: Index;
  readonly bytes: number;
}

/** The permanent identity of a group; stored in every file and part of every checksum. */
export interface GroupIdentity {
  /** 16 hexadecimal digits. */
  readonly cluster: string;
  /** Group id, such as `atm` or `p/42/0`: never reused, at most 249 bytes of UTF-8. */
  readonly group: string;
  /**
   * Replica whose directory this is: stored in the header of every segment, and a segment of
   * another replica is refused. Left out by tools that read any replica's files; segments of
   * format version 1 do not name theirs and are accepted.
   */
  readonly replica?: string | undefined;
}

/** Where the files of a group are, and whose they must be. */
export interface LogHome<Identity = GroupIdentity> {
  readonly disk: Disk;
  /** Relative to the disk's root. */
  readonly directory: string;
  readonly identity: Identity;
}

/** What a log was opened with. `applied` is left to the replica, which has the machine. */
export type RecoveredState = Omit<InitialState, "applied">;

/**
 * Rot: bytes that were durable are not what was written. The replica must neither vote nor count;
 * it is rebuilt from its peers under a new identity. Thrown by `open` as a `corrupt` error whose
 * message names file and offset.
 */
export interface LogStore {
  readonly identity: GroupIdentity;
  /** State as recovered by opening; all of it durable. */
  readonly recovered: RecoveredState;
  /**
   * A segment ends also when the stamps of its entries would span this many milliseconds, so that
   * entries can be dropped by age. 0, as after opening: by size only. Takes effect with the next
   * `append`.
   */
  rollAfterMs: number;
  /**
   * `retainedBytes`: how much is kept of the log, 0 for all. Segments are at most an eighth of that,
   * but no smaller than a mebibyte for it, so that the log exceeds the limit by little.
   */
  readonly segmentSize: { retainedBytes: number };

  /** Lowest index that `read` can return; last index + 1 where the log is empty. */
  firstIndex(): Index;
  lastIndex(): Index;
  /** Term of the entry at `index`, or of the snapshot that ends there; null outside the log. */
  termAt(index: Index): Term | null;

  /**
   * Orders a hard state and then entries behind all earlier calls. Entries follow each other;
   * the first may lie at or below the last index and then replaces the log from there. The write
   * reaches the file before this returns, but is durable only after `sync`. May roll to a new
   * segment. Throws `disk_full` (nothing was appended; call again later) or `disk_failed`.
   */
  append(hardState: HardState | null, entries: readonly Entry[]): void;
  /**
   * Group commit: resolves when everything appended before this call is durable. One sync is in
   * flight per log; calls made meanwhile share the next. A rejection is final (`disk_failed`):
   * the process must exit (a later fsync would report success for lost pages).
   */
  sync(): Promise<void>;
  /** The same at once, for a caller with nothing else to do. Not while a `sync` is in flight. */
  syncNow(): void;

  /**
   * Entries from `from` on: at least one, then as many as fit in `maxBytes` of data. Empty when
   * `from` is outside the log. Ends before bytes that are not those written; throws `corrupt` when
   * not even the first entry can be read. Their bytes are the caller's, who may change them.
   */
  read(from: Index, maxBytes: number): Entry[];

  /**
   * What of the segment that holds `index` cannot be read, up to the next entry that can; null
   * where all can. Reads the whole segment, and closes it if it is the newest. Throws `corrupt`
   * where not even its header can be read, or `disk_full`.
   */
  findDamage(index: Index): Damage | null;
  /**
   * Takes entries from `damage.first` on, as another replica gave them: their terms must be
   * {@link termAt} of their indexes. Returns what is still missing: nothing while the segment is
   * copied, a step each call; null when it is whole again, or gone.
   * Throws `disk_full` (call again later) or `disk_failed`.
   */
  mend(damage: Damage, entries: readonly Entry[]): Damage | null;

  /** Every segment that holds entries, ascending; the last one is being written. */
  segmentStarts(): readonly SegmentStart[];
  /** Bytes of all segment files. */
  bytes(): number;
  /**
   * Notes a new base behind all earlier writes; false: it is no newer than the present one. `base`
   * must be the meta of a stored snapshot; it becomes `recovered.snapshot` at the next opening and is
   * what followers are sent. When a `sync` that was begun later has resolved, {@link dropSegment}
   * drops the whole segments up to it, one a call, and returns false when there is none.
   */
  noteBase(base: SnapshotMeta): boolean;
  dropSegment(): boolean;
  /**
   * Replaces the whole log by an installed snapshot (paper figure 13, step 7) and the given hard
   * state, durably and atomically; entries that follow `meta.last` in this log are kept
   * when its term there matches (step 6). The snapshot must be stored already.
   */
  adoptSnapshot(meta: SnapshotMeta, hardState: HardState): void;

  /** Stored snapshots, ascending by index. */
  snapshots(): readonly SnapshotMeta[];
  /** Starts writing a snapshot; nothing is visible until `publish`. */
  beginSnapshot(meta: SnapshotMeta): SnapshotWriter;
  /** Opens a stored snapshot for reading by parts; null where there is none at that index. */
  openSnapshot(index: Index): SnapshotReader | null;
  /** Removes a stored snapshot; never the log's base. */
  removeSnapshot(index: Index): void;
  /**
   * The same in steps: the snapshot is not listed any more, and each call of the returned function
   * frees a part of its space, until it returns false.
   */
  retireSnapshot(index: Index): () => boolean;

  /**
   * Notes outside the log how far it is synced. Rot at its end can then be distinguished from bytes
   * that were never synced. Cheap and without a sync: to be called when the log falls idle, and every
   * second while it does not.
   */
  mark(): void;
  /** Syncs, marks durably and closes. The store must not be used afterwards. */
  close(): void;
}

/**
 * Writes a snapshot by parts. `write`, then `end`, `sync`, `check` until it is done, `publish`: so a
 * large one never keeps the process for long. Every failure drops what was written. Throws
 * `disk_full` or `disk_failed`.
 */
export interface SnapshotWriter {
  readonly meta: SnapshotMeta;
  /** Bytes written so far: where an interrupted transfer resumes. */
  readonly size: number;
  /** Appends a part of the state; parts of a few hundred KiB at most. */
  write(part: Uint8Array): void;
  /** Writes the rest and the checksum of the whole. */
  end(): void;
  /** Resolves when everything written before the call is durable. */
  sync(): Promise<void>;
  /** Reads a part back and compares; true: all is as written. Throws `corrupt` when it is not. */
  check(): boolean;
  /** Gives the checked file its name and makes that durable; then it is stored. */
  publish(): void;
  /** From `end` to `publish` at once, for a caller with nothing else to do. */
  commit(): void;
  /** Drops what was written; nothing happens after `publish`. */
  abort(): void;
}

export interface SnapshotReader extends Disposable {
  readonly meta: SnapshotMeta;
  /** Bytes of the machine's state. */
  readonly size: number;
  /** The bytes at `offset`, at most `length`; throws `corrupt` when a part's checksum fails. */
  read(offset: number, length: number): Uint8Array;
  /** The whole state, read part by part; a few hundred KiB each by default. */
  parts(bytes?: number): Iterable<Uint8Array>;
  close(): void;
}

/** How a store is made for a new group or found again. */
export interface OpenOptions extends Omit<LogHome, "disk"> {
  /** Membership of a new group; ignored where the directory already holds a log. */
  readonly bootstrap: Membership | null;
  /** A segment is closed when it has grown to this many bytes, at most `limits.segmentBytes`. */
  readonly segmentBytes: number;
  /** Room that is kept for entries on a full disk; none by default. */
  readonly spareBytes?: number | undefined;
}
