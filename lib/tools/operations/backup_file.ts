/**
 * The file that `trilog cluster backup` writes. A stream of parts, each a MessagePack array behind
 * its length and checksum, so that a file that was cut or damaged shows itself:
 *
 *   0  8 bytes  `trilogBK`
 *   8  u32      format version: the level that a cluster needs to take it
 *  12           parts: u32 length, u32 CRC-32 of the payload, payload; little-endian
 *
 * Parts: one `cluster`; a `topic` for each; with data, after its topic, `batch` (stored record
 * batches as they are) and after the last of a partition `partition`, which says where it ended;
 * then, with data, a `position` for each partition in which a consumer group has committed; a
 * `work_group` for each, and with data a `work_lane` for each of its partitions, which further
 * `work_page` parts may continue; a `user` for each user, with the verifiers of the password; then
 * one `end` with the counts. The file gets its name when it is whole and synced.
 */

import { existsSync, statSync } from "node:fs";
import { crc32 } from "node:zlib";
import * as t from "../../base/codec.ts";
import { concatBytes, utf8, viewOf } from "../../base/bytes.ts";
import { TrilogError } from "../../base/errors.ts";
import { FIRST_LEVEL, HIGHEST_LEVEL, THIRD_LEVEL } from "../../base/levels.ts";
import { limits } from "../../base/limits.ts";
import { pack, type Packable, unpack } from "../../base/msgpack.ts";
import { topicOptions } from "../../queue/protocol/topic_options.ts";
import { userRecord } from "../../queue/protocol/users.ts";
import { HOMES_SINCE, savedLane, workSettings } from "../../queue/protocol/work.ts";
import { unlessMissing } from "../cli/deno_text_file.ts";
import { attempt } from "../cli/system_errors.ts";
import { counted, groupedNumber } from "../cli/units.ts";

const MAGIC = utf8("trilogBK");
const PREAMBLE_BYTES = 12;
const PART_HEADER_BYTES = 8;
/** The largest payload of an `end` part. */
const END_BYTES = 23;
const READ_BYTES = 1024 * 1024;
const UNDER_WAY = "another backup to this file is under way";

/** Fields of each kind of part, in the order in which they are stored. */
const shapes = {
  cluster: t.record({
    clusterId: t.token,
    /** Milliseconds since 1970. */
    takenAtMs: t.whole,
    withData: t.flag,
    /** Names of the brokers that there were, for people. */
    brokers: t.list(t.name),
  }),
  topic: t.record({
    topic: t.name,
    partitions: t.whole,
    retentionBytes: t.whole,
    retentionMs: t.whole,
    /** Settings beside retention; null where there are none. */
    options: t.since(2, t.nullable(topicOptions), null),
  }),
  batch: t.record({ topic: t.name, partition: t.whole, bytes: t.binary }),
  partition: t.record({
    topic: t.name,
    partition: t.whole,
    startOffset: t.whole,
    endOffset: t.whole,
  }),
  position: t.record({
    group: t.name,
    topic: t.name,
    partition: t.whole,
    offset: t.whole,
    /** What a Kafka client has committed with the offset; null if that is empty. */
    metadata: t.since(THIRD_LEVEL, t.nullable(t.text), null),
  }),
  work_group: t.record({ group: t.name, settings: workSettings }),
  work_lane: t.preceded({ group: t.name }, savedLane),
  work_page: t.preceded({ group: t.name }, savedLane),
  user: t.record({ user: userRecord }),
  end: t.record({ topics: t.whole, messages: t.whole }),
} as const;

type Kind = keyof typeof shapes;

/** The level that a cluster needs to take a part. */
function levelFor(part: Part): number {
  if (part.kind === "work_page" || (part.kind === "position" && part.metadata)) return THIRD_LEVEL;
  if (part.kind === "work_group" || part.kind === "work_lane") return HOMES_SINCE;
  return part.kind === "topic" && part.options !== null ? 2 : FIRST_LEVEL;
}

export type Part = {
  [K in Kind]: { readonly kind: K } & t.Decoded<(typeof shapes)[K]>;
}[Kind];
/** One topic, as it is to be made again. */
export type BackedUpTopic = t.Decoded<typeof shapes.topic>;

/**
 * Writes under a temporary name; {@link finish} gives the file its own. Throws `file_exists` where
 * there is a file of that name that is not to be overwritten, or another process is writing it.
 */
export class BackupWriter {
  private isOpen = true;
  private readonly file: Deno.FsFile;
  private readonly temporary: string;
  private level = FIRST_LEVEL;

  constructor(private readonly path: string, private readonly overwrite: boolean) {
    this.refuseExisting();
    this.temporary = `${path}.tmp`;
    this.file = onFile(`write ${path}`, () => {
      // One that is there may be a file or a link of another user, to whom the verifiers would go.
      this.refuseUnderWay();
      unlessMissing(() => Deno.removeSync(this.temporary));
      return Deno.openSync(this.temporary, { write: true, createNew: true, mode: 0o600 });
    });
    lock(this.file);
    this.writeAll(this.preamble());
  }

  private preamble(): Uint8Array {
    const bytes = new Uint8Array(PREAMBLE_BYTES);
    bytes.set(MAGIC);
    viewOf(bytes).setUint32(MAGIC.length, this.level, true);
    return bytes;
  }

  add(part: Part): void {
    this.level = Math.max(this.level, levelFor(part));
    const shape = shapes[part.kind] as t.Codec<unknown>;
    const payload = pack([part.kind, ...(shape.encode(part) as readonly Packable[])]);
    const header = new Uint8Array(PART_HEADER_BYTES);
    viewOf(header).setUint32(0, payload.length, true);
    viewOf(header).setUint32(4, crc32(payload), true);
    this.writeAll(header);
    this.writeAll(payload);
  }

  /** Completes the file, and returns the temporary name under which it can be checked. */
  written(): string {
    onFile(`write ${this.path}`, () => {
      this.file.seekSync(0, Deno.SeekMode.Start);
      this.writeAll(this.preamble());
      if (!this.isInPlace()) throw this.refusal(UNDER_WAY);
    });
    return this.temporary;
  }

  finish(): void {
    this.written();
    onFile(`write ${this.path}`, () => {
      this.file.syncSync();
      this.refuseExisting();
      if (!this.isInPlace()) throw this.refusal(UNDER_WAY);
      Deno.renameSync(this.temporary, this.path);
      this.close();
    });
  }

  /** Leaves nothing behind, unless the file is finished. */
  abandon(): void {
    if (!this.isOpen) return;
    const isInPlace = this.isInPlace();
    this.close();
    if (isInPlace) unlessMissing(() => Deno.removeSync(this.temporary));
  }

  /**
   * Whether the temporary name still leads to this file. Where a file system has no locks another
   * backup may have taken the name: its unfinished file must not get the final one.
   */
  private isInPlace(): boolean {
    return unlessMissing(() => Deno.statSync(this.temporary).ino === this.file.statSync().ino) ??
      false;
  }

  private close(): void {
    this.isOpen = false;
    this.file.close();
  }

  private refuseExisting(): void {
    if (this.overwrite || !existsSync(this.path)) return;
    throw this.refusal("there is a file of that name; --overwrite replaces it");
  }

  /** Two backups that write to one file would leave half of one under its name. */
  private refuseUnderWay(): void {
    if (!statSync(this.temporary, { throwIfNoEntry: false })?.isFile()) return;
    using file = Deno.openSync(this.temporary);
    if (!lock(file)) throw this.refusal(UNDER_WAY);
  }

  private refusal(state: string): TrilogError {
    return new TrilogError("file_exists", `Cannot write ${this.path}: ${state}`);
  }

  private writeAll(bytes: Uint8Array): void {
    onFile(`write ${this.path}`, () => {
      for (let at = 0; at < bytes.length;) at += this.file.writeSync(bytes.subarray(at));
    });
  }
}

/** The level that a cluster needs to take a backup; throws `corrupt` where it is none. */
export function levelOfBackup(path: string): number {
  using file = onFile(`read ${path}`, () => Deno.openSync(path));
  return new Source(path, file).level();
}

/** The parts of a backup, checked; throws `corrupt` for a file that is not whole. */
export function* readBackup(path: string): Generator<Part, void, undefined> {
  using file = onFile(`read ${path}`, () => Deno.openSync(path));
  const source = new Source(path, file);
  source.level();
  for (let ended = false; !ended;) {
    const part = source.part();
    ended = part.kind === "end";
    yield part;
  }
  if (source.take(1) !== null) corrupt(path, "it is damaged: bytes follow its end");
}

class Source {
  private buffer: Uint8Array = new Uint8Array(0);
  /** How many bytes were taken. */
  private position = 0;

  constructor(private readonly path: string, private readonly file: Deno.FsFile) {}

  /** Reads the preamble. */
  level(): number {
    const { path } = this;
    const preamble = this.take(PREAMBLE_BYTES) ??
      corrupt(path, `it is too short to be a backup (${counted(this.buffer.length, "byte")})`);
    if (!MAGIC.every((byte, at) => preamble[at] === byte)) corrupt(path, "it is no backup");
    const level = viewOf(preamble).getUint32(MAGIC.length, true);
    if (level >= FIRST_LEVEL && level <= HIGHEST_LEVEL) return level;
    const message = `Cannot read ${path}: its format version ${level} is not known here; ` +
      "a newer trilog wrote it, or it is damaged";
    throw new TrilogError("unsupported_version", message);
  }

  part(): Part {
    const where = `the part at byte ${groupedNumber(this.position)}`;
    const damaged: (reason: string) => never = (reason) =>
      corrupt(this.path, `it is damaged: ${where} ${reason}. Use another copy of the backup`);
    const header = this.take(PART_HEADER_BYTES) ?? this.truncated();
    const length = viewOf(header).getUint32(0, true);
    const crc = viewOf(header).getUint32(4, true);
    if (length === 0 || length > limits.peerFrameBytes) damaged("has an impossible length");
    const payload = this.take(length) ??
      (this.hasEndPart() ? damaged("has a wrong length") : this.truncated());
    if (crc32(payload) !== crc) damaged("fails its checksum");
    return decodePart(payload) ?? damaged("cannot be decoded");
  }

  /** Whether the rest of the file closes with an intact `end` part, and so is not truncated. */
  private hasEndPart(): boolean {
    const { buffer } = this;
    for (let length = 1; length <= END_BYTES; length += 1) {
      const at = buffer.length - length - PART_HEADER_BYTES;
      if (at < 0 || viewOf(buffer).getUint32(at, true) !== length) continue;
      if (decodePart(buffer.subarray(-length))?.kind === "end") return true;
    }
    return decodePart(buffer)?.kind === "end";
  }

  private truncated(): never {
    const size = counted(this.position + this.buffer.length, "byte");
    const reason = `it is truncated: its end is missing after ${size}. A copy or download of it ` +
      "was probably interrupted";
    return corrupt(this.path, reason);
  }

  /** The next bytes; null where there are not so many. */
  take(length: number): Uint8Array | null {
    while (this.buffer.length < length) {
      const more = new Uint8Array(READ_BYTES);
      const count = onFile(`read ${this.path}`, () => this.file.readSync(more));
      if (count === null) return null;
      this.buffer = concatBytes([this.buffer, more.subarray(0, count)]);
    }
    const taken = this.buffer.subarray(0, length);
    this.buffer = this.buffer.subarray(length);
    this.position += length;
    return taken;
  }
}

/** Null if the bytes are not a part. */
function decodePart(payload: Uint8Array): Part | null {
  try {
    const packed = unpack(payload);
    const [kind, ...fields] = Array.isArray(packed) ? packed : [];
    if (typeof kind !== "string" || !Object.hasOwn(shapes, kind)) return null;
    const shape = shapes[kind as Kind] as t.Codec<object>;
    return { kind, ...shape.decode(fields, kind) } as Part;
  } catch (thrown) {
    if (thrown instanceof TrilogError) return null;
    throw thrown;
  }
}

export function corrupt(path: string, state: string): never {
  throw new TrilogError("corrupt", `Cannot read backup ${path}: ${state}`);
}

/** Keeps a file for this process until it is closed; false where another process has it. */
function lock(file: Deno.FsFile): boolean {
  try {
    return file.tryLockSync(true);
  } catch {
    // Some network file systems have no locks.
    return true;
  }
}

function onFile<T>(act: string, run: () => T): T {
  return attempt("invalid_argument", act, run);
}
