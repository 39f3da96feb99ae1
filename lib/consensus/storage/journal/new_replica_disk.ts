/**
 * This module lets new replicas share their syncs. A replica is created with a segment, a manifest
 * and a directory, which would take three syncs. Instead, the replicas that start together are
 * copied into one creation record (creation_records.ts).
 *
 * The layer lies below the journal, and keeps this invariant: a direct sync of a new replica's
 * segment returns only when the replica no longer depends on its record. Until then, everything that
 * the replica has acknowledged is in the record or in the journal. A rename in its directory ends
 * the dependence too, because the record describes only the first files.
 */

import { type Clock, sleep } from "../../../base/time/clock.ts";
import {
  type CreatedFile,
  type CreatedReplica,
  encodeCreationRecord,
  filesOf,
  firstSegmentPath,
  readCreatedReplica,
} from "./creation_records.ts";
import { type Disk, type DiskFile, isDiskFull, tryWrite, unlessFull } from "../disks/disk.ts";
import { restoreCopy } from "./journal_copies.ts";
import { DiskLayer, FileLayer } from "../disks/disk_layer.ts";
import {
  creationMarker,
  creationRecord,
  CREATIONS_DIRECTORY,
  groupDirectory,
  GROUPS_DIRECTORY,
} from "../directory/layout.ts";

/** A record costs two syncs, and each of its replicas later costs two instead of three. */
export const MIN_REPLICAS_PER_RECORD = 3;
/** The interval at which a background sync retries when no file descriptor is left. */
const RETRY_MS = 200;

/** A replica whose own files are not durable yet. */
interface NewReplica extends CreatedReplica {
  record: { readonly path: string; dependents: number } | null;
  /** The error of a failed sync, after which another sync would report success for lost data. */
  failure: unknown;
}

export class NewReplicaDisk extends DiskLayer {
  private readonly replicas = new Map<number, NewReplica>();
  /** @internal Whether {@link create} is running. */
  isCreating = false;
  /** The directories in the root whose names are known to be durable. */
  private readonly durableParents = new Set<string>();

  constructor(disk: Disk, private readonly clock: Clock) {
    super(disk);
  }

  /**
   * Runs `write`, which creates the log and the manifest in the group directory with this number,
   * and skips its syncs. The replica must not be used before {@link makeDurable} has resolved.
   */
  create(number: number, write: () => void): void {
    this.isCreating = true;
    try {
      write();
    } finally {
      this.isCreating = false;
    }
    const created = readCreatedReplica(this.disk, number);
    this.replicas.set(number, { ...created, record: null, failure: null });
  }

  /** Makes new replicas durable, through one creation record or else through their own syncs. */
  async makeDurable(numbers: readonly number[], how: "record" | "direct"): Promise<void> {
    const replicas = numbers.flatMap((number) => this.replicas.get(number) ?? []);
    const record = how === "record"
      ? unlessFull(() => this.writeRecord(replicas), () => null)
      : null;
    if (record !== null) {
      await syncAndClose(record);
      return await this.syncNames([], [CREATIONS_DIRECTORY, GROUPS_DIRECTORY]);
    }
    const sync = async (file: CreatedFile) => await syncAndClose(this.reopen(file));
    await Promise.all(replicas.flatMap(filesOf).map(sync));
    await this.syncNames(numbers.map(groupDirectory), [GROUPS_DIRECTORY]);
    for (const replica of replicas) this.release(replica);
  }

  /** Returns the record, which is still open. */
  private writeRecord(replicas: readonly NewReplica[]): DiskFile {
    const record = { path: creationRecord(replicas[0].number), dependents: replicas.length };
    for (const replica of replicas) replica.record = record;
    this.disk.makeDirectory(CREATIONS_DIRECTORY);
    for (const { number } of replicas) this.disk.open(creationMarker(number), "create").close();
    const bytes = encodeCreationRecord(replicas);
    return this.openAfter(record.path, "create", (file) => file.writeAt(0, bytes));
  }

  private async syncNames(directories: readonly string[], parents: string[]): Promise<void> {
    const root = parents.every((parent) => this.durableParents.has(parent)) ? [] : [""];
    await this.disk.syncDirectories([...directories, ...parents, ...root]);
    for (const parent of parents) this.durableParents.add(parent);
  }

  /**
   * Opens a file that was closed without a sync, and writes its bytes again, because the system may
   * not report a write-back that failed in between. A file system that copies on write may have no
   * space for that.
   */
  private reopen({ path, bytes }: CreatedFile): DiskFile {
    return this.openAfter(path, "write", (file) => tryWrite(() => file.writeAt(0, bytes)));
  }

  private openAfter(
    path: string,
    mode: "write" | "create",
    write: (file: DiskFile) => void,
  ): DiskFile {
    const file = this.disk.open(path, mode);
    try {
      write(file);
      return file;
    } catch (thrown) {
      file.close();
      throw thrown;
    }
  }

  /** @internal Syncs a segment, and the rest of its replica if that is new. */
  async syncSegment(path: string, segment: DiskFile): Promise<void> {
    const replica = this.replicaAt(path);
    if (replica === undefined) return await segment.sync();
    if (replica.failure !== null) throw replica.failure;
    const isNew = () => this.replicas.has(replica.number);
    try {
      restoreHeader(segment, replica);
      await segment.sync();
      while (isNew()) {
        try {
          await syncAndClose(this.reopen(filesOf(replica)[1]));
          if (isNew()) await this.disk.syncDirectories([groupDirectory(replica.number)]);
          this.release(replica);
        } catch (thrown) {
          // The log would take a sync that could not be attempted for a failed one.
          if (!isDiskFull(thrown)) throw thrown;
          await sleep(this.clock, RETRY_MS);
        }
      }
    } catch (thrown) {
      if (!isDiskFull(thrown)) replica.failure = thrown;
      throw thrown;
    }
  }

  /**
   * @internal Syncs the new replica that `path` belongs to, if there is one. `segment` is its
   * segment if the caller has that open.
   */
  syncReplicaNow(path: string, segment: DiskFile | null = null): void {
    const replica = this.replicaAt(path);
    if (replica === undefined) return segment?.syncNow();
    if (replica.failure !== null) throw replica.failure;
    try {
      if (segment !== null) restoreHeader(segment, replica);
      segment?.syncNow();
      for (const created of filesOf(replica).slice(segment === null ? 0 : 1)) {
        const file = this.reopen(created);
        try {
          file.syncNow();
        } finally {
          file.close();
        }
      }
      this.disk.syncDirectory(groupDirectory(replica.number));
    } catch (thrown) {
      if (!isDiskFull(thrown)) replica.failure = thrown;
      throw thrown;
    }
    this.release(replica);
  }

  /** Ends a replica's dependence on its record. The next start removes what cannot be removed now. */
  private release({ number, record }: NewReplica): void {
    if (!this.replicas.delete(number) || record === null) return;
    record.dependents -= 1;
    tryWrite(() => this.disk.remove(creationMarker(number)));
    if (record.dependents === 0) tryWrite(() => this.disk.remove(record.path));
  }

  private replicaAt(path: string): NewReplica | undefined {
    if (this.replicas.size === 0) return undefined;
    return this.replicas.get(Number(/^groups\/(\d+)(\/|$)/.exec(path)?.[1]));
  }

  override open(path: string, mode: "read" | "write" | "create"): DiskFile {
    const file = this.disk.open(path, mode);
    if (this.isCreating) return new NewFile(this, path, file);
    const replica = mode === "write" ? this.replicaAt(path) : undefined;
    const isNewSegment = replica !== undefined && path === firstSegmentPath(replica.number);
    return isNewSegment ? new NewFile(this, path, file) : file;
  }

  override rename(from: string, to: string): void {
    this.syncReplicaNow(from);
    this.disk.rename(from, to);
  }

  override remove(path: string): void {
    const replica = this.replicaAt(path);
    if (replica !== undefined && path === groupDirectory(replica.number)) this.release(replica);
    this.disk.remove(path);
  }

  override syncDirectory(path: string): void {
    if (!this.isCreating) this.disk.syncDirectory(path);
  }
}

/** The record that is about to be released may hold the only intact copy of the segment's header. */
function restoreHeader(segment: DiskFile, replica: NewReplica): void {
  tryWrite(() => restoreCopy(segment, { position: 0, bytes: replica.segment }));
}

async function syncAndClose(file: DiskFile): Promise<void> {
  try {
    await file.sync();
  } finally {
    file.close();
  }
}

/** A file of a new replica. Only its segment stays open after the creation. */
class NewFile extends FileLayer {
  constructor(
    private readonly disk: NewReplicaDisk,
    private readonly path: string,
    file: DiskFile,
  ) {
    super(file);
  }

  override sync(): Promise<void> {
    return this.disk.syncSegment(this.path, this.file);
  }

  override syncNow(): void {
    if (!this.disk.isCreating) this.disk.syncReplicaNow(this.path, this.file);
  }
}
