/**
 * This module stores creation records. A creation record holds copies of the first files of many new
 * replicas, so that one sync makes them all durable (new_replica_disk.ts). The next start restores
 * the files that were not synced by then, before it replays the journal into them.
 *
 *     creations/00000005           a small file (file_format.ts), named after its first directory
 *     creations/00000005.unsynced  an empty marker for each directory that depends on a record
 *
 * The payload is a MessagePack list with the number, the first segment and the manifest of each
 * directory.
 *
 * A restored replica is empty, and only the journal gives it back its votes and entries. It must
 * therefore never stand in for files that were lost after a direct sync. The marker is removed at
 * that sync, and a directory that is missing altogether is not restored, because its name was
 * synced with the record. A marker that reappears after a power failure does no harm to intact
 * files. Like a lost sync mark, it can only hide a later loss.
 */

import { equalBytes } from "../../../base/encoding/bytes.ts";
import { binary, type Decoded, list, record, whole } from "../../../base/encoding/codec.ts";
import { pack, unpack } from "../../../base/encoding/msgpack.ts";
import { unlessCorrupt } from "../recovery/corrupt_file.ts";
import { type Disk, withFile } from "../disks/disk.ts";
import { checkedPayload, encodeChecked, Magic, readChecked, readWhole } from "../file_format.ts";
import {
  creationMarker,
  CREATIONS_DIRECTORY,
  groupDirectory,
  HOSTING_FILE,
  joinPath,
  segmentPath,
} from "../directory/layout.ts";
import { Reserve } from "../disks/reserve.ts";
import { readHead } from "../segment.ts";
import { listSegments } from "../recovery/segment_chain.ts";

const FIRST_SEGMENT = { number: 1, first: 1 } as const;

const createdReplica = record({ number: whole, segment: binary, manifest: binary });
/** The number of a replica's directory, and the content with which its files were created. */
export type CreatedReplica = Decoded<typeof createdReplica>;
const recordCodec = list(createdReplica);

/** A file, and the bytes with which it must begin. */
export interface CreatedFile {
  readonly path: string;
  readonly bytes: Uint8Array;
}

export function firstSegmentPath(number: number): string {
  return segmentPath(groupDirectory(number), FIRST_SEGMENT);
}

function manifestPath(number: number): string {
  return joinPath(groupDirectory(number), HOSTING_FILE);
}

export function filesOf(replica: CreatedReplica): [segment: CreatedFile, manifest: CreatedFile] {
  return [
    { path: firstSegmentPath(replica.number), bytes: replica.segment },
    { path: manifestPath(replica.number), bytes: replica.manifest },
  ];
}

/** Reads the files of a replica that has just been created. */
export function readCreatedReplica(disk: Disk, number: number): CreatedReplica {
  const segment = readWhole(disk, firstSegmentPath(number));
  return { number, segment, manifest: readWhole(disk, manifestPath(number)) };
}

export function encodeCreationRecord(replicas: readonly CreatedReplica[]): Uint8Array {
  return encodeChecked(Magic.creation, 0, pack(recordCodec.encode(replicas)));
}

/** A directory whose files were never synced. */
export interface UnsyncedReplica {
  readonly number: number;
  /** The files to write again. There are none if the record is torn or corrupt. */
  readonly files: readonly CreatedFile[];
}

/** Returns the directories that depend on a creation record. Throws `disk_failed`. */
export function unsyncedReplicas(disk: Disk): UnsyncedReplica[] {
  const paths = disk.list(CREATIONS_DIRECTORY).map((name) => joinPath(CREATIONS_DIRECTORY, name));
  const records = paths.filter((path) => /\/\d+$/.test(path));
  const recorded = new Map(
    records.flatMap((path) => readRecord(disk, path)).map((replica) => [replica.number, replica]),
  );
  return paths.flatMap((path) => {
    const number = Number(/\d+/.exec(path)?.[0]);
    if (path !== creationMarker(number) || !disk.exists(groupDirectory(number))) return [];
    const replica = recorded.get(number);
    return [{ number, files: replica === undefined ? [] : filesToRestore(disk, replica) }];
  });
}

/** A read error is not taken for corruption, because it may pass and the record would be gone. */
function readRecord(disk: Disk, path: string): readonly CreatedReplica[] {
  const bytes = withFile(disk, path, "read", (file) => {
    const bytes = new Uint8Array(file.size());
    return bytes.subarray(0, file.readAt(0, bytes));
  });
  const payload = unlessCorrupt(() => checkedPayload(bytes, path, Magic.creation, 0));
  return payload === null ? [] : recordCodec.decode(unpack(payload), path);
}

/** Leaves out the files that something valid has superseded. */
function filesToRestore(disk: Disk, replica: CreatedReplica): CreatedFile[] {
  const [segment, manifest] = filesOf(replica);
  const directory = groupDirectory(replica.number);
  if (listSegments(disk, directory).some(({ number }) => number > 1)) return [];
  const readHeader = () => readHead({ disk, directory, identity: null }, FIRST_SEGMENT);
  if (isSuperseded(disk, segment, readHeader)) return [];
  const readManifest = () => readChecked(disk, manifest.path, Magic.hosting, 0);
  return isSuperseded(disk, manifest, readManifest) ? [segment] : [segment, manifest];
}

function isSuperseded(disk: Disk, { path, bytes }: CreatedFile, readValid: () => unknown): boolean {
  if (!disk.exists(path) || unlessCorrupt(readValid) === null) return false;
  const start = new Uint8Array(bytes.length);
  withFile(disk, path, "read", (file) => file.readAt(0, start));
  return !equalBytes(start, bytes);
}

/**
 * Restores and syncs the files of one replica. They are written even if they appear to be there,
 * because after a failed sync the page cache may show bytes that are not on the disk.
 */
export function restoreReplica(disk: Disk, { number, files }: UnsyncedReplica): void {
  const directory = groupDirectory(number);
  const reserve = new Reserve(disk, directory);
  for (const path of [firstSegmentPath(number), manifestPath(number)]) {
    const bytes = files.find((file) => file.path === path)?.bytes;
    if (bytes === undefined && !disk.exists(path)) continue;
    reserve.use(() =>
      withFile(disk, path, "either", (file) => {
        if (bytes !== undefined) file.writeAt(0, bytes);
        file.syncNow();
      })
    );
  }
  disk.syncDirectory(directory);
}

/**
 * Removes all records once their replicas are restored. The start then syncs the root directory
 * with its counter, so no record reappears after a directory number has been used again.
 */
export function removeCreationRecords(disk: Disk): void {
  if (disk.exists(CREATIONS_DIRECTORY)) disk.remove(CREATIONS_DIRECTORY);
}
