/** Files of the replicas on a broker's disk: opened, noted, set aside and removed. */

import { type ErrorCode, toTrilogError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import type { Membership } from "../../consensus/raft/types.ts";
import type { Disk } from "../../consensus/storage/disk.ts";
import type { DataDirectory } from "../../consensus/storage/identity.ts";
import {
  GROUPS_DIRECTORY,
  joinPath,
  makeDurableDirectory,
  nextSetAsideDirectory,
} from "../../consensus/storage/layout.ts";
import { endFirstTerms } from "../../consensus/storage/first_terms.ts";
import { openSegmentLog } from "../../consensus/storage/segment_log.ts";
import type { LogStore } from "../../consensus/storage/store.ts";
import {
  type HostingNotes,
  type HostingState,
  labelOf,
  raftGroup,
  readNotes,
  writeNotes,
} from "./hosting_notes.ts";
import type { Hosted } from "./served_partition.ts";

export interface ReplicaFilesOptions {
  readonly disk: Disk;
  /** Names the hosted groups, and the replica that hosts them. */
  readonly identity: Pick<
    DataDirectory,
    "replicaId" | "cluster" | "stored" | "groups" | "setGroups"
  >;
  readonly segmentBytes: number;
  readonly logger: Logger;
}

type Place = Pick<Hosted, "directory" | "notes">;

export class ReplicaFiles {
  constructor(private readonly options: ReplicaFilesOptions) {}

  openStore(directory: string, group: string, bootstrap: Membership | null = null): LogStore {
    const { disk, logger, segmentBytes, identity } = this.options;
    return openSegmentLog(disk, {
      identity: { cluster: identity.cluster!, group, replica: identity.replicaId },
      directory,
      bootstrap,
      segmentBytes,
      logger: logger.with({ group }),
    });
  }

  /** For logs that only the first release has written to: `first_terms.ts`. */
  endFirstTerms(places: Iterable<Place>): void {
    for (const { directory, notes } of places) {
      if (notes.state === "open") this.tryWithLog(directory, raftGroup(notes), endFirstTerms);
    }
  }

  /** Whether a log was made and never used: its replica has neither voted nor stored anything. */
  isUntouched(directory: string, group: string): boolean {
    const recovered = this.tryWithLog(directory, group, (store) => store.recovered);
    return recovered?.hardState.term === 0 && recovered.last.index === 0;
  }

  /** Null for a log that has rotted: it is found so again when it is opened. */
  private tryWithLog<T>(directory: string, group: string, use: (store: LogStore) => T): T | null {
    return unless("corrupt", () => {
      const store = this.openStore(directory, group);
      try {
        return use(store);
      } finally {
        store.close();
      }
    });
  }

  /** The notes on a directory; null where there are none that can be read. */
  tryReadNotes(directory: string): HostingNotes | null {
    return unless("corrupt", () => readNotes(this.options.disk, directory));
  }

  /** A full disk does not keep a replica from being quarantined or removed: it is found so again. */
  note(hosted: Place, state: HostingState): void {
    hosted.notes = { ...hosted.notes, state };
    unless("disk_full", () => writeNotes(this.options.disk, hosted.directory, hosted.notes));
  }

  /** Keeps the files of a replica that takes part no more. */
  setAside({ directory, notes }: Place): void {
    const { disk, logger } = this.options;
    const aside = nextSetAsideDirectory(disk);
    makeDurableDirectory(disk, joinPath(aside, GROUPS_DIRECTORY));
    disk.rename(directory, joinPath(aside, directory));
    disk.syncDirectory(joinPath(aside, GROUPS_DIRECTORY));
    disk.syncDirectory(GROUPS_DIRECTORY);
    logger.warn("the files of an outlived replica were set aside", {
      partition: labelOf(notes),
      directory: aside,
    });
  }

  /** Removes a directory of a group, durably. */
  remove(directory: string): void {
    this.options.disk.remove(directory);
    this.options.disk.syncDirectory(GROUPS_DIRECTORY);
  }
}

/** What `act` returns; null where it fails with this code. */
export function unless<T>(code: ErrorCode, act: () => T): T | null {
  try {
    return act();
  } catch (thrown) {
    if (toTrilogError(thrown).code !== code) throw thrown;
    return null;
  }
}
