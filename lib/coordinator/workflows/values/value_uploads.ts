/**
 * The leader appends each piece of an upload as it arrives, and remembers only its offsets, so an
 * upload takes no memory. A new leader knows no upload, and its worker then begins again.
 */

import { TrilogError } from "../../../base/errors.ts";
import type { Clock } from "../../../base/time/clock.ts";
import { visible } from "../../../base/text/visible.ts";
import {
  MAX_VALUE_ID_LENGTH,
  MAX_VALUE_PIECE_BYTES,
  type NamedLargeValue,
  VALUE_CHUNK_BYTES,
  type ValueReference,
} from "../../../protocol/jobs/large_values.ts";
import { chunksOf, withChunks } from "./chunks.ts";
import type { Hold, ValueHolds } from "./value_holds.ts";
import type { ValueTransport } from "./value_transport.ts";

/** The uploads of a worker take turns, so a slow link can leave long pauses between their pieces. */
const IDLE_MS = 300_000;
const MAX_UPLOADS = 10_000;

/** The job, or the restore, that sends a value. */
export interface Uploader {
  readonly key: string;
  /** Returns false once the uploader can no longer store a reference. */
  readonly isActive: () => boolean;
}

interface Upload {
  readonly uploader: Uploader;
  readonly hold: Hold;
  bounds: readonly number[];
  next: number;
  lastPieceMs: number;
  appending: Promise<void> | null;
}

export interface ValueUploadsOptions {
  readonly clock: Clock;
  readonly holds: ValueHolds;
  readonly transport: ValueTransport;
}

export class ValueUploads {
  private readonly uploads = new Map<string, Upload>();

  constructor(private readonly options: ValueUploadsOptions) {}

  /** Stores a piece if it is the next one, and returns the position of the piece that must follow. */
  async receive(
    uploader: Uploader,
    value: NamedLargeValue,
    from: number,
    piece: Uint8Array,
  ): Promise<number> {
    requireValidPiece(value, from, piece);
    const upload = this.uploads.get(keyOf(uploader, value)) ?? this.begin(uploader, value);
    upload.lastPieceMs = this.options.clock.monotonicMs();
    if (from === upload.next) {
      upload.appending ??= this.append(upload, value, piece).finally(() => upload.appending = null);
    }
    await upload.appending;
    return upload.next;
  }

  /** Returns the reference to a value whose pieces have all been stored, and otherwise null. */
  referenceTo(uploader: Pick<Uploader, "key">, value: NamedLargeValue): ValueReference | null {
    const upload = this.uploads.get(keyOf(uploader, value));
    const { id, bytes } = value;
    return upload?.next === bytes ? { id, bytes, bounds: upload.bounds } : null;
  }

  /** Ends a complete upload whose reference is being proposed. `entry` settles with that entry. */
  finish(uploader: Pick<Uploader, "key">, value: NamedLargeValue, entry: Promise<unknown>): void {
    const key = keyOf(uploader, value);
    this.options.holds.releaseAfter(this.uploads.get(key)!.hold, entry);
    this.uploads.delete(key);
  }

  dropAbandoned(): void {
    const idleSinceMs = this.options.clock.monotonicMs() - IDLE_MS;
    for (const [key, { uploader, lastPieceMs }] of this.uploads) {
      if (lastPieceMs < idleSinceMs || !uploader.isActive()) this.drop(key);
    }
  }

  dropAll(): void {
    for (const key of this.uploads.keys()) this.drop(key);
  }

  private begin(uploader: Uploader, value: NamedLargeValue): Upload {
    if (this.uploads.size >= MAX_UPLOADS) {
      throw new TrilogError("overloaded", `${actionOf(value)}: too many uploads are in progress`);
    }
    const hold = this.options.holds.acquire();
    const upload = { uploader, hold, bounds: [], next: 0, lastPieceMs: 0, appending: null };
    this.uploads.set(keyOf(uploader, value), upload);
    return upload;
  }

  private async append(upload: Upload, { id }: NamedLargeValue, piece: Uint8Array): Promise<void> {
    const chunks = chunksOf(id, upload.next, piece);
    const baseOffset = await this.options.transport.append(chunks);
    upload.bounds = withChunks(upload.bounds, baseOffset, chunks.length);
    upload.next += piece.length;
  }

  private drop(key: string): void {
    this.options.holds.release(this.uploads.get(key)!.hold);
    this.uploads.delete(key);
  }
}

function keyOf({ key }: Pick<Uploader, "key">, { name, id, bytes }: NamedLargeValue): string {
  return `${key}\n${name}\n${id}\n${bytes}`;
}

function actionOf({ name }: NamedLargeValue): string {
  return `Cannot upload the value of step ${visible(name)}`;
}

function requireValidPiece(value: NamedLargeValue, from: number, { length }: Uint8Array): void {
  const end = from + length;
  const isWhole = end === value.bytes || (end < value.bytes && length % VALUE_CHUNK_BYTES === 0);
  const reason = value.id.length > MAX_VALUE_ID_LENGTH
    ? `its id has more than ${MAX_VALUE_ID_LENGTH} characters`
    : length === 0 || length > MAX_VALUE_PIECE_BYTES
    ? `a piece must have 1 to ${MAX_VALUE_PIECE_BYTES} bytes`
    : isWhole
    ? null
    : `a piece must end with the value, or before that at a multiple of ${VALUE_CHUNK_BYTES} bytes`;
  if (reason !== null) throw new TrilogError("invalid_argument", `${actionOf(value)}: ${reason}`);
}
