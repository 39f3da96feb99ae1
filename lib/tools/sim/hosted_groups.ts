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
import { groupDirectory, groupNumbers } from "../../consensus/storage/layout.ts";
import { JournaledDisk } from "../../consensus/storage/journaled_disk.ts";
import { PooledDisk } from "../../consensus/storage/pooled_disk.ts";
import { openSegmentLog } from "../../consensus/storage/segment_log.ts";
import type { LogStore } from "../../consensus/storage/store.ts";
import type { WorldOptions } from "./options.ts";
import type { SimMachine } from "./sim_machine.ts";

/** Cluster id of every simulation. */
const CLUSTER = "00000000000051b0";
/** Fewer than a process with several groups has segments, so that files are closed and opened. */
const OPEN_FILES = 3;

export class HostedGroups {
  /** Groups whose replica takes no part until its group has let it go: what notes would say. */
  readonly quarantined = new Set<string>();
  /** Where a replica that began again may take part from. */
  readonly rejoinFences = new Map<string, LogId>();
  /** Null before the first start. */
  directory: DataDirectory | null = null;
  /** The disk as the running process uses it. */
  private files: JournaledDisk | null = null;

  constructor(
    private readonly node: Pick<SimMachine, "disk" | "name"> & { readonly id: ReplicaId },
    private readonly options: WorldOptions,
  ) {}

  /** A new process: opens the data directory. Throws what that throws. */
  start(): void {
    const { disk, name } = this.node;
    this.files = new JournaledDisk(new PooledDisk(disk, OPEN_FILES), this.options.journalBytes);
    this.directory = openDataDirectory(disk, { name, newReplicaId: () => this.node.id });
    this.directory.becomeMember(CLUSTER);
    this.files.begin(this.directory);
  }

  /** The disk is another one. */
  forget(): void {
    this.quarantined.clear();
    this.rejoinFences.clear();
  }

  /** Groups that the identity file names and that are not there, with what is wrong. */
  lost(): Map<string, TrilogError> {
    const { lost } = takeCensus(this.node.disk, this.directory!.stored);
    return new Map(lost.map(({ group, fault }) => [group, fault]));
  }

  /** Opens the log of a group, or makes it where it never was. */
  open(group: string, bootstrap: Membership | null): LogStore {
    const number = this.numberOf(group);
    return number === null ? this.make(group, bootstrap) : this.openAt(number, group, null);
  }

  /** Makes a blank log in place of a quarantined one. */
  beginAgain(group: string, rejoinFence: LogId): LogStore {
    const former = this.numberOf(group);
    const store = this.make(group, null);
    if (former !== null) this.node.disk.remove(groupDirectory(former));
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

  /** Makes a log in a new directory, which the identity file names afterwards. */
  private make(group: string, bootstrap: Membership | null): LogStore {
    const named = this.directory!.groups!;
    const used = [...named.map(({ number }) => number), ...groupNumbers(this.node.disk)];
    const number = Math.max(0, ...used) + 1;
    const store = this.openAt(number, group, bootstrap);
    this.directory!.setGroups([...named.filter((one) => one.group !== group), { number, group }]);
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
