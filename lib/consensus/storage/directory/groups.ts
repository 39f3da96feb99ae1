/**
 * This module lists the Raft groups in a data directory and compares them with the identity file.
 * Each group has a numbered directory, and its segment headers name the group.
 */

import type { Disk } from "../disks/disk.ts";
import { groupDirectory, groupNumbers } from "./layout.ts";
import { corrupt, CorruptFileError } from "../recovery/corrupt_file.ts";
import { listSegments } from "../recovery/segment_chain.ts";
import { readHead } from "../segment.ts";
import type { GroupIdentity } from "../store.ts";

export interface GroupDirectory {
  readonly number: number;
  /** The path to use as `OpenOptions.directory`. */
  readonly directory: string;
  /**
   * The identity is null if the directory has no log yet, or if it cannot be read because of
   * `fault`.
   */
  readonly identity: GroupIdentity | null;
  /** The `corrupt` or `unsupported_version` error that prevented reading the identity, or null. */
  readonly fault: unknown;
}

/**
 * Returns all group directories in ascending order. An unreadable directory does not affect the
 * others.
 */
export function listGroups(disk: Disk): GroupDirectory[] {
  return groupNumbers(disk).map((number) => {
    const directory = groupDirectory(number);
    try {
      return { number, directory, identity: identityOf(disk, directory), fault: null };
    } catch (fault) {
      return { number, directory, identity: null, fault };
    }
  });
}

/**
 * Reads the group's identity from any segment. The newest is tried first, because an older one may
 * be a leftover.
 */
function identityOf(disk: Disk, directory: string): GroupIdentity | null {
  let fault: unknown = null;
  for (const segmentId of listSegments(disk, directory).reverse()) {
    try {
      const { cluster, group, replica } =
        readHead({ disk, directory, identity: null }, segmentId).header;
      return { cluster, group, replica: replica ?? undefined };
    } catch (thrown) {
      fault ??= thrown;
    }
  }
  if (fault !== null) throw fault;
  return null;
}

/** A group as the identity file lists it. */
export interface StoredGroup {
  /** The number of the group's directory. */
  readonly number: number;
  /** The Raft group id, as in {@link GroupIdentity}. */
  readonly group: string;
}

/**
 * A group that the identity file lists but whose directory is missing, unreadable or has the wrong
 * content.
 */
export interface LostGroup extends StoredGroup {
  /** The path of the group's directory. */
  readonly directory: string;
  /** Whether the directory holds the files of another replica or group. */
  readonly foreign: boolean;
  /** Whether the directory holds unreadable files. `fault` then names the file and the offset. */
  readonly unreadable: boolean;
  /** The error that describes the problem. */
  readonly fault: CorruptFileError;
}

/** The result of comparing the group directories with the identity file. */
export interface GroupComparison {
  /**
   * The directories that match the identity file. If it has no list of groups, these are all
   * directories.
   */
  readonly intact: readonly GroupDirectory[];
  readonly lost: readonly LostGroup[];
  /** The directories that the identity file does not list. */
  readonly unlisted: readonly GroupDirectory[];
}

/** Compares the group directories with `identity.groups`. */
export function compareGroups(disk: Disk, identity: IdentityFields): GroupComparison {
  const found = listGroups(disk);
  if (identity.groups === null) return { intact: found, lost: [], unlisted: [] };
  const byNumber = new Map(found.map((group) => [group.number, group]));
  const intact: GroupDirectory[] = [];
  const lost: LostGroup[] = [];
  for (const listed of identity.groups) {
    const onDisk = byNumber.get(listed.number);
    byNumber.delete(listed.number);
    const fault = findMismatch(identity, listed, onDisk);
    if (fault === null) intact.push(onDisk!);
    else lost.push({ ...listed, directory: groupDirectory(listed.number), ...fault });
  }
  return { intact, lost, unlisted: [...byNumber.values()] };
}

/** The relevant fields of the identity file (see `identity.ts`). */
interface IdentityFields {
  readonly replicaId: string;
  readonly cluster: string | null;
  readonly groups: readonly StoredGroup[] | null;
}

function findMismatch(
  { replicaId, cluster }: IdentityFields,
  { number, group }: StoredGroup,
  found: GroupDirectory | undefined,
): Pick<LostGroup, "foreign" | "unreadable" | "fault"> | null {
  const directory = groupDirectory(number);
  const lost = (reason: string, foreign = false) => ({
    foreign,
    unreadable: false,
    fault: corrupt(directory, 0, `${reason}, but the identity file names group ${group}`),
  });
  if (found === undefined) return lost("the directory is missing");
  if (found.fault instanceof CorruptFileError) {
    return { foreign: false, unreadable: true, fault: found.fault };
  }
  if (found.fault !== null) throw found.fault;
  if (found.identity === null) return lost("the directory holds no log");
  const { identity } = found;
  if (identity.group !== group || identity.cluster !== cluster) {
    return lost(`the directory holds group ${identity.group} of ${identity.cluster}`, true);
  }
  const foreign = identity.replica !== undefined && identity.replica !== replicaId;
  return foreign ? lost(`the directory belongs to replica ${identity.replica}`, true) : null;
}
