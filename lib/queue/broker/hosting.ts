/**
 * The replicas on a broker's disk: found at the start and opened at once (their groups may need
 * their votes before any manager answers), made, quarantined and removed. What is to be done is
 * decided elsewhere (`reconcile.ts`); here it is done so that a crash at any moment leaves nothing
 * that could do harm. `hosting_notes.ts` has the states and the crash windows.
 *
 * The identity file names every group whose replica may have taken part. A replica is named after
 * its files are durable and before it starts; it is no longer named before its files go. So a
 * directory that is named and missing is damage, and one that is not named never took part, or does
 * so no more.
 */

import { type ErrorCode, toTrilogError, TrilogError } from "../../base/errors.ts";
import type { LogFields } from "../../base/logger.ts";
import type { LogId, Membership } from "../../consensus/raft/types.ts";
import type { DeferredSyncs } from "../../consensus/storage/deferred_syncs.ts";
import { isDiskFull } from "../../consensus/storage/disk.ts";
import { LATER_TERMS } from "../../consensus/storage/first_terms.ts";
import { type GroupDirectory, type LostGroup, takeCensus } from "../../consensus/storage/groups.ts";
import {
  groupDirectory,
  groupNumbers,
  GROUPS_DIRECTORY,
  joinPath,
  makeDurableDirectory,
  syncNames,
  TEMPORARY_SUFFIX,
} from "../../consensus/storage/layout.ts";
import { firstMembership } from "../../consensus/storage/log_copy.ts";
import type { LogStore } from "../../consensus/storage/store.ts";
import { NO_MEMBERS } from "../../consensus/raft/membership.ts";
import type { HeartbeatBrokerRequest } from "../protocol/mod.ts";
import {
  type HostingNotes,
  labelOf,
  notesOfLost,
  raftGroup,
  readNotes,
  writeNotes,
} from "./hosting_notes.ts";
import { ReplicaFiles, type ReplicaFilesOptions, unless } from "./replica_files.ts";
import { type ReplicaStartOptions, startReplica, storesGroups } from "./replica_start.ts";
import type { Hosted, PartitionIdentity, ServedPartition } from "./served_partition.ts";

export interface HostingOptions extends ReplicaFilesOptions, ReplicaStartOptions {
  /** A layer of `disk`. */
  readonly syncs: DeferredSyncs;
}

/** How a replica begins. */
export interface Beginning extends PartitionIdentity {
  /** The group's first membership, or null for one that waits for its leader. */
  readonly bootstrap: Membership | null;
  readonly assignedVersion: number;
  readonly rejoinFence: LogId;
}

/** A replica that has its files and does not take part yet. A crash leaves them without a name. */
interface Made {
  readonly hosted: Hosted;
  readonly store: LogStore;
  /** The replica whose place it takes. */
  readonly outlived: Hosted | null;
}

export class Hosting {
  private readonly groups = new Map<string, Hosted>();
  private readonly made: Made[] = [];
  private admission: Promise<void> = Promise.resolve();
  /** Highest number of a group directory. */
  private lastNumber = 0;
  /** How many replicas were closed since the start. */
  closings = 0;
  private readonly files: ReplicaFiles;

  constructor(private readonly options: HostingOptions) {
    this.files = new ReplicaFiles(options);
  }

  /** What lies on the disk for a group; undefined where nothing does. */
  get(groupId: string): Hosted | undefined {
    return this.groups.get(groupId);
  }

  /** Replicas that were made and do not take part yet. */
  get waiting(): number {
    return this.made.length;
  }

  get size(): number {
    return this.groups.size;
  }

  all(): IterableIterator<Hosted> {
    return this.groups.values();
  }

  /** Those whose replicas were opened or woke since the last call. */
  *woken(): Generator<ServedPartition, void, void> {
    for (const { group } of this.options.host.takeWoken()) {
      const partition = this.byRaftGroup(group)?.partition ?? null;
      if (partition !== null) yield partition;
    }
  }

  /** All of them, as heartbeats list them. */
  listed(): HeartbeatBrokerRequest["hosted"] {
    return [...this.groups.values()].map(({ notes, partition }) => ({
      groupId: notes.groupId,
      epoch: notes.epoch,
      quarantined: notes.state === "quarantined",
      repairing: partition?.replica.repair.underWay ?? false,
    }));
  }

  /** Partitions of topics, and homes of groups. */
  *served(): Generator<ServedPartition, void, void> {
    for (const { partition } of this.groups.values()) if (partition !== null) yield partition;
  }

  /** Partitions of topics alone. */
  *partitions(): Generator<ServedPartition, void, void> {
    for (const partition of this.served()) if (partition.home === null) yield partition;
  }

  /**
   * Finds what is on the disk, finishes what a crash interrupted, and opens all replicas. Throws
   * `corrupt` where not even the group of a directory can be read: a new replica of that group
   * could vote twice.
   */
  openAll(): void {
    const { disk, identity } = this.options;
    // Copies that were not finished: no group counts on them yet.
    for (const name of disk.list(GROUPS_DIRECTORY)) {
      if (name.endsWith(TEMPORARY_SUFFIX)) this.files.remove(joinPath(GROUPS_DIRECTORY, name));
    }
    // Names that a killed process left may be in the system's cache only; from here on they count.
    // The directory of each log is synced when the log is opened.
    if (groupNumbers(disk).length > 0) syncNames(disk, GROUPS_DIRECTORY);
    const census = takeCensus(disk, identity.stored);
    const numbers = [...groupNumbers(disk), ...census.lost.map(({ number }) => number)];
    this.lastNumber = Math.max(0, ...numbers);
    for (const found of census.unnamed) this.clearUnnamed(found);
    for (const lost of census.lost) this.foundLost(lost);
    for (const found of census.sound) {
      const { number, directory } = found;
      const notes = this.notesOf(found);
      if (notes === null || notes.state === "deleting") {
        this.files.remove(directory);
        continue;
      }
      const hosted: Hosted = { number, directory, notes, partition: null };
      const isQuarantined = notes.state === "quarantined";
      if (isQuarantined) disk.syncDirectory(directory);
      // What is found damaged stays quarantined, whatever the next start finds.
      if (isQuarantined && this.files.tryReadNotes(directory)?.state !== "quarantined") {
        this.files.note(hosted, "quarantined");
      }
      this.found(hosted);
    }
    // Until the directory names its groups, only the first release has used it.
    if (identity.groups === null) this.files.endFirstTerms(this.groups.values());
    this.tryNameHosted();
    for (const hosted of this.groups.values()) this.tryOpen(hosted);
    this.reopenStranded();
  }

  /**
   * The second release named the groups of the first, and then failed at their states. Such a state
   * in an early term shows that it never took part. Those logs come last: a crash leaves the proof.
   */
  private reopenStranded(): void {
    const isProof = ({ partition }: Hosted) =>
      partition?.machine.isOfFirstRelease === true && partition.replica.raft.term < LATER_TERMS;
    const all = [...this.groups.values()];
    if (!all.some(isProof)) return;
    all.sort((left, right) => Number(isProof(left)) - Number(isProof(right)));
    for (const hosted of all) this.close(hosted, true);
    this.files.endFirstTerms(all);
    for (const hosted of all) this.tryOpen(hosted);
  }

  /** Of two replicas of one group the newer life counts; the older one is set aside. */
  private found(hosted: Hosted): void {
    const { groupId, epoch, state } = hosted.notes;
    const other = this.groups.get(groupId);
    if (other === undefined) {
      this.groups.set(groupId, hosted);
      return;
    }
    const later = epoch > other.notes.epoch ||
      (epoch === other.notes.epoch && state === "open" && other.notes.state === "quarantined");
    const [kept, outlived] = later ? [hosted, other] : [other, hosted];
    this.groups.set(groupId, kept);
    this.files.setAside(outlived);
  }

  /**
   * A directory that the identity file does not name: a creation or a removal that a crash cut
   * short, or files that were put there by hand. It never takes part.
   */
  private clearUnnamed(found: GroupDirectory): void {
    const { directory, identity } = found;
    const notes = this.files.tryReadNotes(directory);
    const group = identity?.group ?? (notes === null ? directory : raftGroup(notes));
    const standing = notes ?? notesOfLost(group, this.options.identity.replicaId);
    const own = identity?.replica === undefined ||
      identity.replica === this.options.identity.replicaId;
    const empty = identity === null && found.fault === null;
    const removable = notes?.state === "deleting" || empty ||
      (own && identity !== null && this.files.isUntouched(directory, identity.group));
    if (removable) this.files.remove(directory);
    else this.files.setAside({ directory, notes: standing });
  }

  /** Quarantines a group that the identity file names and whose directory has changed. */
  private foundLost({ number, directory, group, foreign, fault }: LostGroup): void {
    const { disk, identity } = this.options;
    const known = foreign ? null : this.files.tryReadNotes(directory);
    if (known?.state === "deleting") {
      this.files.remove(directory);
      return;
    }
    const own = known !== null && this.belong(known, group);
    const notes = own ? known : notesOfLost(group, identity.replicaId);
    const hosted: Hosted = { number, directory, notes, partition: null };
    if (foreign) this.files.setAside(hosted);
    if (!disk.exists(directory)) makeDurableDirectory(disk, directory);
    if (known?.state !== "quarantined") this.quarantine(hosted, fault);
    this.found(hosted);
  }

  /**
   * The notes on a directory. A replica whose notes or whose whole log are lost is quarantined.
   * Null where nothing was promised yet, which only a directory of format version 1 leaves open.
   */
  private notesOf(found: GroupDirectory): HostingNotes | null {
    const { identity } = this.options;
    const empty = found.identity === null && found.fault === null;
    let readable = true;
    try {
      const notes = readNotes(this.options.disk, found.directory);
      if (notes?.state === "open" && empty) return { ...notes, state: "quarantined" };
      const own = notes === null || empty || this.belong(notes, found.identity?.group ?? null);
      if (own && (notes !== null || empty)) return notes;
      readable = notes === null;
    } catch (thrown) {
      if (toTrilogError(thrown).code !== "corrupt") throw thrown;
      readable = false;
    }
    if (found.identity === null) {
      throw new TrilogError(
        "corrupt",
        `Cannot identify the partition in ${found.directory}: neither notes nor log name it`,
      );
    }
    const { group } = found.identity;
    const unsure = identity.groups === null && readable;
    return unsure && this.files.isUntouched(found.directory, group)
      ? null
      : notesOfLost(group, identity.replicaId);
  }

  /** Whether notes are this replica's own; `group`: the one that the directory holds, if known. */
  private belong(notes: HostingNotes, group: string | null): boolean {
    const { replicaId } = this.options.identity;
    return (notes.replica ?? replicaId) === replicaId &&
      (group ?? raftGroup(notes)) === raftGroup(notes);
  }

  /** Names the hosted groups in the identity file, where that says something else. */
  private nameHosted(admitted: readonly Made[] = []): void {
    const { identity } = this.options;
    const hosted = [...this.groups.values(), ...admitted.map((made) => made.hosted)];
    const groups = hosted.map(({ number, notes }) => ({ number, group: raftGroup(notes) }))
      .sort((left, right) => left.number - right.number);
    const known = identity.groups;
    const same = known?.length === groups.length &&
      groups.every(({ number, group }, at) =>
        known[at].number === number && known[at].group === group
      );
    if (!same) identity.setGroups(groups);
  }

  /** Makes a replica, which takes part after the next {@link admit}. Throws `disk_full`. */
  make(beginning: Beginning, outlived: Hosted | null = null): void {
    const { disk, syncs } = this.options;
    const hosted = this.newPlace(beginning);
    const { directory, notes } = hosted;
    const members = beginning.bootstrap ?? NO_MEMBERS;
    syncs.defer(() => {
      let store: LogStore | null = null;
      try {
        disk.makeDirectory(directory);
        store = this.files.openStore(directory, raftGroup(notes), members);
        writeNotes(disk, directory, notes);
        this.made.push({ hosted, store, outlived });
      } catch (thrown) {
        store?.close();
        this.files.remove(directory);
        throw thrown;
      }
    });
  }

  /**
   * Makes the new replicas durable together, names them in the identity file and starts them; one call
   * after the other. Those that are not `wanted` any more by then are removed. Throws `disk_full`.
   */
  admit(wanted: (notes: HostingNotes) => boolean = () => true): Promise<void> {
    const isDue = ({ hosted: { notes }, outlived }: Made) =>
      this.groups.get(notes.groupId) === (outlived ?? undefined) && wanted(notes);
    const admission = this.admission.then(async () => {
      const made = this.made.splice(0);
      if (made.length === 0) return;
      try {
        await this.options.syncs.settle();
      } catch (thrown) {
        this.drop(made);
        throw thrown;
      }
      this.drop(made.filter((one) => !isDue(one)));
      this.start(made.filter(isDue));
    });
    this.admission = admission.catch(() => {});
    return admission;
  }

  /** Removes what was made and is not named; what it should replace stays. */
  private drop(made: readonly Made[]): void {
    for (const { hosted, store } of made) {
      store.close();
      this.files.remove(hosted.directory);
    }
  }

  private start(admitted: readonly Made[]): void {
    const { disk } = this.options;
    try {
      disk.syncDirectory(GROUPS_DIRECTORY);
      if (this.groups.size === 0) disk.syncDirectory("");
      // A replica whose place is taken is not named any more, in the same write.
      for (const { outlived } of admitted) {
        if (outlived !== null) this.groups.delete(outlived.notes.groupId);
      }
      this.nameHosted(admitted);
    } catch (thrown) {
      for (const { outlived } of admitted) {
        if (outlived !== null) this.groups.set(outlived.notes.groupId, outlived);
      }
      this.drop(admitted);
      throw thrown;
    }
    for (const { hosted } of admitted) this.groups.set(hosted.notes.groupId, hosted);
    for (const { hosted, store, outlived } of admitted) {
      hosted.partition = startReplica(hosted.notes, store, this.options);
      if (outlived !== null) this.files.setAside(outlived);
      this.options.logger.info("hosting a new replica", logFields(hosted.notes));
    }
  }

  /**
   * A replica that this identity once had, as the managers have recorded, and of which nothing is
   * left here. It is held as quarantined, so that its group lets it begin again (`rebuilding.ts`).
   */
  recordLost(lost: PartitionIdentity): void {
    const { disk, identity, logger } = this.options;
    const { topic, partition } = lost;
    const notes = { ...notesOfLost(raftGroup(lost), identity.replicaId), topic, partition };
    const hosted = { ...this.newPlace(notes), notes };
    makeDurableDirectory(disk, hosted.directory);
    writeNotes(disk, hosted.directory, notes);
    this.groups.set(lost.groupId, hosted);
    this.nameHosted();
    logger.error("a replica that was hosted here is gone: it has to be rebuilt", logFields(lost));
  }

  private newPlace(beginning: Omit<Beginning, "bootstrap">): Hosted {
    const { groupId, epoch, topic, partition, assignedVersion, rejoinFence } = beginning;
    const begun = { groupId, epoch, topic, partition, assignedVersion, rejoinFence };
    const notes = { ...begun, state: "open", replica: this.options.identity.replicaId } as const;
    const number = this.lastNumber += 1;
    return { number, directory: groupDirectory(number), notes, partition: null };
  }

  /**
   * The log of a replica goes on as that of another epoch: `copy` fills the new log from the old
   * one, and the old files are set aside. `succession.ts` says what a crash leaves.
   */
  async succeed(
    outlived: Hosted,
    beginning: Beginning,
    copy: (from: LogStore, to: LogStore) => Promise<void>,
  ): Promise<void> {
    const { disk } = this.options;
    const cannotCopy = (code: ErrorCode, state: string) =>
      new TrilogError(code, `Cannot copy the log of ${beginning.groupId}: ${state}`);
    this.close(outlived, true);
    const hosted = this.newPlace(beginning);
    const unfinished = hosted.directory + TEMPORARY_SUFFIX;
    const from = this.files.openStore(outlived.directory, raftGroup(outlived.notes));
    let to: LogStore | null = null;
    try {
      // Without room the copy would fill the disk, again and again.
      const [bytes, freeBytes] = [from.bytes(), disk.freeBytes() ?? Infinity];
      if (freeBytes < bytes) {
        throw cannotCopy("disk_full", `it has ${bytes} bytes, and ${freeBytes} are free`);
      }
      disk.makeDirectory(unfinished);
      const members = firstMembership(from, beginning.bootstrap!);
      to = this.files.openStore(unfinished, raftGroup(beginning), members);
      await copy(from, to);
      // The topic may have been deleted meanwhile, and its tombstone is not repeated.
      if (this.groups.get(beginning.groupId) !== outlived) {
        throw cannotCopy("unknown_group", "its replica was removed meanwhile");
      }
      to.close();
      to = null;
      writeNotes(disk, unfinished, hosted.notes);
      disk.rename(unfinished, hosted.directory);
      disk.syncDirectory(GROUPS_DIRECTORY);
    } catch (thrown) {
      to?.close();
      this.files.remove(unfinished);
      throw thrown;
    } finally {
      from.close();
    }
    this.groups.set(beginning.groupId, hosted);
    try {
      this.nameHosted();
    } catch (thrown) {
      // Unnamed it must not take part: the next start would go on from the old epoch once more.
      this.groups.set(beginning.groupId, outlived);
      this.files.remove(hosted.directory);
      throw thrown;
    }
    this.files.setAside(outlived);
    this.open(hosted);
  }

  /** A replica of an epoch that was given up: its files stay, for people to look at. */
  giveUp(outlived: Hosted): void {
    this.close(outlived, true);
    this.groups.delete(outlived.notes.groupId);
    this.nameHosted();
    this.files.setAside(outlived);
  }

  /** Opens a replica that lies on the disk; one whose log has rotted is quarantined. */
  open(hosted: Hosted): void {
    if (hosted.partition !== null || hosted.notes.state !== "open") return;
    // It is opened with the first assignments, which come with the level.
    if (storesGroups(hosted.notes, this.options) === null) return;
    let store: LogStore | null = null;
    try {
      store = this.files.openStore(hosted.directory, raftGroup(hosted.notes));
      hosted.partition = startReplica(hosted.notes, store, this.options);
    } catch (thrown) {
      store?.close();
      const error = toTrilogError(thrown);
      if (error.code !== "corrupt") throw thrown;
      this.quarantine(hosted, error);
    }
  }

  /** One replica that needs room to open keeps no other from serving; it is opened again later. */
  private tryOpen(hosted: Hosted): void {
    try {
      this.open(hosted);
    } catch (thrown) {
      if (!isDiskFull(thrown)) throw thrown;
      this.options.logger.warn("the disk is full: a replica waits to be opened", {
        partition: labelOf(hosted.notes),
        directory: hosted.directory,
      });
    }
  }

  /** Ends a replica's part in its group for good; its files stay for people to look at. */
  quarantine(hosted: Hosted, reason: TrilogError): void {
    this.close(hosted);
    this.files.note(hosted, "quarantined");
    this.options.logger.error("a replica is quarantined until its group lets it begin again", {
      partition: labelOf(hosted.notes),
      directory: hosted.directory,
      reason: reason.message,
    });
  }

  /** A quarantined replica begins again, blank; the old files are set aside when the new ones count. */
  async beginAgain(quarantined: Hosted, beginning: Beginning): Promise<void> {
    this.make(beginning, quarantined);
    await this.admit();
  }

  /** Stops a replica; its files stay as they are. `groupEnds`: see `Host.close`. */
  close(hosted: Hosted, groupEnds: boolean = false): void {
    const { partition } = hosted;
    if (partition === null) return;
    hosted.partition = null;
    this.closings += 1;
    this.options.host.close(raftGroup(hosted.notes), groupEnds);
    partition.close();
  }

  /** Removes a replica: only a tombstone or the group itself allows it. */
  delete(hosted: Hosted): void {
    this.close(hosted, true);
    this.files.note(hosted, "deleting");
    this.groups.delete(hosted.notes.groupId);
    this.tryNameHosted();
    this.files.remove(hosted.directory);
    // The removal has made room. A group that is still named would be taken for one that was lost.
    this.tryNameHosted();
    this.options.logger.info("removed a replica", logFields(hosted.notes));
  }

  /** The replica of a Raft group, as the host calls it. */
  byRaftGroup(group: string): Hosted | undefined {
    const hosted = this.groups.get(group.slice(0, group.lastIndexOf("@")));
    return hosted !== undefined && raftGroup(hosted.notes) === group ? hosted : undefined;
  }

  /** Where nothing new takes part a full disk is no hindrance: the next change names the rest. */
  private tryNameHosted(): void {
    unless("disk_full", () => this.nameHosted());
  }
}

function logFields(replica: PartitionIdentity): LogFields {
  return { partition: labelOf(replica), group: raftGroup(replica) };
}
