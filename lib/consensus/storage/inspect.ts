/**
 * Looking at a data directory without changing it and without its lock: for `trilog inspect` and
 * `trilog verify`. A directory in use changes while it is read: a record may be half written when
 * it is met, a file may be removed between its listing and its opening. A tail that is just being
 * written counts as bytes not synced, and anything else as a fault only if later looks at the same
 * group find it again.
 */

import type { Entry, HardState, Index, LogId, Membership, SnapshotMeta } from "../raft/types.ts";
import { type Fault, faultOf, isSameFault, noting } from "./corrupt_file.ts";
import type { Disk } from "./disk.ts";
import { type GroupDirectory, listGroups, takeCensus } from "./groups.ts";
import { type Identity, readIdentity } from "./identity.ts";
import { readOpened } from "./known_versions.ts";
import { IDENTITY_FILE, OPENED_FILE, type SegmentPlace, STARTS_FILE } from "./layout.ts";
import type { StoredRecord } from "./record.ts";
import {
  type Depth,
  type RecoveryPlan,
  RecoveryPlanner,
  type SegmentInspection,
  type SnapshotInspection,
} from "./recovery_plan.ts";
import { openSegment, recordsIn } from "./segment.ts";
import { SegmentFiles } from "./segment_reader.ts";
import { readStartCount } from "./start_count.ts";
import type { GroupIdentity } from "./store.ts";

export type { Fault, SegmentInspection };

const READ_BYTES = 1024 * 1024;

/**
 * Checks files of a group that the storage layer does not write, or facts beyond its own. Throws
 * `corrupt` for a fault.
 */
export type GroupCheck = (disk: Disk, group: GroupDirectory) => void;

/** Checks beyond those of the storage layer; none by default. */
export interface Checks {
  readonly groups?: readonly GroupCheck[];
  /** Checks of files beside the groups that the next start creates again: faults are harmless. */
  readonly helpers?: readonly ((disk: Disk) => void)[];
}

export interface GroupInspection {
  readonly directory: string;
  readonly identity: GroupIdentity | null;
  readonly segments: readonly SegmentInspection[];
  readonly snapshots: readonly SnapshotInspection[];
  /** What the log holds; null where faults hide it. */
  readonly log: LogInspection | null;
  /** Bytes at the end of the newest segment that never became durable. */
  readonly unsyncedBytes: number;
  readonly faults: readonly Fault[];
}

export interface LogInspection {
  readonly hardState: HardState;
  readonly base: SnapshotMeta | null;
  readonly firstIndex: Index;
  readonly last: LogId;
  readonly membership: Membership;
  /** Membership before all entries of the log. */
  readonly baseMembership: Membership;
  /** Reads the entries that the log has from that index on, committed or not. */
  entries(from: Index): Generator<Entry, void, void>;
}

export interface DirectoryInspection {
  readonly identity: Identity | null;
  readonly groups: readonly GroupInspection[];
  readonly faults: readonly Fault[];
}

/** Everything about a data directory; every record's checksum is verified on the way. */
export function inspectDirectory(
  disk: Disk,
  { groups: checks = [], helpers = [] }: Checks = {},
  depth: Exclude<Depth, "opening"> = "records",
): DirectoryInspection {
  const faults: Fault[] = [];
  const identity = noting(faults, IDENTITY_FILE, () => readIdentity(disk));
  if (identity !== null) faults.push(...censusFaults(disk, identity));
  noting(faults, STARTS_FILE, () => readStartCount(disk, identity?.replicaId ?? ""), true);
  noting(faults, OPENED_FILE, () => readOpened(disk), true);
  for (const check of helpers) noting(faults, "", () => check(disk), true);
  const look = (group: GroupDirectory) => lookAt(disk, group, checks, depth);
  return {
    identity,
    faults,
    groups: listGroups(disk).map((group) => inspectGroup(disk, group, look)),
  };
}

/** Every fault of a data directory: all checksums, snapshots included, and the log's order. */
export function verifyDirectory(disk: Disk, checks: Checks = {}): Fault[] {
  const { faults, groups } = inspectDirectory(disk, checks, "states");
  return [...faults, ...groups.flatMap((group) => group.faults)];
}

/** Most looks at a group that is written to meanwhile. */
const MOST_LOOKS = 5;

/** Looks again while there are faults; those count that every look has found. */
function inspectGroup(
  disk: Disk,
  group: GroupDirectory,
  look: (group: GroupDirectory) => GroupInspection,
): GroupInspection {
  let found = look(group);
  for (let looks = 1; looks < MOST_LOOKS && found.faults.length > 0; looks += 1) {
    const present = listGroups(disk).find(({ number }) => number === group.number);
    if (present === undefined) return { ...found, faults: [] };
    const again = look(present);
    const faults = again.faults.filter((fault) =>
      found.faults.some((one) => isSameFault(one, fault))
    );
    if (faults.length === found.faults.length) return found;
    found = { ...again, faults };
  }
  return found;
}

function lookAt(
  disk: Disk,
  group: GroupDirectory,
  checks: readonly GroupCheck[],
  depth: Depth,
): GroupInspection {
  const { directory, identity, fault } = group;
  const faults = fault === null ? [] : [faultOf(fault, directory)];
  for (const check of checks) noting(faults, directory, () => check(disk, group));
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
 * Groups that the identity file names and that are not there, and directories of other replicas. A
 * directory that is not named and not foreign may be a creation under way.
 */
function censusFaults(disk: Disk, identity: Identity): Fault[] {
  const { lost, unnamed } = takeCensus(disk, identity);
  const faults: Fault[] = [];
  const add = (file: string, problem: string) =>
    faults.push({ file, offset: null, problem, harmless: false });
  // Damage inside a directory is named with its file by the inspection of the group.
  const absent = lost.filter(({ unreadable }) => !unreadable);
  // A process that uses the directory may have removed a group since the identity was read.
  const named = absent.length === 0 ? [] : readIdentity(disk)?.groups ?? [];
  for (const { number, directory, fault } of absent) {
    if (named.some((group) => group.number === number)) add(directory, fault.message);
  }
  for (const { directory, identity: owner } of unnamed) {
    if (owner?.replica === undefined || owner.replica === identity.replicaId) continue;
    add(directory, `${directory} belongs to replica ${owner.replica}, not to this one`);
  }
  return faults;
}

/** The valid records of one segment in file order, for people to read. */
export function* recordsOf(
  disk: Disk,
  directory: string,
  place: SegmentPlace,
): Generator<StoredRecord> {
  using segment = openSegment({ disk, directory, identity: null }, place);
  yield* recordsIn(segment, segment.file.size(), () => {});
}
