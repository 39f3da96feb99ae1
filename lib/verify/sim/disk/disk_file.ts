/**
 * This module simulates the contents of one file, both in the page cache and on the storage medium,
 * together with the pending writes that are not yet synced.
 *
 * The medium writes sectors of 512 bytes atomically, in pages of 4,096 bytes, in any order. After a
 * power loss, each unsynced page holds the result of the first n pending writes, where n is chosen
 * separately for each page. A page may also be torn, in which case n is chosen separately for each
 * of its sectors. The file's length is written separately, so the file may end in zeros that no
 * process wrote.
 */

import { allocateTemporary, copyTemporary } from "../../../base/encoding/bytes.ts";
import type { Prng } from "../../../base/prng.ts";

const SECTOR_BYTES = 512;
const PAGE_BYTES = 4096;

/** The wrong destination of a write on the medium, or null if the write is lost. */
export type Misdirection = { readonly file: FileContent; readonly position: number } | null;

type PendingOperation =
  | {
    readonly kind: "write";
    readonly sequence: number;
    readonly position: number;
    readonly bytes: Uint8Array;
    readonly misdirected?: Misdirection;
  }
  | { readonly kind: "truncate"; readonly sequence: number; readonly size: number };

/** A growable byte array. The gap between its end and a later write is filled with zeros. */
class GrowingBytes {
  private buffer: Uint8Array;
  size: number;

  constructor(from: Uint8Array = new Uint8Array(0)) {
    this.buffer = copyTemporary(from);
    this.size = from.length;
  }

  bytes(): Uint8Array {
    return this.buffer.subarray(0, this.size);
  }

  write(position: number, bytes: Uint8Array): void {
    if (bytes.length > 0) this.resize(Math.max(this.size, position + bytes.length));
    this.buffer.set(bytes, position);
  }

  resize(size: number): void {
    if (size < this.size) this.buffer.fill(0, size, this.size);
    if (size > this.buffer.length) {
      const grown = allocateTemporary(Math.max(size, 2 * this.buffer.length, 1024));
      grown.set(this.bytes());
      this.buffer = grown;
    }
    this.size = size;
  }
}

export class FileContent {
  private cached: GrowingBytes;
  private durable: GrowingBytes;
  private pending: PendingOperation[] = [];
  private nextSequence = 1;

  constructor(durable: Uint8Array = new Uint8Array(0)) {
    this.cached = new GrowingBytes(durable);
    this.durable = new GrowingBytes(durable);
  }

  get size(): number {
    return this.cached.size;
  }

  /** Returns a view of the contents in the page cache. */
  bytes(): Uint8Array {
    return this.cached.bytes();
  }

  /** Returns a view of the contents on the medium. */
  durableBytes(): Uint8Array {
    return this.durable.bytes();
  }

  write(position: number, bytes: Uint8Array, misdirected?: Misdirection): void {
    const copy = copyTemporary(bytes);
    this.cached.write(position, copy);
    const write = { kind: "write", sequence: this.nextSequence, position, bytes: copy } as const;
    this.pending.push(misdirected === undefined ? write : { ...write, misdirected });
    this.nextSequence += 1;
  }

  truncate(size: number): void {
    this.cached.resize(size);
    this.pending.push({ kind: "truncate", sequence: this.nextSequence, size });
    this.nextSequence += 1;
  }

  /** Returns a mark for {@link makeDurable} that covers all writes so far. */
  mark(): number {
    return this.nextSequence;
  }

  /** Makes the writes before `mark` durable. */
  makeDurable(mark: number): void {
    this.takeBefore(mark).forEach((operation) => this.persist(operation));
  }

  /**
   * Handles a failed sync of the writes before `mark`. As on Linux, the pages are no longer marked
   * dirty, so no later sync makes them durable, although reads still return them.
   */
  dropPending(mark: number): void {
    this.takeBefore(mark);
  }

  /**
   * Simulates a power loss. Pending writes are kept, lost or torn, and the page cache is reloaded
   * from the medium. If `random` is null, all pending writes are lost.
   */
  losePower(random: Prng | null): void {
    const pending = this.pending;
    this.pending = [];
    if (pending.length > 0 && random !== null) this.persistPartially(pending, random);
    this.cached = new GrowingBytes(this.durable.bytes());
  }

  /**
   * Corrupts one byte on the medium, and also in the page cache unless a pending write covers that
   * byte.
   */
  corrupt(position: number, mask: number): void {
    if (position >= this.durable.size) return;
    this.durable.bytes()[position] ^= mask;
    const isOverwritten = this.pending.some((operation) =>
      operation.kind === "write" && operation.position <= position &&
      position < operation.position + operation.bytes.length
    );
    if (!isOverwritten && position < this.cached.size) this.cached.bytes()[position] ^= mask;
  }

  private takeBefore(mark: number): PendingOperation[] {
    const earlier = this.pending.filter((operation) => operation.sequence < mark);
    this.pending = this.pending.filter((operation) => operation.sequence >= mark);
    return earlier;
  }

  private persist(operation: PendingOperation): void {
    if (operation.kind === "truncate") return this.durable.resize(operation.size);
    const { misdirected, position, bytes } = operation;
    if (misdirected === undefined) return this.durable.write(position, bytes);
    // The file gets the correct length, but the bytes are written elsewhere or lost.
    this.durable.resize(Math.max(this.durable.size, position + bytes.length));
    if (misdirected === null) return;
    const availableBytes = Math.max(0, misdirected.file.durable.size - misdirected.position);
    misdirected.file.durable.write(misdirected.position, bytes.subarray(0, availableBytes));
  }

  /**
   * Applies a random part of the pending operations to the medium, as the comment at the top of
   * this file describes.
   */
  private persistPartially(pending: readonly PendingOperation[], random: Prng): void {
    const count = pending.length;
    const before = this.durable.bytes().slice();
    const chooseCount = operationCountChooser(random, count);
    const maxSize = Math.max(before.length, ...pending.map(endOf));
    const persisted = new GrowingBytes(before);
    persisted.resize(maxSize);
    for (let page = 0; page < maxSize; page += PAGE_BYTES) {
      const torn = random.chance(0.2);
      let operationCount = chooseCount();
      for (let at = page; at < Math.min(page + PAGE_BYTES, maxSize); at += SECTOR_BYTES) {
        if (torn) operationCount = chooseCount();
        persistSector(persisted, at, pending, operationCount);
      }
    }
    persisted.resize(sizeAfter(before.length, pending, chooseCount()));
    this.durable = persisted;
  }
}

/**
 * Returns a function that chooses how many of the pending operations took effect, which is often
 * all or none of them.
 */
function operationCountChooser(random: Prng, count: number): () => number {
  const style = random.below(4);
  const shared = random.between(0, count);
  return () => {
    if (style === 0) return shared;
    if (style === 1) return random.chance(0.5) ? count : 0;
    return random.between(0, count);
  };
}

function endOf(operation: PendingOperation): number {
  if (operation.kind === "truncate") return operation.size;
  return operation.position + operation.bytes.length;
}

function sizeAfter(
  size: number,
  pending: readonly PendingOperation[],
  operationCount: number,
): number {
  let result = size;
  for (const operation of pending.slice(0, operationCount)) {
    const truncates = operation.kind === "truncate";
    result = truncates ? operation.size : Math.max(result, endOf(operation));
  }
  return result;
}

/** Applies the first `operationCount` operations to one sector. */
function persistSector(
  persisted: GrowingBytes,
  at: number,
  pending: readonly PendingOperation[],
  operationCount: number,
): void {
  const sector = persisted.bytes().subarray(at, at + SECTOR_BYTES);
  for (const operation of pending.slice(0, operationCount)) {
    if (operation.kind === "truncate") {
      if (operation.size < at + sector.length) sector.fill(0, Math.max(0, operation.size - at));
      continue;
    }
    if (operation.misdirected !== undefined) continue;
    const low = Math.max(at, operation.position);
    const high = Math.min(at + sector.length, endOf(operation));
    if (low >= high) continue;
    const from = operation.position;
    sector.set(operation.bytes.subarray(low - from, high - from), low - at);
  }
}
