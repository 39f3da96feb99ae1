/**
 * PURE. What makes a repeat harmless: the last mutating requests with their answers, in log order. A
 * request id that is among them gets its first answer and changes nothing.
 *
 * The memory is bounded, so an id could outlive it. Ids that trilog makes therefore carry a
 * ticket, the number of requests remembered when the id was made (`t4711.9f...`). Once so many
 * followed that the id may have been forgotten, it is refused (`session_expired`) instead of being
 * carried out a second time. An id of the user's own making has no ticket and is safe to repeat
 * only within the window.
 */

import type { ErrorCode } from "../../base/errors.ts";
import type { Packable } from "../../base/msgpack.ts";
import { batched } from "../../consensus/multiraft/state_stream.ts";
import { crc32c } from "../../queue/batch/crc32c.ts";
import { hashOf, IdRing } from "./id_ring.ts";

/** Requests remembered; the oldest in log order is forgotten first. */
export const REQUEST_WINDOW = 65_536;

/** Requests of one frame of a snapshot, in bytes. */
const FRAME_BYTES = 64 * 1024;
/** About what a request takes in a snapshot beside its id. */
const REQUEST_BYTES = 32;

/** A request id for a machine that has remembered `requests` so far. */
export function ticketedRequestId(requests: number, unique: string): string {
  return `t${requests}.${unique}`;
}

/** The requests that an id of {@link ticketedRequestId} carries; Infinity for any other id. */
function ticketOf(requestId: string): number {
  if (requestId.charCodeAt(0) !== LETTER_T) return Infinity;
  const end = requestId.indexOf(".");
  if (end < 2 || end > 16) return Infinity;
  let ticket = 0;
  for (let at = 1; at < end; at += 1) {
    const digit = requestId.charCodeAt(at) - DIGIT_0;
    if (digit < 0 || digit > 9) return Infinity;
    ticket = ticket * 10 + digit;
  }
  return ticket;
}

const LETTER_T = 0x74;
const DIGIT_0 = 0x30;

/** By which a command is recognised among the remembered ones: its length and its checksum. */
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
  /** By the places of the ring. */
  private readonly digests: number[] = [];
  private readonly answers: Packable[] = [];
  private count = 0;

  /** Requests remembered so far, ever. */
  get seen(): number {
    return this.count;
  }

  /**
   * The answer to a request: that of `run` where the request is new, its first answer where it is a
   * repeat. `refuse` answers one whose id was used for another command (`invalid_argument`), or may
   * have been used and forgotten (`session_expired`).
   */
  once(
    requestId: string,
    command: Uint8Array,
    run: () => Packable,
    refuse: (code: ErrorCode) => Packable,
  ): Packable {
    const digest = digestOf(command);
    const hash = hashOf(requestId);
    const place = this.ring.placeOf(requestId, hash);
    if (place >= 0) {
      return this.digests[place] === digest ? this.answers[place] : refuse("invalid_argument");
    }
    if (ticketOf(requestId) + REQUEST_WINDOW < this.count) return refuse("session_expired");
    const answer = run();
    this.remember(requestId, digest, answer, hash);
    return answer;
  }

  private remember(id: string, digest: number, answer: Packable, hash = hashOf(id)): void {
    this.count += 1;
    const place = this.ring.add(id, hash);
    this.digests[place] = digest;
    this.answers[place] = answer;
  }

  /** The list of all that is remembered now, oldest first, as frames of a snapshot. */
  frames(): Iterable<Packable> {
    const { oldest } = this.ring;
    const ids = this.ring.ids.slice();
    const [digests, answers] = [this.digests.slice(), this.answers.slice()];
    const requests = function* (): Generator<PackedRequest, void, void> {
      for (let at = 0; at < ids.length; at += 1) {
        const place = (oldest + at) % ids.length;
        yield [ids[place], digests[place], answers[place]];
      }
    };
    return batched(requests(), ([id]) => id.length + REQUEST_BYTES, FRAME_BYTES);
  }

  /** The memory of a snapshot: `seen` requests in all, of which these are remembered. */
  static restored(seen: number, requests: readonly PackedRequest[]): RequestMemory {
    const memory = new RequestMemory();
    for (const [id, digest, answer] of requests) memory.remember(id, digest, answer);
    memory.count = seen;
    return memory;
  }
}
