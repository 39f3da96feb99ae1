/**
 * One segment file: the preamble (file_format.ts), a header record, then records in the order in
 * which they were appended. A segment is made under a temporary name, synced, renamed, and its
 * directory synced, so under its final name its header is always complete. A closed one is never
 * changed: a repair makes a new file under its name in the same way.
 */

import { assert } from "../../base/assert.ts";
import {
  type Codec,
  type Decoded,
  flag,
  grown,
  nullable,
  record,
  text,
  whole,
} from "../../base/codec.ts";
import { displayText, EMPTY_BYTES, utf8 } from "../../base/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { isNewer } from "../../base/levels.ts";
import { pack, unpack } from "../../base/msgpack.ts";
import { membershipFromWire, membershipToWire } from "../raft/membership.ts";
import type { HardState, LogId, Membership, SnapshotMeta } from "../raft/types.ts";
import { type DiskFile, type ReadableFile, unlessFull } from "./disk.ts";
import {
  checkStart,
  Magic,
  preamble,
  PREAMBLE_BYTES,
  writeAndRename,
  writeInSteps,
} from "./file_format.ts";
import { segmentPath, type SegmentPlace } from "./layout.ts";
import { corrupt, readOrCorrupt } from "./corrupt_file.ts";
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
import type { GroupIdentity, LogHome } from "./store.ts";

const time: Codec<number> = {
  encode: (value) => value,
  decode: (packed, thing) => typeof packed === "number" ? packed : whole.decode(packed, thing),
};
const logId: Codec<LogId> = record({ index: whole, term: whole });
export const membership: Codec<Membership> = {
  encode: membershipToWire,
  decode: membershipFromWire,
};
const hardState: Codec<HardState> = record({ term: whole, vote: nullable(text), commit: whole });
export const snapshotMeta: Codec<SnapshotMeta> = record({ last: logId, timeMs: time, membership });

/** What a segment that was rewritten says about itself. */
const rewritten = record({
  /** Bytes of the segment as it was closed, which the next one's `previousBytes` states. */
  closedBytes: whole,
  /** Bytes that follow the header now. */
  bodyBytes: whole,
  /** Superfluous commands before this entry are gone; 0 after a repair, which may bring them back. */
  before: whole,
});

/** What a segment says about itself and about the log before it. */
const fullHeader = record({
  cluster: text,
  group: text,
  /** Running number, from 1; a number is used again only after its file was set aside empty. */
  number: whole,
  /** Index that follows the log before this segment. */
  first: whole,
  /** Bytes of the previous segment that belong to the log; 0 for the first segment. */
  previousBytes: whole,
  /** The log begins again here, on `base`: no earlier segment counts. */
  reset: flag,
  hardState,
  /** Snapshot after which the log begins, if any. */
  base: nullable(snapshotMeta),
  /** Membership before all entries of the log: that of `base`, or the bootstrap's. */
  baseMembership: membership,
  /** Membership in force where this segment begins. */
  membership,
  /** `timeMs` of the last entry before this segment. */
  lastTimeMs: time,
  /** Replica that wrote it; null in format version 1, and where the writer has no identity. */
  replica: nullable(text),
  /** Of a closed segment that was written again: repaired, or by a release without superfluous commands. */
  rewritten: nullable(rewritten),
});
type SegmentHeader = Decoded<typeof fullHeader>;

/** The header of a segment that is made; a replica that is left out is stored as unknown. */
export type NewSegment =
  & Omit<SegmentHeader, "replica" | "rewritten">
  & Pick<GroupIdentity, "replica">;

const headerCodec = grown(
  grown(fullHeader, { fields: 11, added: [null, null] }),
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

/** Term, vote and commit of a hard state's record. */
export function hardStateIn(record: StoredRecord): HardState {
  const vote = record.entryKind === 1 ? displayText(record.payload) : null;
  return { term: record.term, vote, commit: record.index };
}

/** Nearly every write has a hard state, for its commit index, and there are few replicas to vote for. */
const votes = new Map<string, Uint8Array>();
const MOST_VOTES = 256;

function bytesOfVote(vote: string): Uint8Array {
  if (votes.size > MOST_VOTES) votes.clear();
  if (!votes.has(vote)) votes.set(vote, utf8(vote));
  return votes.get(vote)!;
}

export function addBase(writer: RecordWriter, base: SnapshotMeta): void {
  const { last, timeMs } = base;
  writer.add(RecordKind.base, 0, last.index, last.term, timeMs, pack(snapshotMeta.encode(base)));
}

/** The snapshot that a base record names. */
export function baseIn(record: StoredRecord, path: string): SnapshotMeta {
  return snapshotMeta.decode(unpack(record.payload), `${path} at ${record.position}`);
}

/** A segment file that belongs to the log. */
export interface SegmentFile extends SegmentPlace {
  /** Bytes that belong to the log; the newest segment's grow. */
  bytes: number;
}

/** A segment, and how to read it. */
export interface SegmentHead {
  readonly path: string;
  readonly seed: number;
  readonly header: SegmentHeader;
  /** Where the header record ends. */
  readonly headerEnd: number;
  /** Bytes that were synced before the file got its name. */
  readonly initialBytes: number;
}

/** The same with its open file. */
export interface Segment extends SegmentHead {
  readonly file: DiskFile;
}

/** Shared by all logs of the process: a segment is made within one call. */
const writer = new RecordWriter();

/**
 * Makes a segment that begins with `tail`, durable with its name. Throws `disk_full` (nothing is
 * left behind) or `disk_failed`.
 */
export function createSegment(
  home: LogHome,
  fields: NewSegment,
  tail: readonly RecordFields[] = [],
): Segment {
  const header: SegmentHeader = { ...fields, replica: fields.replica ?? null, rewritten: null };
  const path = segmentPath(home.directory, header);
  const payload = encodeHeader(header);
  const headerEnd = PREAMBLE_BYTES + RECORD_HEADER_BYTES + payload.length;
  let initialBytes = headerEnd;
  for (const item of tail) initialBytes += RECORD_HEADER_BYTES + item.payload.length;
  const seed = checksumSeed(header, header.number);
  writer.start(seed, PREAMBLE_BYTES, initialBytes);
  writer.add(RecordKind.header, 0, header.first, header.hardState.term, 0, payload);
  for (const item of tail) writer.addRecord(item);
  assert(writer.end === initialBytes, "a new segment is as long as it says");
  const file = writeAndRename(home.disk, path, (file) => {
    file.writeAt(0, preamble(Magic.segment));
    file.writeAt(PREAMBLE_BYTES, writer.finish());
  });
  writer.release();
  syncName(home, path);
  return { path, file, seed, header, headerEnd, initialBytes };
}

/** What is read or written at a time where a whole segment is. */
const PART_BYTES = 1024 * 1024;

/**
 * Replaces a closed segment of `bytes` bytes, durably, by one with these records, in steps of a few
 * milliseconds; `placed` gets each record with its place. Returns the new length, which is never the
 * old one: an index file states the length that it was made for. Throws `disk_full` (the old file
 * stays) or `disk_failed`.
 */
export function* rewriteSegment(
  home: LogHome,
  { path, seed, header }: Segment,
  bytes: number,
  records: Iterable<RecordFields>,
  placed: (record: StoredRecord) => void,
): Generator<void, number, void> {
  const closedBytes = header.rewritten?.closedBytes ?? bytes;
  const headerOf = (bodyBytes: number) =>
    encodeHeader({ ...header, rewritten: { closedBytes, bodyBytes, before: 0 } });
  // The header states the length of what follows: it is written last, into room for the longest one.
  const room = headerOf(closedBytes).length;
  const headerEnd = PREAMBLE_BYTES + RECORD_HEADER_BYTES + room;
  let end = headerEnd;
  const writer = new RecordWriter().start(seed, end, 0);
  const named = yield* writeInSteps(home.disk, path, function* (file) {
    const flush = () => {
      file.writeAt(end, writer.finish());
      end = writer.end;
      writer.start(seed, end, 0);
    };
    file.writeAt(0, preamble(Magic.segment));
    for (const record of records) {
      const position = writer.end;
      writer.addRecord(record);
      placed({ ...record, position, end: writer.end, synced: 0 });
      if (writer.end - end < PART_BYTES) continue;
      flush();
      file.syncNow();
      yield;
    }
    if (writer.end === bytes) writer.add(RecordKind.marker, 0, 0, 0, 0, EMPTY_BYTES);
    flush();
    // They all were in it when it was closed.
    if (end - headerEnd > closedBytes) throw corrupt(path, 0, "the entries do not fit there");
    const payload = headerOf(end - headerEnd);
    const { first, hardState: { term } } = header;
    writer.start(seed, PREAMBLE_BYTES, end);
    writer.add(RecordKind.header, 0, first, term, 0, payload, room - payload.length);
    file.writeAt(PREAMBLE_BYTES, writer.finish());
  });
  named.close();
  syncName(home, path);
  return end;
}

/**
 * From its name on the segment before counts as it was closed. Whether a crash would show the name is
 * open until this returns: so the log cannot go on without it, whatever the reason is.
 */
function syncName({ disk, directory }: LogHome, path: string): void {
  unlessFull(() => disk.syncDirectory(directory), (cause) => {
    throw new TrilogError("disk_failed", `Cannot begin ${path}: ${cause.message}`, { cause });
  });
}

/** A header is shorter, as a rule. */
const HEAD_BYTES = 4096;

/** A file whose first bytes are read once: a start reads the headers of thousands of segments. */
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

  /** Where the disk cannot read all of it, the header may still be there. */
  private read(): number {
    try {
      return this.file.readAt(0, FileHead.scratch);
    } catch {
      return 0;
    }
  }
}

/** Without an identity the segment may be any group's: for inspection. */
type AnyHome = LogHome<GroupIdentity | null>;

/** Opens a segment for reading, with its header. Throws `corrupt` or `unsupported_version`. */
export function openSegment(home: AnyHome, place: SegmentPlace): Segment & Disposable {
  const name = segmentPath(home.directory, place);
  const file = home.disk.open(name, "read");
  try {
    const head = new FileHead(file);
    checkStart(head, Magic.segment, name);
    const identity = home.identity ?? claimedIdentity(head, name);
    const seed = checksumSeed(identity, place.number);
    const stored = new RecordReader(head, name, seed, head.size(), HEAD_BYTES - PREAMBLE_BYTES)
      .at(PREAMBLE_BYTES);
    if (stored === null) throw wrongHeader(head, name, identity, place.number);
    const header = readHeader(stored, name, identity, place);
    const sizes = { headerEnd: stored.end, initialBytes: stored.synced };
    return { path: name, file, seed, header, ...sizes, [Symbol.dispose]: () => file.close() };
  } catch (thrown) {
    file.close();
    throw thrown;
  }
}

/** The same for a look at the header alone; `sizeBytes` is the length of the file. */
export function readHead(home: AnyHome, place: SegmentPlace): SegmentHead & { sizeBytes: number } {
  using segment = openSegment(home, place);
  const { file, ...head } = segment;
  return { ...head, sizeBytes: file.size() };
}

/** The valid records before `limit` in file order; `bad` gets the places of the bytes that are none. */
export function* recordsIn(
  { file, path, seed, headerEnd }: Segment,
  limit: number,
  bad: (offset: number) => void,
): Generator<StoredRecord, void, void> {
  const reader = new RecordReader(file, path, seed, limit, PART_BYTES);
  for (let at = headerEnd; at < limit;) {
    let record = reader.at(at);
    if (record === null) {
      bad(at);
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
  place: SegmentPlace,
): SegmentHeader {
  if (stored.kind !== RecordKind.header) {
    throw corrupt(name, PREAMBLE_BYTES, "its first record is no header");
  }
  const header = headerCodec.decode(unpack(stored.payload), `header of ${name}`);
  const fits = header.cluster === identity.cluster && header.group === identity.group &&
    header.number === place.number && header.first === place.first;
  if (!fits) throw corrupt(name, PREAMBLE_BYTES, "its header names another place");
  const { replica } = identity;
  if (replica !== undefined && header.replica !== null && header.replica !== replica) {
    const state = `it belongs to replica ${header.replica}, not to ${replica}`;
    throw corrupt(name, PREAMBLE_BYTES, state);
  }
  return header;
}

/** The error for a header that fails its checksum: another group's file, or damage? */
function wrongHeader(file: ReadableFile, name: string, expected: GroupIdentity, number: number) {
  let claimed: GroupIdentity;
  try {
    claimed = claimedIdentity(file, name);
  } catch {
    return corrupt(name, PREAMBLE_BYTES, "its header fails its checksum");
  }
  const same = claimed.cluster === expected.cluster && claimed.group === expected.group;
  const state = same
    ? `its header fails its checksum as segment ${number}`
    : `it belongs to group ${claimed.group} of cluster ${claimed.cluster}, ` +
      `not to ${expected.group} of ${expected.cluster}`;
  return corrupt(name, PREAMBLE_BYTES, state);
}

/** The replica that a header names, before the header could be verified. */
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
    if (isNewer(thrown)) throw thrown;
    throw corrupt(name, PREAMBLE_BYTES, "its header cannot be read", thrown);
  }
}
