/**
 * The groups on a simulated node's disk, kept as production keeps them: numbered directories that
 * the identity file names. A broker loses one group at a time, and its group lets it begin again; a
 * node of a bank or a store with damage is rebuilt as a whole.
 */

import { TrilogError } from "../../base/errors.ts";
import { NO_MEMBERS } from "../../consensus/raft/membership.ts";
import type { LogId, Membership, ReplicaId } from "../../consensus/raft/types.ts";
import { takeCensus } from "../../consensus/storage/groups.ts";
import { type DataDirectory, openDataDirectory } from "../../consensus/storage/identity.ts";
import type { Start } from "../../consensus/storage/start_count.ts";
import { groupDirectory, groupNumbers } from "../../consensus/storage/layout.ts";
import { JournaledDisk } from "../../consensus/storage/journaled_disk.ts";
import { PooledDisk } from "../../consensus/storage/pooled_disk.ts";
import { openSegmentLog } from "../../consensus/storage/segment_log.ts";
import type { LogStore } from "../../consensus/storage/store.ts";
import type { SimDisk } from "./disk.ts";

/** Cluster id of every simulation. */
const CLUSTER = "00000000000051b0";
/** Fewer than a process with several groups has segments, so that files are closed and opened. */
const OPEN_FILES = 3;

export interface HostedGroupsOptions {
  readonly disk: SimDisk;
  readonly name: string;
  readonly id: () => ReplicaId;
  readonly segmentBytes: number;
  /** 0: every log syncs its own file. */
  readonly journalBytes: number;
}

export class HostedGroups {
  /** Groups whose replica takes no part until its group has let it go: what notes would say. */
  readonly quarantined = new Set<string>();
  /** Where a replica that began again may take part from. */
  readonly rejoinFences = new Map<string, LogId>();
  private directory: DataDirectory | null = null;
  /** The disk as the running process uses it. */
  private files: JournaledDisk | null = null;

  constructor(private readonly options: HostedGroupsOptions) {}

  /** A new process: opens the data directory. Throws what that throws. */
  start(): void {
    const { disk, name, id, journalBytes } = this.options;
    this.files = new JournaledDisk(new PooledDisk(disk, OPEN_FILES), journalBytes);
    this.directory = openDataDirectory(disk, { name, newReplicaId: id });
    this.directory.becomeMember(CLUSTER);
    this.files.begin(this.directory);
  }

  /** See `HostOptions.onLevel`. */
  reachLevel(level: number): void {
    this.directory!.reachLevel(level);
  }

  /** Whose journal the disk has; null before the first start. */
  get owner(): Start | null {
    return this.directory;
  }

  /** The disk is another one. */
  forget(): void {
    this.quarantined.clear();
    this.rejoinFences.clear();
  }

  /** Groups that the identity file names and that are not there, with what is wrong. */
  lost(): Map<string, TrilogError> {
    const { lost } = takeCensus(this.options.disk, this.directory!.stored);
    return new Map(lost.map(({ group, fault }) => [group, fault]));
  }

  /** Opens the log of a group, or makes it where it never was. */
  open(group: string, bootstrap: Membership | null): LogStore {
    const number = this.numberOf(group);
    if (number !== null) return this.openAt(number, group, null);
    const made = this.nextNumber();
    const store = this.openAt(made, group, bootstrap);
    this.name(group, made);
    return store;
  }

  /** Makes a blank log in place of a quarantined one. */
  beginAgain(group: string, rejoinFence: LogId): LogStore {
    const made = this.nextNumber();
    const store = this.openAt(made, group, null);
    const former = this.numberOf(group);
    this.name(group, made);
    if (former !== null) this.options.disk.remove(groupDirectory(former));
    this.quarantined.delete(group);
    this.rejoinFences.set(group, rejoinFence);
    return store;
  }

  /** The directory of a group; null where it has none. */
  directoryOf(group: string): string | null {
    const number = this.numberOf(group);
    return number === null ? null : groupDirectory(number);
  }

  private numberOf(group: string): number | null {
    return this.directory?.groups?.find((named) => named.group === group)?.number ?? null;
  }

  private nextNumber(): number {
    const named = this.directory!.groups!.map(({ number }) => number);
    return Math.max(0, ...named, ...groupNumbers(this.options.disk)) + 1;
  }

  private name(group: string, number: number): void {
    const others = this.directory!.groups!.filter((named) => named.group !== group);
    this.directory!.setGroups([...others, { number, group }]);
  }

  private openAt(number: number, group: string, bootstrap: Membership | null): LogStore {
    const { id, segmentBytes } = this.options;
    return openSegmentLog(this.files!, {
      identity: { cluster: CLUSTER, group, replica: id() },
      directory: groupDirectory(number),
      bootstrap: bootstrap ?? NO_MEMBERS,
      segmentBytes,
    });
  }
}
