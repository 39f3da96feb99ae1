/**
 * A segment is one file of a log. It consists of the preamble (file_format.ts), a header record,
 * and further records in append order. It is written under a temporary name, synced and renamed,
 * and then its directory is synced. Under its final name, its header is therefore always complete.
 * A closed segment is never modified. A repair replaces it with a new file in the same way.
 */

import { assert } from "../../base/assert.ts";
import {
  type Codec,
  type Decoded,
  extended,
  flag,
  nullable,
  record,
  text,
  whole,
} from "../../base/encoding/codec.ts";
import { displayText, EMPTY_BYTES, utf8 } from "../../base/encoding/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { isUnsupportedVersion } from "../../base/levels.ts";
import { pack, unpack } from "../../base/encoding/msgpack.ts";
import { membershipFromWire, membershipToWire } from "../raft/membership.ts";
import type { HardState, LogId, Membership, SnapshotMeta } from "../raft/types.ts";
import { type DiskFile, type ReadableFile, unlessFull } from "./disks/disk.ts";
import {
  checkStart,
  Magic,
  preamble,
  PREAMBLE_BYTES,
  writeAndRename,
  writeInSteps,
} from "./file_format.ts";
import { type SegmentId, segmentPath } from "./directory/layout.ts";
import { corrupt, readOrCorrupt } from "./recovery/corrupt_file.ts";
import {
  checksumSeed,
  claimedPayloadBytes,
  RECORD_HEADER_BYTES,
  type RecordFields,
  RecordKind,
  RecordReader,
  RecordWriter,
  type StoredRecord,
} from "./record.ts";
import type { GroupIdentity, LogDirectory } from "./store.ts";

const time: Codec<number> = {
  encode: (value) => value,
  decode: (packed, valueName) =>
    typeof packed === "number" ? packed : whole.decode(packed, valueName),
};
const logId: Codec<LogId> = record({ index: whole, term: whole });
export const membership: Codec<Membership> = {
  encode: membershipToWire,
  decode: membershipFromWire,
};
const hardState: Codec<HardState> = record({ term: whole, vote: nullable(text), commit: whole });
export const snapshotMeta: Codec<SnapshotMeta> = record({ last: logId, timeMs: time, membership });

/** The additional header fields of a rewritten segment. */
const rewritten = record({
  /** The segment's size when it was closed, which equals the next segment's `previousBytes`. */
  closedBytes: whole,
  /** The number of bytes that now follow the header. */
  bodyBytes: whole,
  /**
   * The log index below which the rewrite discarded commands that later commands had superseded. It
   * is 0 after a repair, because a repair may restore such commands.
   */
  before: whole,
});

/** The segment header, which describes the segment and the state of the log before it. */
const fullHeader = record({
  cluster: text,
  group: text,
  /**
   * The segment number, counted from 1. A number is reused only if the earlier file with that
   * number was empty and was moved to the `set-aside` directory.
   */
  number: whole,
  /** The index that follows the last entry before this segment. */
  first: whole,
  /**
   * The number of bytes of the previous segment that belong to the log, or 0 for the first segment.
   */
  previousBytes: whole,
  /** Whether the log restarts here on `base`, which makes all earlier segments obsolete. */
  reset: flag,
  hardState,
  /** The snapshot after which the log starts, if any. */
  base: nullable(snapshotMeta),
  /** The membership before the first entry of the log, from `base` or from bootstrap. */
  baseMembership: membership,
  /** The membership in effect at the start of this segment. */
  membership,
  /** The `timeMs` of the last entry before this segment. */
  lastTimeMs: time,
  /**
   * The replica that wrote the segment. It is null in format version 1, and if the writer has no
   * identity.
   */
  replica: nullable(text),
  /**
   * This is set if the closed segment was rewritten, by a repair or by a release that discarded
   * superseded commands.
   */
  rewritten: nullable(rewritten),
});
type SegmentHeader = Decoded<typeof fullHeader>;

/** The header of a new segment. If the replica is omitted, it is stored as unknown. */
export type NewSegment =
  & Omit<SegmentHeader, "replica" | "rewritten">
  & Pick<GroupIdentity, "replica">;

const headerCodec = extended(
  extended(fullHeader, { fields: 11, added: [null, null] }),
  { fields: 12, added: [null] },
);

function encodeHeader(header: SegmentHeader): Uint8Array {
  return pack(headerCodec.encode(header));
}

export function addHardState(writer: RecordWriter, state: HardState): void {
  const vote = state.vote === null ? EMPTY_BYTES : bytesOfVote(state.vote);
  const voted = state.vote === null ? 0 : 1;
  writer.add(RecordKind.hardState, voted, state.commit, state.term, 0, vote);
}

/** Returns the term, vote and commit index from a hard state record. */
export function hardStateIn(record: StoredRecord): HardState {
  const vote = record.entryKind === 1 ? displayText(record.payload) : null;
  return { term: record.term, vote, commit: record.index };
}

/**
 * A cache of encoded votes. Nearly every write includes a hard state for its commit index, and
 * there are few distinct votes.
 */
const votes = new Map<string, Uint8Array>();
const MAX_CACHED_VOTES = 256;

function bytesOfVote(vote: string): Uint8Array {
  if (votes.size > MAX_CACHED_VOTES) votes.clear();
  if (!votes.has(vote)) votes.set(vote, utf8(vote));
  return votes.get(vote)!;
}

export function addBase(writer: RecordWriter, base: SnapshotMeta): void {
  const { last, timeMs } = base;
  writer.add(RecordKind.base, 0, last.index, last.term, timeMs, pack(snapshotMeta.encode(base)));
}

/** Returns the snapshot that a base record names. */
export function baseIn(record: StoredRecord, path: string): SnapshotMeta {
  return snapshotMeta.decode(unpack(record.payload), `${path} at ${record.position}`);
}

/** A segment file that belongs to the log. */
export interface SegmentFile extends SegmentId {
  /** The number of bytes that belong to the log. It grows for the newest segment. */
  bytes: number;
}

/** A segment's header and the values needed to read its records. */
export interface SegmentHead {
  readonly path: string;
  readonly seed: number;
  readonly header: SegmentHeader;
  /** The end position of the header record. */
  readonly headerEnd: number;
  /** The number of bytes that were synced before the file got its final name. */
  readonly initialBytes: number;
}

/** A segment together with its open file. */
export interface Segment extends SegmentHead {
  readonly file: DiskFile;
}

/**
 * All logs of the process share this writer, which is safe because a segment is created
 * synchronously.
 */
const writer = new RecordWriter();

/**
 * Durably creates a segment that starts with the records in `tail`. Throws `disk_full`, in which
 * case nothing is left behind, or `disk_failed`.
 */
export function createSegment(
  logDir: LogDirectory,
  fields: NewSegment,
  tail: readonly RecordFields[] = [],
): Segment {
  const header: SegmentHeader = { ...fields, replica: fields.replica ?? null, rewritten: null };
  const path = segmentPath(logDir.directory, header);
  const payload = encodeHeader(header);
  const headerEnd = PREAMBLE_BYTES + RECORD_HEADER_BYTES + payload.length;
  let initialBytes = headerEnd;
  for (const item of tail) initialBytes += RECORD_HEADER_BYTES + item.payload.length;
  const seed = checksumSeed(header, header.number);
  writer.start(seed, PREAMBLE_BYTES, initialBytes);
  writer.add(RecordKind.header, 0, header.first, header.hardState.term, 0, payload);
  for (const item of tail) writer.addRecord(item);
  assert(writer.end === initialBytes, "a new segment has the length that its header record states");
  const file = writeAndRename(logDir.disk, path, (file) => {
    file.writeAt(0, preamble(Magic.segment));
    file.writeAt(PREAMBLE_BYTES, writer.finish());
  });
  writer.release();
  syncName(logDir, path);
  return { path, file, seed, header, headerEnd, initialBytes };
}

/** The chunk size for reading or writing a whole segment. */
const PART_BYTES = 1024 * 1024;

/**
 * Durably replaces a closed segment of `bytes` bytes with one that has these records, in steps of a
 * few milliseconds. `onRecord` receives each record with its new position. Returns the new length,
 * which always differs from the old one, because an index file is matched to its segment by length.
 * Throws `disk_full`, in which case the old file stays, or `disk_failed`.
 */
export function* rewriteSegment(
  logDir: LogDirectory,
  { path, seed, header }: Segment,
  bytes: number,
  records: Iterable<RecordFields>,
  onRecord: (record: StoredRecord) => void,
): Generator<void, number, void> {
  const closedBytes = header.rewritten?.closedBytes ?? bytes;
  const headerOf = (bodyBytes: number) =>
    encodeHeader({ ...header, rewritten: { closedBytes, bodyBytes, before: 0 } });
  // The header contains the length of the body, so it is written last, into space reserved for its
  // largest size.
  const headerSpace = headerOf(closedBytes).length;
  const headerEnd = PREAMBLE_BYTES + RECORD_HEADER_BYTES + headerSpace;
  let end = headerEnd;
  const writer = new RecordWriter().start(seed, end, 0);
  const file = yield* writeInSteps(logDir.disk, path, function* (file) {
    const flush = () => {
      file.writeAt(end, writer.finish());
      end = writer.end;
      writer.start(seed, end, 0);
    };
    file.writeAt(0, preamble(Magic.segment));
    for (const record of records) {
      const position = writer.end;
      writer.addRecord(record);
      onRecord({ ...record, position, end: writer.end, synced: 0 });
      if (writer.end - end < PART_BYTES) continue;
      flush();
      file.syncNow();
      yield;
    }
    if (writer.end === bytes) writer.add(RecordKind.marker, 0, 0, 0, 0, EMPTY_BYTES);
    flush();
    // All of these entries fitted into the segment when it was closed.
    if (end - headerEnd > closedBytes) {
      throw corrupt(path, 0, "the repaired entries are larger than the original segment");
    }
    const payload = headerOf(end - headerEnd);
    const { first, hardState: { term } } = header;
    writer.start(seed, PREAMBLE_BYTES, end);
    writer.add(RecordKind.header, 0, first, term, 0, payload, headerSpace - payload.length);
    file.writeAt(PREAMBLE_BYTES, writer.finish());
  });
  file.close();
  syncName(logDir, path);
  return end;
}

/**
 * Makes a segment's name durable. Once the name exists, the previous segment counts as closed.
 * Until this returns, it is unknown whether the name would survive a crash, so any failure here is
 * fatal for the log.
 */
function syncName({ disk, directory }: LogDirectory, path: string): void {
  unlessFull(() => disk.syncDirectory(directory), (cause) => {
    throw new TrilogError("disk_failed", `Cannot begin ${path}: ${cause.message}`, { cause });
  });
}

/** Most headers are shorter than this. */
const HEAD_BYTES = 4096;

/** Caches the first bytes of a file, because a start reads the headers of thousands of segments. */
class FileHead implements ReadableFile {
  private static readonly scratch = new Uint8Array(HEAD_BYTES);
  private readonly bytes: number;
  private readonly length: number;

  constructor(private readonly file: DiskFile) {
    this.length = file.size();
    this.bytes = this.read();
  }

  size(): number {
    return this.length;
  }

  readAt(position: number, into: Uint8Array): number {
    const end = Math.min(position + into.length, this.length);
    if (end > this.bytes) return this.file.readAt(position, into);
    into.set(FileHead.scratch.subarray(position, end));
    return Math.max(0, end - position);
  }

  /** If the disk cannot read the whole block, the header alone may still be readable. */
  private read(): number {
    try {
      return this.file.readAt(0, FileHead.scratch);
    } catch {
      return 0;
    }
  }
}

/** Without an identity, a segment of any group is accepted. This is used for inspection. */
type AnyLogDirectory = LogDirectory<GroupIdentity | null>;

/**
 * Opens a segment for reading and decodes its header. Throws `corrupt` or `unsupported_version`.
 */
export function openSegment(logDir: AnyLogDirectory, segmentId: SegmentId): Segment & Disposable {
  const name = segmentPath(logDir.directory, segmentId);
  const file = logDir.disk.open(name, "read");
  try {
    const head = new FileHead(file);
    checkStart(head, Magic.segment, name);
    const identity = logDir.identity ?? claimedIdentity(head, name);
    const seed = checksumSeed(identity, segmentId.number);
    const stored = new RecordReader(head, name, seed, head.size(), HEAD_BYTES - PREAMBLE_BYTES)
      .at(PREAMBLE_BYTES);
    if (stored === null) throw wrongHeader(head, name, identity, segmentId.number);
    const header = readHeader(stored, name, identity, segmentId);
    const sizes = { headerEnd: stored.end, initialBytes: stored.synced };
    return { path: name, file, seed, header, ...sizes, [Symbol.dispose]: () => file.close() };
  } catch (thrown) {
    file.close();
    throw thrown;
  }
}

/** Reads only the header of a segment. `sizeBytes` is the length of the file. */
export function readHead(
  logDir: AnyLogDirectory,
  segmentId: SegmentId,
): SegmentHead & { sizeBytes: number } {
  const segment = openSegment(logDir, segmentId);
  try {
    const { file, ...head } = segment;
    return { ...head, sizeBytes: file.size() };
  } finally {
    segment.file.close();
  }
}

/**
 * Yields the valid records before `limit` in file order. `onInvalid` receives the offset of each run of
 * invalid bytes.
 */
export function* recordsIn(
  { file, path, seed, headerEnd }: Segment,
  limit: number,
  onInvalid: (offset: number) => void,
): Generator<StoredRecord, void, void> {
  const reader = new RecordReader(file, path, seed, limit, PART_BYTES);
  for (let at = headerEnd; at < limit;) {
    let record = reader.at(at);
    if (record === null) {
      onInvalid(at);
      record = reader.find(at + 1);
      if (record === null) return;
    }
    yield record;
    at = record.end;
  }
}

function readHeader(
  stored: StoredRecord,
  name: string,
  identity: GroupIdentity,
  segmentId: SegmentId,
): SegmentHeader {
  if (stored.kind !== RecordKind.header) {
    throw corrupt(name, PREAMBLE_BYTES, "its first record is not a header");
  }
  const header = headerCodec.decode(unpack(stored.payload), `header of ${name}`);
  const matches = header.cluster === identity.cluster && header.group === identity.group &&
    header.number === segmentId.number && header.first === segmentId.first;
  if (!matches) throw corrupt(name, PREAMBLE_BYTES, "its header belongs to another segment");
  const { replica } = identity;
  if (replica !== undefined && header.replica !== null && header.replica !== replica) {
    const reason = `it belongs to replica ${header.replica}, not to ${replica}`;
    throw corrupt(name, PREAMBLE_BYTES, reason);
  }
  return header;
}

/**
 * Returns the error for a header with a wrong checksum, distinguishing another group's file from
 * corruption.
 */
function wrongHeader(file: ReadableFile, name: string, expected: GroupIdentity, number: number) {
  let claimed: GroupIdentity;
  try {
    claimed = claimedIdentity(file, name);
  } catch {
    return corrupt(name, PREAMBLE_BYTES, "its header fails its checksum");
  }
  const same = claimed.cluster === expected.cluster && claimed.group === expected.group;
  const reason = same
    ? `its header fails its checksum as segment ${number}`
    : `it belongs to group ${claimed.group} of cluster ${claimed.cluster}, ` +
      `not to ${expected.group} of ${expected.cluster}`;
  return corrupt(name, PREAMBLE_BYTES, reason);
}

/** Returns the identity that a header names, without verifying its checksum. */
function claimedIdentity(file: ReadableFile, name: string): GroupIdentity {
  const size = file.size() - PREAMBLE_BYTES - RECORD_HEADER_BYTES;
  const record = new Uint8Array(RECORD_HEADER_BYTES);
  if (size >= 0) readOrCorrupt(file, name, PREAMBLE_BYTES, record);
  const claimed = claimedPayloadBytes(record);
  if (size < 0 || claimed > size) throw corrupt(name, PREAMBLE_BYTES, "its header is cut off");
  const payload = new Uint8Array(claimed);
  readOrCorrupt(file, name, PREAMBLE_BYTES + RECORD_HEADER_BYTES, payload);
  try {
    const header = headerCodec.decode(unpack(payload), `header of ${name}`);
    const { cluster, group, replica } = header;
    return { cluster, group, replica: replica ?? undefined };
  } catch (thrown) {
    if (isUnsupportedVersion(thrown)) throw thrown;
    throw corrupt(name, PREAMBLE_BYTES, "its header cannot be read", thrown);
  }
}
