/**
 * PURE. This module deduplicates retries. It keeps the most recent write requests with their
 * responses, in log order. A request whose id is among them gets its original response and changes
 * nothing.
 *
 * The window is bounded, so a retry could arrive after its id was evicted. The ids that trilog
 * creates therefore carry a request count: the total number of requests that had been recorded when
 * the id was created (4711 in `t4711.9f...`). Once enough requests have followed that the id may
 * have been evicted, it is refused with `session_expired` instead of being executed twice. An id
 * that the user supplies has no count and is safe to retry only within the window.
 */

import { batched } from "../../base/collections/batched.ts";
import type { ErrorCode } from "../../base/errors.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import { crc32c } from "../../base/encoding/crc32c.ts";
import { hashOf, IdRing } from "./id_ring.ts";

/** The number of requests that are remembered. The oldest in log order is evicted first. */
export const REQUEST_WINDOW = 65_536;

/** The target size of one snapshot frame of requests. */
const FRAME_BYTES = 64 * 1024;
/** The approximate size of a request in a snapshot, excluding its id. */
const REQUEST_BYTES = 32;

/** Returns a request id that carries `requests`, the state machine's current request count. */
export function countedRequestId(requests: number, unique: string): string {
  return `t${requests}.${unique}`;
}

/** Returns the count in an id from {@link countedRequestId}, or Infinity for any other id. */
function requestCountOf(requestId: string): number {
  if (requestId.charCodeAt(0) !== LETTER_T) return Infinity;
  const end = requestId.indexOf(".");
  if (end < 2 || end > 16) return Infinity;
  let count = 0;
  for (let at = 1; at < end; at += 1) {
    const digit = requestId.charCodeAt(at) - DIGIT_0;
    if (digit < 0 || digit > 9) return Infinity;
    count = count * 10 + digit;
  }
  return count;
}

const LETTER_T = 0x74;
const DIGIT_0 = 0x30;

/**
 * Returns the digest by which a retried command is recognized. It combines the length and the
 * checksum.
 */
export function digestOf(command: Uint8Array): number {
  return digestFrom(command.length, crc32c(command));
}

export function digestFrom(length: number, checksum: number): number {
  return checksum * 2 ** 20 + length % 2 ** 20;
}

/** A remembered request in a snapshot. */
export type PackedRequest = readonly [id: string, digest: number, answer: Packable];

export class RequestMemory {
  private readonly ring = new IdRing(REQUEST_WINDOW);
  /** The digests and responses, by ring index. */
  private readonly digests: number[] = [];
  private readonly responses: Packable[] = [];
  private count = 0;

  /** The total number of requests recorded so far, including evicted ones. */
  get seen(): number {
    return this.count;
  }

  /**
   * Returns the result of `run` for a new request, and the original response for a retry. Calls
   * `refuse` if the id was used for another command (`invalid_argument`) or may have been used and
   * evicted (`session_expired`).
   */
  executeOnce(
    requestId: string,
    command: Uint8Array,
    run: () => Packable,
    refuse: (code: ErrorCode) => Packable,
  ): Packable {
    const digest = digestOf(command);
    const hash = hashOf(requestId);
    const index = this.ring.indexOf(requestId, hash);
    if (index >= 0) {
      return this.digests[index] === digest ? this.responses[index] : refuse("invalid_argument");
    }
    if (requestCountOf(requestId) + REQUEST_WINDOW < this.count) return refuse("session_expired");
    const response = run();
    this.remember(requestId, digest, response, hash);
    return response;
  }

  private remember(id: string, digest: number, response: Packable, hash = hashOf(id)): void {
    this.count += 1;
    const index = this.ring.add(id, hash);
    this.digests[index] = digest;
    this.responses[index] = response;
  }

  /** Returns the currently remembered requests, oldest first, as snapshot frames. */
  frames(): Iterable<Packable> {
    const { oldest } = this.ring;
    const ids = this.ring.ids.slice();
    const [digests, responses] = [this.digests.slice(), this.responses.slice()];
    const requests = function* (): Generator<PackedRequest, void, void> {
      for (let at = 0; at < ids.length; at += 1) {
        const index = (oldest + at) % ids.length;
        yield [ids[index], digests[index], responses[index]];
      }
    };
    return batched(requests(), ([id]) => id.length + REQUEST_BYTES, FRAME_BYTES);
  }

  /** Restores the remembered requests from a snapshot. `seen` is the total request count. */
  static restored(seen: number, requests: readonly PackedRequest[]): RequestMemory {
    const memory = new RequestMemory();
    for (const [id, digest, response] of requests) memory.remember(id, digest, response);
    memory.count = seen;
    return memory;
  }
}
