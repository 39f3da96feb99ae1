/**
 * This module manages the identity of a data directory. The identity consists of a random replica
 * id that lasts as long as the directory's content, the cluster, the hosted groups and a start
 * counter. The counter is durably incremented at each start, and peers remember the highest value
 * that they have seen. A directory that was restored from an older copy is therefore detected by
 * its lower counter. An unreadable identity is an error and is never silently recreated, because a
 * replica that forgets its votes but keeps its id breaks election safety.
 *
 * The identity is one small checksummed file that is replaced as a whole (file_format.ts). A full
 * disk has no space for the replacement, which has these consequences:
 *
 * - The start counter is overwritten in the file `starts` before any peer sees it, because two
 *   starts with the same number would look like copies of one directory.
 * - Bootstrapping, joining a cluster and creating a new identity are refused, because other nodes
 *   would rely on them.
 * - A peer's start counter and the fact that a peer was superseded take effect in memory, and are
 *   stored when space is available. If the process dies before that, it may admit an older copy of
 *   that peer. Every other node that saw the later start refuses the copy, and a refused copy shuts
 *   down. Raft ignores superseded peers, because they are in no membership.
 *
 * The list of groups prevents a directory from losing a group unnoticed. A group is added to the
 * list after its log is durable and before its replica joins the group. From then on, a missing
 * group directory counts as corruption and is never recreated under this identity (groups.ts
 * compares the list with the disk).
 *
 * To be safe against crashes, {@link setAside} durably moves the identity first and the groups
 * afterwards. A directory with groups but no identity is refused as `corrupt` until that move is
 * finished.
 *
 * At startup, the content of the disk determines what the node does:
 * - If the directory is empty, the node creates an identity and is uninitialized. It bootstraps a
 *   cluster with the other nodes or asks to join one.
 * - If the identity has no cluster, the node is uninitialized and keeps that identity. A bootstrap
 *   proposal may already be stored. It creates its log just before it stores the cluster, so it may
 *   find an unused log, which it replaces. A used one counts as corruption.
 * - If the identity has a cluster but lists no group, and there is no log, the node creates its
 *   log, lists it and then joins the group.
 * - In the same case with a log that was never used, the node lists that log.
 * - If the identity has a cluster and lists the group, and the log is intact, the node is a member.
 * - If that log is corrupt, missing or another replica's, the identity and groups are set aside,
 *   and the node is uninitialized under a new identity.
 * - In the same case without peers in `--peers`, the node refuses to start with `corrupt`.
 * - If there are groups but no identity, and `set-aside-N/unfinished` exists, the node completes
 *   the move that a crash interrupted and is uninitialized.
 * - If there are groups but no identity and no unfinished move, the node refuses to start. Either
 *   the identity was lost or a `recover` was interrupted.
 *
 * A peer is superseded when a replica with a new id has replaced it. Files are set aside by moving
 * them into a subdirectory, where an operator can inspect them.
 */

import { assert } from "../../../base/assert.ts";
import {
  type Decoded,
  extended,
  list,
  name,
  nullable,
  record,
  text,
  token,
  whole,
} from "../../../base/encoding/codec.ts";
import { TrilogError } from "../../../base/errors.ts";
import { type HasFeatureLevel, HIGHEST_LEVEL, levelOf } from "../../../base/levels.ts";
import { pack, unpack } from "../../../base/encoding/msgpack.ts";
import { phrase, sentence, type Text } from "../../../base/text/sentence.ts";
import type { ReplicaId } from "../../raft/types.ts";
import { type Disk, type DiskLock, isDiskFull, tryWrite, unlessInUse } from "../disks/disk.ts";
import {
  encodeChecked,
  Magic,
  readChecked,
  readLevel,
  replaceFile,
  versionOfLevel,
  writeAndRename,
} from "../file_format.ts";
import { removeJournal, replayConcurrently, replayJournal } from "../journal/journal_replay.ts";
import type { StoredGroup } from "./groups.ts";
import {
  type RequireKnownState,
  requireKnownVersions,
  wasOpenedWithSameFormats,
  writeOpened,
} from "./known_versions.ts";
import {
  GROUPS_DIRECTORY,
  IDENTITY_FILE,
  joinPath,
  lastSetAsideDirectory,
  LOCK_FILE,
  makeDurableDirectory,
  nextSetAsideDirectory,
  STARTS_FILE,
} from "./layout.ts";
import { corrupt, unlessCorrupt } from "../recovery/corrupt_file.ts";
import { membership } from "../segment.ts";
import { lastStart, reserveStartCount, syncStartCount, writeStartCount } from "./start_count.ts";

/**
 * The bootstrap record, which is the first membership of a cluster. A node stores it before any
 * node acts on it.
 */
const bootstrapRecord = record({ cluster: token, membership });
export type StoredBootstrapRecord = Decoded<typeof bootstrapRecord>;

/**
 * The maximum number of peers whose start counters are remembered. The oldest record is evicted
 * first.
 */
const MAX_PEER_STARTS = 4_096;

const fullIdentity = record({
  replicaId: token,
  name,
  /** The cluster that this replica is a member of, or null if it is uninitialized. */
  cluster: nullable(token),
  /** The number of starts of this identity, including the current one. */
  startCounter: whole,
  /** The bootstrap record that this node has stored, or null. */
  founding: nullable(bootstrapRecord),
  peerStarts: list(record({ peer: token, counter: whole })),
  /** The replica ids that were replaced by others and must never be contacted again. */
  superseded: list(token),
  /**
   * The groups that this replica may have joined. It is null in format version 1, which has no such
   * list.
   */
  groups: nullable(list(record<StoredGroup>({ number: whole, group: text }))),
  /** The node's role, such as `broker`. It is null in files from before roles were stored. */
  role: nullable(name),
});
/**
 * The content of the identity file. Its format version encodes the highest feature level stored in
 * the directory.
 */
export type Identity = Decoded<typeof fullIdentity> & HasFeatureLevel;

const identityCodec = extended(extended(fullIdentity, { fields: 8, added: [null] }), {
  fields: 7,
  added: [null],
});

export interface DataDirectoryOptions {
  /** Creates a random id. It is used only for a new directory. */
  readonly newReplicaId: () => string;
  /** The node name. A directory that stores a different name is refused. */
  readonly name: string;
  /**
   * The node's role. A directory with a different role is refused. If omitted, any role is
   * accepted.
   */
  readonly role?: string;
  /**
   * Checks that the stored state of each group is supported. If omitted, only file format versions
   * are checked.
   */
  readonly requireKnownState?: RequireKnownState;
  /**
   * A directory with a higher feature level than this is refused. The default is the highest level
   * that this build supports.
   */
  readonly maxLevel?: number;
}

/** Returns the content of the identity file, or null for a new directory. Throws `corrupt`. */
export function readIdentity(disk: Disk): Identity | null {
  if (!disk.exists(IDENTITY_FILE)) {
    if (disk.list(GROUPS_DIRECTORY).length === 0) return null;
    throw corrupt(
      IDENTITY_FILE,
      0,
      "the identity file is missing, although the data directory holds Raft groups",
    );
  }
  const level = readLevel(disk, IDENTITY_FILE, Magic.identity);
  const payload = readChecked(disk, IDENTITY_FILE, Magic.identity, 0);
  return { ...identityCodec.decode(unpack(payload), "identity"), level };
}

/**
 * Locks the directory, reads or creates its identity and durably increments the start counter.
 * Throws `data_directory_locked`, `corrupt` or `unsupported_version`, or `invalid_argument` if the
 * directory belongs to a node with another name or role.
 */
export function openDataDirectory(disk: Disk, options: DataDirectoryOptions): DataDirectory {
  const lock = disk.lock(LOCK_FILE);
  try {
    const identity = lastIdentity(disk, options);
    // The new start begins with an empty journal, so the previous journal must be replayed first.
    replayJournal(disk, identity);
    const startCounter = identity.startCounter + 1;
    const directory = new DataDirectory(disk, lock, { ...identity, startCounter });
    writeOpened(disk, directory);
    return directory;
  } catch (thrown) {
    lock.release();
    throw thrown;
  }
}

/**
 * The disks whose format versions `replayBeforeOpen` has checked, so that thousands of files are not
 * read twice.
 */
const checkedDisks = new WeakSet<Disk>();

/**
 * Replays the journal with concurrent syncs before the directory is opened. After a kill, the
 * journal may hold data for thousands of segments. Throws like {@link openDataDirectory}.
 */
export async function replayBeforeOpen(disk: Disk, options: DataDirectoryOptions): Promise<void> {
  const lock = disk.lock(LOCK_FILE);
  try {
    await replayConcurrently(disk, lastIdentity(disk, options));
    checkedDisks.add(disk);
    // The journal counts as empty after this start, so its removal only saves a second replay.
    unlessInUse(() => removeJournal(disk), () => {});
  } finally {
    lock.release();
  }
}

/** Whether the previous start already checked all format versions and wrote only supported ones. */
function versionsAlreadyChecked(disk: Disk): boolean {
  try {
    const identity = readIdentity(disk);
    return identity !== null && wasOpenedWithSameFormats(disk, lastStart(disk, identity));
  } catch {
    return false;
  }
}

/** Returns the identity as of the previous start, or a new one for an empty directory. */
function lastIdentity(disk: Disk, options: DataDirectoryOptions): Identity {
  if (!checkedDisks.delete(disk) && !versionsAlreadyChecked(disk)) {
    requireKnownVersions(disk, options.requireKnownState);
  }
  finishSetAside(disk);
  const found = readIdentity(disk);
  if (found !== null) checkOwnership(found, options);
  const role = options.role ?? found?.role ?? null;
  const identity = { ...found ?? newIdentity(options), role };
  const last = unlessCorrupt(() => lastStart(disk, identity));
  // A corrupt `starts` file is ignored, and this start replaces it.
  if (last === null) disk.remove(STARTS_FILE);
  return { ...identity, ...last };
}

/** Throws if the directory belongs to another node or role, or has too high a feature level. */
function checkOwnership(found: Identity, options: DataDirectoryOptions): void {
  const { name, role = found.role, maxLevel = HIGHEST_LEVEL } = options;
  const refusal = (subject: string, reason: Text) =>
    new TrilogError(
      "invalid_argument",
      sentence`Cannot start ${subject}: its data directory ${reason}`,
    );
  if (found.name !== name) {
    const start = phrase("use_stored_name", `Start it with --id ${found.name}`, {
      name: found.name,
    });
    const advice = sentence`${start}, or use another directory`;
    throw refusal(`node ${name}`, sentence`belongs to node ${found.name}. ${advice}`);
  }
  if (levelOf(found) > maxLevel) {
    const level = String(levelOf(found));
    const text = `Cannot start node ${name} with --max-level ${maxLevel}: its data directory is ` +
      `already at feature level ${level}. Start it without that flag`;
    throw new TrilogError(
      "invalid_argument",
      phrase("stored_level_too_high", text, { name, level }),
    );
  }
  if (found.role !== null && found.role !== role) {
    throw refusal(`${name} as ${role}`, `belongs to a node of role ${found.role}`);
  }
}

/** A marker file that exists in `set-aside-<number>` while files are being moved there. */
const UNFINISHED_FILE = "unfinished";

/**
 * Quarantines a corrupt data directory. Moves its content into the subdirectory
 * `set-aside-<number>` and opens it as a new, uninitialized replica. The directory must not be
 * open. If a crash interrupts the move, the next {@link openDataDirectory} completes it.
 */
export function setAside(disk: Disk, options: DataDirectoryOptions): DataDirectory {
  const lock = disk.lock(LOCK_FILE);
  try {
    const setAsideDirectory = nextSetAsideDirectory(disk);
    makeDurableDirectory(disk, setAsideDirectory);
    disk.open(joinPath(setAsideDirectory, UNFINISHED_FILE), "create").close();
    disk.syncDirectory(setAsideDirectory);
    moveAside(disk, setAsideDirectory);
    return new DataDirectory(disk, lock, { ...newIdentity(options), startCounter: 1 });
  } catch (thrown) {
    lock.release();
    throw thrown;
  }
}

/** The identity is moved first, because no node starts on the groups without it. */
function moveAside(disk: Disk, setAsideDirectory: string): void {
  for (const item of [IDENTITY_FILE, GROUPS_DIRECTORY]) {
    if (disk.exists(item)) disk.rename(item, joinPath(setAsideDirectory, item));
    disk.syncDirectory(setAsideDirectory);
    disk.syncDirectory("");
  }
  disk.remove(joinPath(setAsideDirectory, UNFINISHED_FILE));
  disk.syncDirectory(setAsideDirectory);
}

/** Moves the groups if {@link setAside} crashed after moving the identity. */
function finishSetAside(disk: Disk): void {
  if (disk.exists(IDENTITY_FILE)) return;
  const setAsideDirectory = lastSetAsideDirectory(disk);
  if (
    setAsideDirectory !== undefined && disk.exists(joinPath(setAsideDirectory, UNFINISHED_FILE))
  ) moveAside(disk, setAsideDirectory);
}

function newIdentity(options: DataDirectoryOptions): Identity {
  return {
    replicaId: options.newReplicaId(),
    name: options.name,
    cluster: null,
    startCounter: 0,
    founding: null,
    peerStarts: [],
    superseded: [],
    groups: [],
    role: options.role ?? null,
  };
}

/**
 * An open, locked data directory. A change is durable when its call returns, except for
 * {@link adoptCluster}, and except that information about peers stays in memory while the disk is
 * full ({@link hasUnstored}). Calls throw `disk_full`, in which case nothing has changed, or
 * `disk_failed`. After `disk_failed` nothing more is stored, because the next sync would report lost
 * data as durable.
 */
export class DataDirectory {
  private isClosed = false;
  private readonly failureListeners: ((error: TrilogError) => void)[] = [];
  private failure: TrilogError | null = null;
  private unstored = false;
  private hasSyncedGroupsDirectory = false;

  /**
   * Stores `identity`. Use {@link openDataDirectory} or {@link setAside} instead of calling this
   * directly.
   */
  constructor(
    private readonly disk: Disk,
    private readonly lock: DiskLock,
    private identity: Identity,
  ) {
    this.storeStart();
  }

  /**
   * Calls `listener` once when the disk fails. It is needed because the caller of the failed change
   * might only refuse a connection.
   */
  onFailed(listener: (error: TrilogError) => void): void {
    this.failureListeners.push(listener);
  }

  /** Whether this start has made the directory for the first group durable. */
  get hasGroupsDirectory(): boolean {
    return this.hasSyncedGroupsDirectory;
  }

  get replicaId(): ReplicaId {
    return this.identity.replicaId;
  }

  get name(): string {
    return this.identity.name;
  }

  get startCounter(): number {
    return this.identity.startCounter;
  }

  /** The cluster that this replica is a member of, or null if it is uninitialized. */
  get cluster(): string | null {
    return this.identity.cluster;
  }

  isMember(): boolean {
    return this.identity.cluster !== null;
  }

  /** The content of the identity file, for comparison with the disk. */
  get stored(): Identity {
    return this.identity;
  }

  /**
   * The highest feature level that this directory stores or was about to store. Builds that do not
   * support this level refuse the directory.
   */
  get level(): number {
    return levelOf(this.identity);
  }

  /**
   * Raises the directory's feature level. Call it before storing a membership of that level. Throws
   * `disk_full`.
   */
  raiseLevel(level: number): void {
    if (level > this.level) this.store({ ...this.identity, level });
  }

  /** The groups that are hosted here, or null in format version 1. */
  get groups(): readonly StoredGroup[] | null {
    return this.identity.groups;
  }

  /** Stores the list of hosted groups. Call it before a new replica joins its group. */
  setGroups(groups: readonly StoredGroup[]): void {
    this.store({ ...this.identity, groups });
  }

  /** Returns the bootstrap record that `prepare` stored, or null. */
  bootstrapRecord(): StoredBootstrapRecord | null {
    return this.identity.founding;
  }

  /**
   * Stores a bootstrap record, replacing an older one that never took effect. Throws
   * `wrong_cluster` if files of an earlier cluster were set aside, because a new, empty cluster
   * must not replace the earlier one.
   */
  prepare(bootstrapRecord: StoredBootstrapRecord): void {
    assert(!this.isMember(), "a member must not bootstrap a cluster");
    const setAsideDirectory = lastSetAsideDirectory(this.disk);
    if (setAsideDirectory !== undefined) {
      const reason =
        `the node belonged to another cluster, whose files are in ${setAsideDirectory} of ` +
        "the node's data directory. Move them away to start empty";
      throw new TrilogError(
        "wrong_cluster",
        `Cannot bootstrap a cluster with ${this.name}: ${reason}`,
      );
    }
    // If another node refuses the record, the bootstrap is retried ten times per second. An
    // unchanged record is therefore not stored again.
    if (bootstrapRecord.cluster === this.identity.founding?.cluster) return;
    const level = Math.max(this.level, levelOf(bootstrapRecord.membership));
    this.store({ ...this.identity, founding: bootstrapRecord, level });
  }

  /**
   * Makes this replica a member of `cluster` for the lifetime of this identity. The same write can
   * list its first groups.
   */
  becomeMember(cluster: string, groups = this.groups): void {
    if (this.identity.cluster === cluster) return;
    assert(!this.isMember(), "a replica never changes its cluster");
    this.store({ ...this.identity, cluster, groups });
  }

  /**
   * Stores the cluster in which a broker has registered. A power failure may undo this until the next
   * change, at the latest until a group is listed. The broker then registers again, as it does after
   * a crash just before this call.
   */
  adoptCluster(cluster: string): void {
    if (this.identity.cluster === cluster) return;
    assert(!this.isMember(), "a replica never changes its cluster");
    this.store({ ...this.identity, cluster }, "name unsynced");
  }

  /** Returns what is known about a peer. Its highest start counter is 0 if none has been seen. */
  peerRecord(peer: ReplicaId): { superseded: boolean; highestStartCounter: number } {
    const peerStart = this.identity.peerStarts.find((item) => item.peer === peer);
    return {
      superseded: this.identity.superseded.includes(peer),
      highestStartCounter: peerStart?.counter ?? 0,
    };
  }

  /**
   * Records a peer's start counter unless a higher one is known. The caller must refuse lower
   * counters. A counter that is kept in memory is stored with the next change.
   */
  rememberPeerStart(
    peer: ReplicaId,
    counter: number,
    how: "durably" | "in memory" = "durably",
  ): void {
    if (counter <= this.peerRecord(peer).highestStartCounter) return;
    const others = this.identity.peerStarts.filter((item) => item.peer !== peer);
    const peerStarts = [...others, { peer, counter }].slice(-MAX_PEER_STARTS);
    if (how === "in memory") this.identity = { ...this.identity, peerStarts };
    else this.storeWhenPossible({ ...this.identity, peerStarts });
  }

  /** Records that another identity replaced this peer, and discards its start counter. */
  supersede(peer: ReplicaId): void {
    if (this.identity.superseded.includes(peer)) return;
    const peerStarts = this.identity.peerStarts.filter((item) => item.peer !== peer);
    const superseded = [...this.identity.superseded, peer];
    this.storeWhenPossible({ ...this.identity, peerStarts, superseded });
  }

  /** Whether a change is held in memory until disk space is available. */
  get hasUnstored(): boolean {
    return this.unstored;
  }

  /** Stores the change that is held in memory, if there is space now. Throws `disk_failed`. */
  storePending(): void {
    if (this.unstored) this.storeWhenPossible(this.identity);
  }

  /** Releases the lock. */
  close(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    try {
      this.mendIdentity();
    } catch (thrown) {
      // The next start reports a disk that has failed.
      if (!(thrown instanceof TrilogError)) throw thrown;
    } finally {
      this.lock.release();
    }
  }

  /** If the file has been damaged since it was written, the only intact copy is the one in memory. */
  private mendIdentity(): void {
    if (unlessCorrupt(() => readIdentity(this.disk) ?? "missing") === null) {
      this.store(this.identity);
    }
  }

  /**
   * Records this start durably. On a full disk, it overwrites the existing bytes of the `starts`
   * file.
   */
  private storeStart(): void {
    try {
      if (this.groups?.length === 0) this.disk.makeDirectory(GROUPS_DIRECTORY);
      this.store(this.identity);
      this.hasSyncedGroupsDirectory = this.groups?.length === 0;
      // A directory without groups has nothing to serve or to delete on a full disk.
      reserveStartCount(
        this.disk,
        this.identity,
        this.groups?.length === 0 ? "unsynced" : "synced",
      );
    } catch (thrown) {
      if (!isDiskFull(thrown) || !this.disk.exists(STARTS_FILE)) throw thrown;
      // The journal has been replayed and is removed first. Otherwise, if the counter that is
      // written below were lost, the next start would replay the journal again.
      removeJournal(this.disk);
      // An earlier process may have removed the journal without syncing the directory.
      this.disk.syncDirectory("");
      writeStartCount(this.disk, this.identity);
      this.unstored = true;
    }
  }

  /** Applies `identity` at once, and stores it as soon as the disk has space. */
  private storeWhenPossible(identity: Identity): void {
    if (tryWrite(() => this.store(identity))) return;
    this.identity = identity;
    this.unstored = true;
  }

  private store(identity: Identity, how: "durably" | "name unsynced" = "durably"): void {
    if (this.failure !== null) throw this.failure;
    const payload = pack(identityCodec.encode(identity));
    try {
      if (this.groups?.length === 0 && identity.groups?.length) syncStartCount(this.disk);
      const version = versionOfLevel(levelOf(identity));
      const bytes = encodeChecked(Magic.identity, 0, payload, version);
      if (how === "durably") replaceFile(this.disk, "", IDENTITY_FILE, bytes);
      else writeAndRename(this.disk, IDENTITY_FILE, (file) => file.writeAt(0, bytes)).close();
    } catch (thrown) {
      if (thrown instanceof TrilogError && thrown.code === "disk_failed") {
        this.failure = thrown;
        for (const listener of this.failureListeners) listener(thrown);
      }
      throw thrown;
    }
    this.identity = identity;
    this.unstored = false;
  }
}
