/**
 * This module detects retries of requests that consist of a single batch, such as those of the HTTP
 * API. Each request has its own producer id, which is derived from its request id (see
 * `FIRST_SINGLE_BATCH_PRODUCER_ID`). A retry gets the response of the original request.
 */

import * as t from "../base/encoding/codec.ts";
import { limits } from "../base/limits.ts";
import type { Packable } from "../base/encoding/msgpack.ts";
import { RecentRequests } from "../base/collections/recent_requests.ts";
import {
  type BatchHeader,
  FIRST_SINGLE_BATCH_PRODUCER_ID,
} from "../protocol/batch/batch_header.ts";
import { VarintReader, writeVarlong } from "../protocol/batch/varint.ts";
import { outOfOrder } from "./producers.ts";
import { DEFAULT_LIMITS, type ServerLimits } from "../base/server_limits.ts";
import { refusal } from "../base/refusals/refusal.ts";

/** The offset and the log append time that a request's batch received. */
export interface RememberedRequest {
  readonly baseOffset: number;
  readonly timeMs: number;
}

/** The maximum stored size of one request, which consists of three varlongs. */
const REQUEST_BYTES = 30;
export const MAX_REQUESTS = maxRequestsOf(DEFAULT_LIMITS);

export function maxRequestsOf({ partitionRequestsBytes }: ServerLimits): number {
  return Math.floor(partitionRequestsBytes / REQUEST_BYTES);
}

/**
 * Returns the limits of the table of the retries that were answered with "duplicate". That table is
 * separate, so that duplicates never take the room of new messages.
 */
export function duplicateLimitsOf(serverLimits: ServerLimits): ServerLimits {
  const partitionRequestsBytes = Math.max(REQUEST_BYTES, serverLimits.partitionRequestsBytes / 4);
  return { ...serverLimits, partitionRequestsBytes };
}

/** Returns a second producer id for a request, which is as unlikely to collide as its own. */
export function twinOf(producerId: number): number {
  const half = FIRST_SINGLE_BATCH_PRODUCER_ID / 2;
  return producerId + (producerId - FIRST_SINGLE_BATCH_PRODUCER_ID < half ? half : -half);
}

export class RequestTable {
  /** The requests, keyed by producer id minus `FIRST_SINGLE_BATCH_PRODUCER_ID`. */
  private readonly requests: RecentRequests<number, RememberedRequest>;
  private readonly maxRequests: number;

  constructor(serverLimits: ServerLimits = DEFAULT_LIMITS) {
    this.maxRequests = maxRequestsOf(serverLimits);
    this.requests = new RecentRequests(this.maxRequests);
  }

  get size(): number {
    return this.requests.size;
  }

  get isEmpty(): boolean {
    return this.requests.size === 0;
  }

  find(producerId: number): RememberedRequest | undefined {
    return this.isEmpty
      ? undefined
      : this.requests.get(producerId - FIRST_SINGLE_BATCH_PRODUCER_ID);
  }

  hasCapacity(timeMs: number): boolean {
    return this.requests.hasCapacity(timeMs);
  }

  /**
   * Checks a batch with the log append time `timeMs`, without changing the table. Returns null if
   * the batch is new, or the original result if it is a retry. Throws `out_of_order_sequence` if it
   * is not the first batch of its producer, and `overloaded` if the table is full.
   */
  check(header: BatchHeader, timeMs: number): RememberedRequest | null {
    const original = this.originalOf(header);
    if (original === null) this.requireCapacity(header, timeMs);
    return original;
  }

  /** Like {@link check}, but a full table is no error. */
  originalOf({ producerId, producerEpoch, baseSequence }: BatchHeader): RememberedRequest | null {
    if (producerEpoch !== 0 || baseSequence !== 0) throw outOfOrder(producerId, baseSequence, 0);
    return this.find(producerId) ?? null;
  }

  /** Throws `overloaded` if the request is new and the table has no capacity for it. */
  requireCapacity({ producerId }: BatchHeader, timeMs: number): void {
    if (this.requests.hasCapacity(timeMs)) return;
    if (this.requests.has(producerId - FIRST_SINGLE_BATCH_PRODUCER_ID)) return;
    // The table is full, and none of its requests is old enough to be evicted.
    throw refusal("too_many_appends", {
      max: this.maxRequests,
      seconds: limits.minRequestMemoryMs / 1_000,
    });
  }

  /** Returns whether these requests are distinct and new, and whether `count` new ones fit. */
  acceptsAll(producerIds: readonly number[], timeMs: number, count: number): boolean {
    const { requests } = this;
    return requests.hasCapacityFor(count, timeMs) &&
      new Set(producerIds).size === producerIds.length &&
      !producerIds.some((id) => requests.has(id - FIRST_SINGLE_BATCH_PRODUCER_ID));
  }

  /** Records a batch that `check` has accepted. */
  accept(
    { producerId }: Pick<BatchHeader, "producerId">,
    baseOffset: number,
    timeMs: number,
  ): void {
    this.requests.remember(producerId - FIRST_SINGLE_BATCH_PRODUCER_ID, { baseOffset, timeMs });
  }

  hasEvictable(timeMs: number): boolean {
    return this.requests.hasEvictable(timeMs);
  }

  evictEarly(timeMs: number): void {
    this.requests.evictEarly(timeMs);
  }

  /** Adds `stepMs` to the log append times from `fromMs` on. */
  postpone(fromMs: number, stepMs: number): void {
    this.requests.postpone(fromMs, stepMs);
  }

  /**
   * Encodes the table as a byte array of varlongs, because it may contain hundreds of thousands of
   * requests.
   */
  store(): Packable {
    const bytes = new Uint8Array(this.requests.size * REQUEST_BYTES);
    let at = 0;
    let offset = 0;
    let timestampMs = 0;
    for (const [id, { baseOffset, timeMs }] of this.requests.entries()) {
      at = writeVarlong(bytes, at, id);
      at = writeVarlong(bytes, at, baseOffset - offset);
      at = writeVarlong(bytes, at, timeMs - timestampMs);
      offset = baseOffset;
      timestampMs = timeMs;
    }
    return t.binary.encode(bytes.subarray(0, at));
  }

  /** Adds a request from a snapshot, without removing expired ones. */
  restoreRequest(producerId: number, request: RememberedRequest): void {
    this.requests.restore(producerId - FIRST_SINGLE_BATCH_PRODUCER_ID, request);
  }

  /** Decodes the result of `store`. Throws `malformed`. */
  static restore(packed: Packable, serverLimits?: ServerLimits): RequestTable {
    const table = new RequestTable(serverLimits);
    const bytes = t.binary.decode(packed, "requests");
    const reader = new VarintReader(bytes, 0, bytes.length);
    let baseOffset = 0;
    let timeMs = 0;
    while (reader.at < bytes.length) {
      const id = reader.varlong();
      baseOffset += reader.varlong();
      timeMs += reader.varlong();
      table.requests.restore(id, { baseOffset, timeMs });
    }
    return table;
  }
}
