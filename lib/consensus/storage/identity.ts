/**
 * Identity of a data directory: a random replica id for as long as its content lives, the
 * cluster it belongs to, the groups that it hosts, and how often it was started. The counter rises durably with each start,
 * and peers remember the highest they saw: a directory that was put back to an older state shows
 * itself by a lower one. An identity that cannot be read is an error and never a new identity,
 * for a replica that forgets its votes under its old id breaks elections.
 *
 * All of it is one small checksummed file that is replaced as a whole (file_format.ts). A full disk
 * has no room for a second one. Then:
 * - this start's number is overwritten in `starts` before a peer sees it: two starts with one number
 *   look like copies
 * - a founding, a cluster and a new identity are refused: others would count on them
 * - a peer's start number and a superseded peer are in force in memory, and stored when there is room.
 *   If the process dies before, it admits an older copy of that peer; every other node that saw the
 *   later start refuses the copy, which ends it. Raft ignores superseded peers: no membership has them
 *
 * The list of groups is why a directory cannot forget one: a group is named here after its log is
 * durable and before its replica takes part. From then on a missing directory is damage, and is
 * never created again under this identity (groups.ts compares the two).
 *
 * Crash windows of {@link setAside}: the identity moves first and durably, then the groups. A
 * directory with groups but without an identity is refused as `corrupt` until that is finished.
 *
 * What a start finds on the disk, and what the node is:
 * - nothing: it makes an identity, and is blank: it founds with the others, or asks to join
 * - identity without a cluster, perhaps a stored founding: blank, under the same identity
 * - identity with a cluster, no group listed, no log: it makes its log, lists it, then takes part
 * - the same, a log that was never used: it lists it
 * - identity with a cluster, group listed, log sound: a member
 * - the same, log rotted, missing or another replica's: identity and groups are set aside; blank
 *   under a new identity
 * - the same, no peers in `--peers`: it does not start (`corrupt`)
 * - no identity, groups, `set-aside-N/unfinished`: it finishes what a crash interrupted, and is
 *   blank
 * - no identity and groups, nothing unfinished: it does not start: the identity is lost, or a
 *   `recover` was interrupted
 */

import { assert } from "../../base/assert.ts";
import {
  type Decoded,
  grown,
  list,
  name,
  nullable,
  record,
  text,
  token,
  whole,
} from "../../base/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { HIGHEST_LEVEL, type Levelled, levelOf } from "../../base/levels.ts";
import { pack, unpack } from "../../base/msgpack.ts";
import type { ReplicaId } from "../raft/types.ts";
import { type Disk, type DiskLock, fits, isDiskFull } from "./disk.ts";
import {
  encodeChecked,
  Magic,
  readChecked,
  readLevel,
  replaceFile,
  versionOfLevel,
} from "./file_format.ts";
import { replayJournal, replayTogether } from "./journal_replay.ts";
import type { StoredGroup } from "./groups.ts";
import {
  noteOpened,
  type RequireKnownState,
  requireKnownVersions,
  wasOpenedHere,
} from "./known_versions.ts";
import {
  GROUPS_DIRECTORY,
  IDENTITY_FILE,
  joinPath,
  JOURNAL_DIRECTORY,
  lastSetAsideDirectory,
  LOCK_FILE,
  makeDurableDirectory,
  nextSetAsideDirectory,
  STARTS_FILE,
} from "./layout.ts";
import { corrupt, unlessCorrupt } from "./corrupt_file.ts";
import { membership } from "./segment.ts";
import { lastStart, reserveStartCount, writeStartCount } from "./start_count.ts";

/** The first membership of a cluster, stored by a node before any node acts on it. */
const founding = record({ cluster: token, membership });
export type StoredFounding = Decoded<typeof founding>;

/** Identities whose starts are remembered; the one heard of first is forgotten first. */
const MOST_PEER_STARTS = 4_096;

const fullIdentity = record({
  replicaId: token,
  name,
  /** Cluster that this replica is a member of; null: blank. */
  cluster: nullable(token),
  /** Starts of this identity, the present one included. */
  startCounter: whole,
  founding: nullable(founding),
  peerStarts: list(record({ peer: token, counter: whole })),
  /** Replica ids that were replaced by others and must never be contacted again. */
  superseded: list(token),
  /** Groups whose replicas may have taken part; null: not known yet (format version 1). */
  groups: nullable(list(record<StoredGroup>({ number: whole, group: text }))),
  /** What the node is, such as `broker`; null: not known yet (stored before roles were). */
  role: nullable(name),
});
/** Content of the identity file; its format version says the highest level that is stored beside it. */
export type Identity = Decoded<typeof fullIdentity> & Levelled;

const identityCodec = grown(grown(fullIdentity, { fields: 8, added: [null] }), {
  fields: 7,
  added: [null],
});

export interface DataDirectoryOptions {
  /** Makes a random id; used only for a new directory. */
  readonly newReplicaId: () => string;
  /** Node name; the one stored wins over a different one, and that is refused. */
  readonly name: string;
  /** Role of the node: a directory of another role is refused. Without it any is taken. */
  readonly role?: string;
  /** Judges the stored states of all groups; without it only the files' versions are looked at. */
  readonly requireKnownState?: RequireKnownState;
  /** A directory of a higher level is refused; default: the highest that this build knows. */
  readonly maxLevel?: number;
}

/** The content of the identity file; null where there is none; throws `corrupt`. */
export function readIdentity(disk: Disk): Identity | null {
  if (!disk.exists(IDENTITY_FILE)) {
    if (disk.list(GROUPS_DIRECTORY).length === 0) return null;
    throw corrupt(IDENTITY_FILE, 0, "it is missing, but there are groups");
  }
  const level = readLevel(disk, IDENTITY_FILE, Magic.identity);
  const payload = readChecked(disk, IDENTITY_FILE, Magic.identity, 0);
  return { ...identityCodec.decode(unpack(payload), "identity"), level };
}

/**
 * Locks the directory, reads or makes its identity and counts this start, durably. Throws
 * `data_directory_locked`, `corrupt`, `unsupported_version`, or `invalid_argument` where the
 * directory belongs to a node of another name or role.
 */
export function openDataDirectory(disk: Disk, options: DataDirectoryOptions): DataDirectory {
  const lock = disk.lock(LOCK_FILE);
  try {
    const identity = lastIdentity(disk, options);
    // The next start begins an empty journal, so that of the last one is replayed before.
    replayJournal(disk, identity);
    const startCounter = identity.startCounter + 1;
    const directory = new DataDirectory(disk, lock, { ...identity, startCounter });
    noteOpened(disk, directory);
    return directory;
  } catch (thrown) {
    lock.release();
    throw thrown;
  }
}

/** Disks whose versions a replay ahead has read: thousands of files need not be read twice. */
const known = new WeakSet<Disk>();

/**
 * Replays the journal before the directory is opened, with many syncs at a time: after a kill it may
 * have bytes for thousands of segments. Throws what {@link openDataDirectory} throws.
 */
export async function replayAhead(disk: Disk, options: DataDirectoryOptions): Promise<void> {
  const lock = disk.lock(LOCK_FILE);
  try {
    await replayTogether(disk, lastIdentity(disk, options));
    known.add(disk);
    if (!disk.exists(JOURNAL_DIRECTORY)) return;
    disk.remove(JOURNAL_DIRECTORY);
    disk.syncDirectory("");
  } finally {
    lock.release();
  }
}

/** Whether the last start has looked at all versions, and wrote no others. */
function isKnown(disk: Disk): boolean {
  try {
    const identity = readIdentity(disk);
    return identity !== null && wasOpenedHere(disk, lastStart(disk, identity));
  } catch {
    return false;
  }
}

/** The identity as of the last start; a new one for an empty directory. */
function lastIdentity(disk: Disk, options: DataDirectoryOptions): Identity {
  if (!known.delete(disk) && !isKnown(disk)) {
    requireKnownVersions(disk, options.requireKnownState);
  }
  finishSetAside(disk);
  const found = readIdentity(disk);
  if (found !== null) refuseOthers(found, options);
  const role = options.role ?? found?.role ?? null;
  const identity = { ...found ?? newIdentity(options), role };
  const last = unlessCorrupt(() => lastStart(disk, identity));
  // A damaged `starts` is ignored, and this start replaces it.
  if (last === null) disk.remove(STARTS_FILE);
  return { ...identity, ...last };
}

/** Throws where the directory is another node's, or of a higher level or another role. */
function refuseOthers(found: Identity, options: DataDirectoryOptions): void {
  const { name, role = found.role, maxLevel = HIGHEST_LEVEL } = options;
  const refusal = (what: string, state: string) =>
    new TrilogError("invalid_argument", `Cannot start ${what}: its data directory ${state}`);
  if (found.name !== name) throw refusal(`node ${name}`, `belongs to node ${found.name}`);
  if (levelOf(found) > maxLevel) {
    const state = `has level ${levelOf(found)} already: leave that limit out`;
    throw refusal(`node ${name} up to level ${maxLevel}`, state);
  }
  if (found.role !== null && found.role !== role) {
    throw refusal(`${name} as ${role}`, `belongs to a node of role ${found.role}`);
  }
}

/** In a directory `set-aside-<number>` while things are moved there. */
const UNFINISHED_FILE = "unfinished";

/**
 * Fences a directory after rot: moves all it holds into a directory `set-aside-<number>` inside
 * it, and opens it as that of a new, blank replica. The directory must not be open. What a crash
 * interrupts, the next {@link openDataDirectory} finishes.
 */
export function setAside(disk: Disk, options: DataDirectoryOptions): DataDirectory {
  const lock = disk.lock(LOCK_FILE);
  try {
    const aside = nextSetAsideDirectory(disk);
    makeDurableDirectory(disk, aside);
    disk.open(joinPath(aside, UNFINISHED_FILE), "create").close();
    disk.syncDirectory(aside);
    moveAside(disk, aside);
    return new DataDirectory(disk, lock, { ...newIdentity(options), startCounter: 1 });
  } catch (thrown) {
    lock.release();
    throw thrown;
  }
}

/** The identity goes first: without it no node starts on the groups. */
function moveAside(disk: Disk, aside: string): void {
  for (const item of [IDENTITY_FILE, GROUPS_DIRECTORY]) {
    if (disk.exists(item)) disk.rename(item, joinPath(aside, item));
    disk.syncDirectory(aside);
    disk.syncDirectory("");
  }
  disk.remove(joinPath(aside, UNFINISHED_FILE));
  disk.syncDirectory(aside);
}

/** Moves the groups after an identity that {@link setAside} has moved before a crash. */
function finishSetAside(disk: Disk): void {
  if (disk.exists(IDENTITY_FILE)) return;
  const aside = lastSetAsideDirectory(disk);
  if (aside !== undefined && disk.exists(joinPath(aside, UNFINISHED_FILE))) moveAside(disk, aside);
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
 * An open, locked data directory. A change is durable when its call returns, except for what is
 * remembered of peers, which on a full disk waits in memory ({@link hasUnstored}). Calls throw
 * `disk_full` (nothing has changed) or `disk_failed`, after which nothing more is stored: what a
 * failed sync has forgotten, the next would report as durable.
 */
export class DataDirectory {
  /** Called once when the disk has failed: the caller of the change may only refuse a connection. */
  onFailed: (error: TrilogError) => void = () => {};
  private failure: TrilogError | null = null;
  private unstored = false;

  /** Stores `identity`; use {@link openDataDirectory} or {@link setAside}. */
  constructor(
    private readonly disk: Disk,
    private readonly lock: DiskLock,
    private identity: Identity,
  ) {
    this.storeStart();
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

  /** Cluster that this replica is a member of; null: blank. */
  get cluster(): string | null {
    return this.identity.cluster;
  }

  isMember(): boolean {
    return this.identity.cluster !== null;
  }

  /** What the identity file says, for a comparison with the disk. */
  get stored(): Identity {
    return this.identity;
  }

  /** The highest level that is or was about to be stored here: older builds refuse the directory. */
  get level(): number {
    return levelOf(this.identity);
  }

  /** Call it before a group's membership of that level is stored. Throws `disk_full`. */
  reachLevel(level: number): void {
    if (level > this.level) this.store({ ...this.identity, level });
  }

  /** Groups that are hosted here; null where the file does not say (format version 1). */
  get groups(): readonly StoredGroup[] | null {
    return this.identity.groups;
  }

  /** Stores which groups are hosted here: before any new one of them takes part. */
  setGroups(groups: readonly StoredGroup[]): void {
    this.store({ ...this.identity, groups });
  }

  /** The founding stored by `prepare`, or null. */
  founding(): StoredFounding | null {
    return this.identity.founding;
  }

  /**
   * Stores a founding; replaces an older one that never became effective. Throws `wrong_cluster`
   * where files of an earlier cluster were set aside: an empty one must not take its place.
   */
  prepare(founding: StoredFounding): void {
    assert(!this.isMember(), "a member founds no cluster");
    const aside = lastSetAsideDirectory(this.disk);
    if (aside !== undefined) {
      const state = `it was in one before, whose files are in ${aside} of its data directory. ` +
        "Move them away to begin with nothing";
      throw new TrilogError("wrong_cluster", `Cannot found a cluster with ${this.name}: ${state}`);
    }
    // One that a node refuses is tried again ten times a second.
    if (founding.cluster === this.identity.founding?.cluster) return;
    const level = Math.max(this.level, levelOf(founding.membership));
    this.store({ ...this.identity, founding, level });
  }

  /** Belongs to `cluster` from now on, for as long as this identity lives. */
  becomeMember(cluster: string): void {
    if (this.identity.cluster === cluster) return;
    assert(!this.isMember(), "a replica never changes its cluster");
    this.store({ ...this.identity, cluster });
  }

  /** What is remembered of a peer; its highest start counter is 0 before the first. */
  peerRecord(peer: ReplicaId): { superseded: boolean; highestStartCounter: number } {
    const seen = this.identity.peerStarts.find((item) => item.peer === peer);
    return {
      superseded: this.identity.superseded.includes(peer),
      highestStartCounter: seen?.counter ?? 0,
    };
  }

  /** Remembers a peer's start counter unless a higher one is known: refusing is the caller's. */
  rememberPeerStart(peer: ReplicaId, counter: number): void {
    if (counter <= this.peerRecord(peer).highestStartCounter) return;
    const others = this.identity.peerStarts.filter((item) => item.peer !== peer);
    const peerStarts = [...others, { peer, counter }].slice(-MOST_PEER_STARTS);
    this.storeInTime({ ...this.identity, peerStarts });
  }

  /** Remembers that another identity took this one's place; its start counter is forgotten. */
  supersede(peer: ReplicaId): void {
    if (this.identity.superseded.includes(peer)) return;
    const peerStarts = this.identity.peerStarts.filter((item) => item.peer !== peer);
    const superseded = [...this.identity.superseded, peer];
    this.storeInTime({ ...this.identity, peerStarts, superseded });
  }

  /** Whether something waits in memory for room on the disk. */
  get hasUnstored(): boolean {
    return this.unstored;
  }

  /** Stores what waits for room, unless there still is none. Throws `disk_failed`. */
  storeWaiting(): void {
    if (this.unstored) this.storeInTime(this.identity);
  }

  /** Gives up the lock. */
  close(): void {
    this.lock.release();
  }

  /** This start must be counted durably; on a full disk in bytes that are there already. */
  private storeStart(): void {
    try {
      this.store(this.identity);
      reserveStartCount(this.disk, this.identity);
    } catch (thrown) {
      if (!isDiskFull(thrown) || !this.disk.exists(STARTS_FILE)) throw thrown;
      // It was replayed. If the count below is lost, the next start would replay it once more.
      this.disk.remove(JOURNAL_DIRECTORY);
      this.disk.syncDirectory("");
      writeStartCount(this.disk, this.identity);
      this.unstored = true;
    }
  }

  /** Takes `identity` into force at once, and stores it as soon as the disk has room. */
  private storeInTime(identity: Identity): void {
    if (fits(() => this.store(identity))) return;
    this.identity = identity;
    this.unstored = true;
  }

  private store(identity: Identity): void {
    if (this.failure !== null) throw this.failure;
    const payload = pack(identityCodec.encode(identity));
    try {
      const version = versionOfLevel(levelOf(identity));
      const bytes = encodeChecked(Magic.identity, 0, payload, version);
      replaceFile(this.disk, "", IDENTITY_FILE, bytes);
    } catch (thrown) {
      if (thrown instanceof TrilogError && thrown.code === "disk_failed") {
        this.failure = thrown;
        this.onFailed(thrown);
      }
      throw thrown;
    }
    this.identity = identity;
    this.unstored = false;
  }
}
