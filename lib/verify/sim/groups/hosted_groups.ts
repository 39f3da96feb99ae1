/**
 * This module stores the Raft groups of a simulated node as production does, in numbered
 * directories that the node's identity file lists. When a broker finds damage, it loses only the
 * affected replica. The broker recreates that replica after the group has removed the damaged one.
 * A damaged node of the bank or the key-value store is rebuilt as a whole.
 */

import { TrilogError } from "../../../base/errors.ts";
import { NO_MEMBERS } from "../../../consensus/raft/membership.ts";
import type { LogId, Membership, ReplicaId } from "../../../consensus/raft/types.ts";
import { compareGroups } from "../../../consensus/storage/directory/groups.ts";
import {
  type DataDirectory,
  openDataDirectory,
} from "../../../consensus/storage/directory/identity.ts";
import { groupDirectory, groupNumbers } from "../../../consensus/storage/directory/layout.ts";
import { JournaledDisk } from "../../../consensus/storage/journal/journaled_disk.ts";
import { PooledDisk } from "../../../consensus/storage/disks/pooled_disk.ts";
import { openSegmentLog } from "../../../consensus/storage/segment_log.ts";
import type { LogStore } from "../../../consensus/storage/store.ts";
import type { WorldOptions } from "../options.ts";
import type { SimMachine } from "../sim_machine.ts";

/** The cluster id of every simulation. */
const CLUSTER = "00000000000051b0";
/**
 * The limit on open files. It is lower than the number of segments in a process with several
 * groups, so that files are closed and reopened.
 */
const OPEN_FILES = 3;

export class HostedGroups {
  /**
   * The groups whose replica on this node is damaged. Such a replica stays inactive until its group
   * has removed it from the membership. In production, this set is recorded on disk.
   */
  readonly quarantined = new Set<string>();
  /** For each recreated replica, the log position from which it may participate again. */
  readonly rejoinFences = new Map<string, LogId>();
  /** The data directory, which is null before the first start. */
  directory: DataDirectory | null = null;
  /** The disk as the running process uses it. */
  private files: JournaledDisk | null = null;

  constructor(
    private readonly node: Pick<SimMachine, "clock" | "disk" | "name"> & { readonly id: ReplicaId },
    private readonly options: WorldOptions,
  ) {}

  /** Opens the data directory for a new process, and throws if that fails. */
  start(): void {
    const { clock, disk, name } = this.node;
    const { journalBytes } = this.options;
    this.files = new JournaledDisk(new PooledDisk(disk, OPEN_FILES), journalBytes, clock);
    this.directory = openDataDirectory(disk, { name, newReplicaId: () => this.node.id });
    this.directory.becomeMember(CLUSTER);
    this.files.begin(this.directory);
  }

  /** Clears the state after the disk was replaced. */
  reset(): void {
    this.quarantined.clear();
    this.rejoinFences.clear();
  }

  /**
   * Returns the groups that the identity file lists but whose directories are missing, each with
   * its error.
   */
  missingGroups(): Map<string, TrilogError> {
    const { lost: missingGroups } = compareGroups(this.node.disk, this.directory!.stored);
    return new Map(missingGroups.map(({ group, fault }) => [group, fault]));
  }

  /** Opens the log of a group, or creates it if it never existed. */
  open(group: string, bootstrap: Membership | null): LogStore {
    const number = this.numberOf(group);
    return number === null ? this.create(group, bootstrap) : this.openAt(number, group, null);
  }

  /** Replaces a quarantined log with an empty one. */
  recreate(group: string, rejoinFence: LogId): LogStore {
    const formerNumber = this.numberOf(group);
    const store = this.create(group, null);
    if (formerNumber !== null) this.node.disk.remove(groupDirectory(formerNumber));
    this.quarantined.delete(group);
    this.rejoinFences.set(group, rejoinFence);
    return store;
  }

  /** Returns the directory of a group, or null if it has none. */
  directoryOf(group: string): string | null {
    const number = this.numberOf(group);
    return number === null ? null : groupDirectory(number);
  }

  private numberOf(group: string): number | null {
    return this.directory?.groups?.find((listedGroups) => listedGroups.group === group)?.number ??
      null;
  }

  /** Creates a log in a new directory, and then adds the directory to the identity file. */
  private create(group: string, bootstrap: Membership | null): LogStore {
    const listedGroups = this.directory!.groups!;
    const used = [...listedGroups.map(({ number }) => number), ...groupNumbers(this.node.disk)];
    const number = Math.max(0, ...used) + 1;
    const store = this.openAt(number, group, bootstrap);
    this.directory!.setGroups([...listedGroups.filter((one) => one.group !== group), {
      number,
      group,
    }]);
    return store;
  }

  private openAt(number: number, group: string, bootstrap: Membership | null): LogStore {
    return openSegmentLog(this.files!, {
      identity: { cluster: CLUSTER, group, replica: this.node.id },
      directory: groupDirectory(number),
      bootstrap: bootstrap ?? NO_MEMBERS,
      segmentBytes: this.options.segmentBytes,
    });
  }
}
