/**
 * This module performs the file operations on a broker's replicas. It opens their logs, and removes
 * their directories or moves them aside for inspection. It also writes each replica's manifest, a
 * small file that records the replica's Raft group and state (see `replica_manifest.ts`).
 */

import { type ErrorCode, toTrilogError } from "../../base/errors.ts";
import type { Logger } from "../../base/logging/logger.ts";
import type { Membership } from "../../consensus/raft/types.ts";
import { type Disk, unlessInUse } from "../../consensus/storage/disks/disk.ts";
import type { DataDirectory } from "../../consensus/storage/directory/identity.ts";
import {
  GROUPS_DIRECTORY,
  HOSTING_FILE,
  joinPath,
  makeDurableDirectory,
  nextSetAsideDirectory,
} from "../../consensus/storage/directory/layout.ts";
import { raiseFirstReleaseTerm } from "../../consensus/storage/directory/first_terms.ts";
import { listSegments } from "../../consensus/storage/recovery/segment_chain.ts";
import { openSegmentLog } from "../../consensus/storage/segment_log.ts";
import type { LogDirectory, LogStore } from "../../consensus/storage/store.ts";
import {
  type HostingState,
  raftGroupName,
  readReplicaManifest,
  type ReplicaManifest,
  writeReplicaManifest,
} from "./replica_manifest.ts";
import type { HostedReplica } from "../served_partition.ts";
import { partitionLabel } from "../../protocol/topics/partition_label.ts";
import type { Marks } from "../../base/marks.ts";

export interface ReplicaFilesOptions {
  readonly disk: Disk;
  /** The identity file, which holds this broker's replica id and the list of hosted Raft groups. */
  readonly identity: Pick<
    DataDirectory,
    "replicaId" | "cluster" | "stored" | "groups" | "setGroups" | "raiseLevel"
  >;
  readonly segmentBytes: number;
  readonly logger: Logger;
  readonly marks?: Marks | undefined;
}

type ReplicaDirectory = Pick<HostedReplica, "directory" | "manifest">;

export class ReplicaFiles {
  /** The moves and removals of directories in which a file was open, oldest first. */
  private readonly postponed: (() => void)[] = [];

  constructor(private readonly options: ReplicaFilesOptions) {}

  logDirectory(directory: string, group: string): LogDirectory {
    const { disk, identity: { cluster, replicaId } } = this.options;
    return { disk, directory, identity: { cluster: cluster!, group, replica: replicaId } };
  }

  openStore(directory: string, group: string, bootstrap: Membership | null = null): LogStore {
    const { disk, logger, segmentBytes } = this.options;
    return openSegmentLog(disk, {
      identity: this.logDirectory(directory, group).identity,
      directory,
      bootstrap,
      segmentBytes,
      logger: logger.with({ group }),
    });
  }

  /** Upgrades logs that only the first release has written to (see `first_terms.ts`). */
  endFirstTerms(replicas: Iterable<ReplicaDirectory>): void {
    for (const { directory, manifest } of replicas) {
      if (manifest.state === "open") {
        this.tryWithLog(directory, raftGroupName(manifest), raiseFirstReleaseTerm);
      }
    }
  }

  /**
   * Returns whether a log was created but never used, which means that its replica has neither
   * voted nor stored an entry.
   */
  isUntouched(directory: string, group: string): boolean {
    const recovered = this.tryWithLog(directory, group, (store) => store.recovered);
    return recovered?.hardState.term === 0 && recovered.last.index === 0;
  }

  /**
   * Returns whether a quarantined replica is its group's only voter and has a log that opens again,
   * as it does after a passing read error. No other member can have rebuilt or replaced it.
   */
  isIntactSoleVoter({ directory, manifest }: ReplicaDirectory): boolean {
    if (manifest.state !== "quarantined" || isSubstitute(manifest)) return false;
    if (listSegments(this.options.disk, directory).length === 0) return false;
    const recovered = ignoringError(
      "disk_full",
      () => this.tryWithLog(directory, raftGroupName(manifest), (store) => store.recovered),
    );
    // A replica that is still catching up sees a membership of the past.
    if (recovered === null || recovered.last.index < manifest.rejoinFence.index) return false;
    const { voters, outgoing } = recovered.memberships.at(-1)?.membership ??
      recovered.baseMembership;
    const { replicaId } = this.options.identity;
    return voters.length > 0 && [...voters, ...outgoing].every((id) => id === replicaId);
  }

  /**
   * Opens a log, calls `use` and closes the log. Returns null if the log is corrupt. The corruption
   * is detected again when the replica is opened.
   */
  private tryWithLog<T>(directory: string, group: string, use: (store: LogStore) => T): T | null {
    return ignoringError("corrupt", () => {
      const store = this.openStore(directory, group);
      try {
        return use(store);
      } finally {
        store.close();
      }
    });
  }

  /** Returns the manifest in a directory, or null if it is missing or corrupt. */
  tryReadManifest(directory: string): ReplicaManifest | null {
    return ignoringError("corrupt", () => readReplicaManifest(this.options.disk, directory));
  }

  /**
   * Changes the state in a replica's manifest. A `disk_full` error is ignored, so that a full disk
   * cannot prevent a quarantine or a deletion. The next start then detects the reason for the
   * change again. For the same reason, a substitute need not replace a manifest that could not be
   * read, and that the next start may be able to read.
   */
  setState(hosted: ReplicaDirectory, state: HostingState): void {
    hosted.manifest = { ...hosted.manifest, state };
    const hasFile = this.options.disk.exists(joinPath(hosted.directory, HOSTING_FILE));
    if (state === "quarantined" && isSubstitute(hosted.manifest) && hasFile) return;
    ignoringError(
      "disk_full",
      () => writeReplicaManifest(this.options.disk, hosted.directory, hosted.manifest),
    );
  }

  /**
   * Moves the files of a replica that no longer participates into a `set-aside-N` directory. The move
   * may be postponed, unless the directory's name is needed `now`.
   */
  setAside(replica: ReplicaDirectory, when: "now" | "eventually" = "eventually"): void {
    const { disk } = this.options;
    const aside = nextSetAsideDirectory(disk);
    makeDurableDirectory(disk, joinPath(aside, GROUPS_DIRECTORY));
    if (when === "now") this.move(replica, aside);
    else this.nowOrLater(() => this.move(replica, aside));
  }

  private move({ directory, manifest }: ReplicaDirectory, aside: string): void {
    const { disk, logger } = this.options;
    disk.rename(directory, joinPath(aside, directory));
    disk.syncDirectory(joinPath(aside, GROUPS_DIRECTORY));
    disk.syncDirectory(GROUPS_DIRECTORY);
    this.options.marks?.reach("replica_set_aside");
    logger.warn("the files of a replica that is no longer in use were set aside", {
      partition: partitionLabel(manifest),
      directory: aside,
    });
  }

  /** Durably removes the directory of a replica. The removal may be postponed. */
  remove(directory: string): void {
    this.nowOrLater(() => {
      this.options.disk.remove(directory);
      this.options.disk.syncDirectory(GROUPS_DIRECTORY);
    });
  }

  /**
   * Postpones a change while Windows refuses it because a file is open. That is safe, because a
   * directory that stays is one that a crash could have left, and the next start clears it.
   */
  private nowOrLater(change: () => void): void {
    unlessInUse(change, ({ message: reason }) => {
      this.postponed.push(change);
      this.options.logger.warn("the files of a former replica are cleared later", { reason });
    });
  }

  /** Repeats the postponed changes. It stops at the first refusal, because each one blocks. */
  retryPostponed(): void {
    const count = this.postponed.length;
    for (let done = 0; done < count && this.postponed.length === count - done; done += 1) {
      this.nowOrLater(this.postponed.shift()!);
    }
  }
}

/** The substitute for a lost manifest has version 0, and names neither the topic nor the fence. */
function isSubstitute({ assignedVersion }: ReplicaManifest): boolean {
  return assignedVersion === 0;
}

/** Returns the result of `action`, or null if it throws an error with the given code. */
export function ignoringError<T>(code: ErrorCode, action: () => T): T | null {
  try {
    return action();
  } catch (thrown) {
    if (toTrilogError(thrown).code !== code) throw thrown;
    return null;
  }
}
