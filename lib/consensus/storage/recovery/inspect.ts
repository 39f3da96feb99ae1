/**
 * This module reads a data directory without locking or changing it, for `trilog inspect` and
 * `trilog verify`. A directory that is in use changes while it is read. A record may be half
 * written, and a file may be removed between being listed and being opened. A tail that is being
 * written counts as unsynced bytes. Any other problem counts as a fault only if repeated
 * inspections of the group find it again.
 */

import type { Entry, HardState, Index, LogId, Membership, SnapshotMeta } from "../../raft/types.ts";
import { collectFault, type Fault, isSameFault, toFault } from "./corrupt_file.ts";
import type { Disk } from "../disks/disk.ts";
import { compareGroups, type GroupDirectory, listGroups } from "../directory/groups.ts";
import { type Identity, readIdentity } from "../directory/identity.ts";
import { journalFaults } from "../journal/journal_view.ts";
import { readOpened } from "../directory/known_versions.ts";
import { IDENTITY_FILE, OPENED_FILE, type SegmentId, STARTS_FILE } from "../directory/layout.ts";
import type { StoredRecord } from "../record.ts";
import {
  type Depth,
  type RecoveryPlan,
  RecoveryPlanner,
  type SegmentInspection,
  type SnapshotInspection,
} from "./recovery_plan.ts";
import { openSegment, recordsIn } from "../segment.ts";
import { SegmentFiles } from "../segment_reader.ts";
import { readStartCount } from "../directory/start_count.ts";
import type { GroupIdentity } from "../store.ts";

export type { Fault, SegmentInspection };

const READ_BYTES = 1024 * 1024;

/**
 * Checks files or properties of a group that the storage layer does not know about. Throws
 * `corrupt` for a fault.
 */
export type GroupCheck = (disk: Disk, group: GroupDirectory) => void;

/** Additional checks beyond those of the storage layer. There are none by default. */
export interface Checks {
  readonly groups?: readonly GroupCheck[];
  /**
   * Checks of files outside the groups that the next start recreates. Their faults are harmless.
   */
  readonly auxiliaryFiles?: readonly ((disk: Disk) => void)[];
}

export interface GroupInspection {
  readonly directory: string;
  readonly identity: GroupIdentity | null;
  readonly segments: readonly SegmentInspection[];
  readonly snapshots: readonly SnapshotInspection[];
  /** The content of the log, or null if faults prevent reading it. */
  readonly log: LogInspection | null;
  /** The number of bytes at the end of the newest segment that never became durable. */
  readonly unsyncedBytes: number;
  readonly faults: readonly Fault[];
}

export interface LogInspection {
  readonly hardState: HardState;
  readonly base: SnapshotMeta | null;
  readonly firstIndex: Index;
  readonly last: LogId;
  readonly membership: Membership;
  /** The membership before the first entry of the log. */
  readonly baseMembership: Membership;
  /** Reads the log's entries from the given index on, whether or not they are committed. */
  entries(from: Index): Generator<Entry, void, void>;
}

export interface DirectoryInspection {
  readonly identity: Identity | null;
  readonly groups: readonly GroupInspection[];
  readonly faults: readonly Fault[];
}

/** Inspects a data directory, and verifies the checksum of every record. */
export function inspectDirectory(
  disk: Disk,
  { groups: checks = [], auxiliaryFiles = [] }: Checks = {},
  depth: Exclude<Depth, "opening"> = "records",
): DirectoryInspection {
  const faults: Fault[] = [];
  const identity = collectFault(faults, IDENTITY_FILE, () => readIdentity(disk));
  if (identity !== null) {
    faults.push(...missingGroupFaults(disk, identity), ...journalFaults(disk, identity));
  }
  collectFault(faults, STARTS_FILE, () => readStartCount(disk, identity?.replicaId ?? ""), true);
  collectFault(faults, OPENED_FILE, () => readOpened(disk), true);
  for (const check of auxiliaryFiles) collectFault(faults, "", () => check(disk), true);
  const inspect = (group: GroupDirectory) => inspectOnce(disk, group, checks, depth);
  return {
    identity,
    faults,
    groups: listGroups(disk).map((group) => inspectGroup(disk, group, inspect)),
  };
}

/**
 * Returns every fault in a data directory. Checks all checksums, including those of snapshots, and
 * the order of the log.
 */
export function verifyDirectory(disk: Disk, checks: Checks = {}): Fault[] {
  const { faults, groups } = inspectDirectory(disk, checks, "states");
  return [...faults, ...groups.flatMap((group) => group.faults)];
}

/** The maximum number of inspections of a group that is being written concurrently. */
const MAX_ATTEMPTS = 5;

/**
 * Repeats the inspection while there are faults. Only faults that every inspection finds are
 * reported.
 */
function inspectGroup(
  disk: Disk,
  group: GroupDirectory,
  inspect: (group: GroupDirectory) => GroupInspection,
): GroupInspection {
  let found = inspect(group);
  for (let attempts = 1; attempts < MAX_ATTEMPTS && found.faults.length > 0; attempts += 1) {
    const currentGroup = listGroups(disk).find(({ number }) => number === group.number);
    if (currentGroup === undefined) return { ...found, faults: [] };
    const reinspection = inspect(currentGroup);
    const faults = reinspection.faults.filter((fault) =>
      found.faults.some((earlier) => isSameFault(earlier, fault))
    );
    if (faults.length === found.faults.length) return found;
    found = { ...reinspection, faults };
  }
  return found;
}

function inspectOnce(
  disk: Disk,
  group: GroupDirectory,
  checks: readonly GroupCheck[],
  depth: Depth,
): GroupInspection {
  const { directory, identity, fault } = group;
  const faults = fault === null ? [] : [toFault(fault, directory)];
  for (const check of checks) collectFault(faults, directory, () => check(disk, group));
  const planner = identity && new RecoveryPlanner({ disk, directory, identity }, depth, faults);
  const plan = planner?.plan() ?? null;
  const log = plan && logOf(plan, new SegmentFiles({ disk, directory, identity: identity! }));
  const { segments = [], snapshots = [], unsyncedBytes = 0 } = planner ?? {};
  return { directory, identity, segments, snapshots, log, unsyncedBytes, faults };
}

function logOf({ index, segments, hardState }: RecoveryPlan, files: SegmentFiles): LogInspection {
  const { base, firstIndex, baseMembership } = index;
  function* entries(from: Index) {
    for (let next = Math.max(from, firstIndex); next <= index.lastIndex;) {
      const part = files.read(index, segments, next, READ_BYTES);
      files.close();
      next += part.length;
      yield* part;
    }
  }
  const [last, membership] = [index.lastId(), index.currentMembership()];
  return { hardState, base, firstIndex, last, membership, baseMembership, entries };
}

/**
 * Returns faults for listed groups that are missing and for directories of other replicas. An
 * unlisted directory of this replica is not a fault, because it may still be in the process of
 * being created.
 */
function missingGroupFaults(disk: Disk, identity: Identity): Fault[] {
  const { lost, unlisted } = compareGroups(disk, identity);
  const faults: Fault[] = [];
  const add = (file: string, problem: string) =>
    faults.push({ file, offset: null, problem, harmless: false });
  // The inspection of the group reports corruption inside a directory, with the file name.
  const absent = lost.filter(({ unreadable }) => !unreadable);
  // A running process may have removed a group since the identity was read.
  const currentGroups = absent.length === 0 ? [] : readIdentity(disk)?.groups ?? [];
  for (const { number, directory, fault } of absent) {
    if (currentGroups.some((group) => group.number === number)) add(directory, fault.message);
  }
  for (const { directory, identity: owner } of unlisted) {
    if (owner?.replica === undefined || owner.replica === identity.replicaId) continue;
    add(
      directory,
      `${directory} belongs to replica ${owner.replica}, not to the replica that the ` +
        "identity file names",
    );
  }
  return faults;
}

/** Yields the valid records of one segment in file order, for display. */
export function* recordsOf(
  disk: Disk,
  directory: string,
  segmentId: SegmentId,
): Generator<StoredRecord> {
  using segment = openSegment({ disk, directory, identity: null }, segmentId);
  yield* recordsIn(segment, segment.file.size(), () => {});
}
