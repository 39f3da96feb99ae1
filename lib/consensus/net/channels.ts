/**
 * This module defines the frames that follow the handshake. Each is an array whose first element is
 * its channel number.
 *
 *     [0, group, from, body]               a frame between replicas
 *     [1, id, method, deadlineMs, params]  a request; deadlineMs is the remaining time, 0 or more
 *     [2, id, error|null, result]          a response; responses may arrive in any order
 *     [3, id]                              cancels a request, which then gets no response
 *     [4, error]                           the last frame before a side closes the connection
 *     [5, reading, disk, fitness]          a ping from the peer that dialled
 *     [6, reading, isOneWay]               its pong; the flag is absent unless the reverse dial fails
 *     [7]                                  asks for receipts
 *     [7, position]                        a receipt, with the number of bytes read from the caller
 *     [8, id]                              asks a caller that gets receipts whether it still awaits
 *                                          a call, which it confirms with the same frame
 *
 * A failed response has the error's subcode as its result, or else the list of its phrases. If an error
 * has both, its phrases precede it in a response with the id 0, which no call has.
 *
 * Only managers and brokers send the two reports. A receiver ignores further fields.
 */

import { errorToWire, TrilogError } from "../../base/errors.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import type { ReplicaId } from "../raft/types.ts";

export const Channel = {
  peer: 0,
  request: 1,
  response: 2,
  cancel: 3,
  farewell: 4,
  ping: 5,
  pong: 6,
  receipt: 7,
  awaited: 8,
} as const;

/**
 * A frame from one replica to another: the Raft group, the sender, and the body that the sender's
 * host built.
 */
export type PeerFrame = readonly [
  channel: typeof Channel.peer,
  group: string,
  from: ReplicaId,
  body: Packable,
];

/** Returns the last frame of a connection, which carries the reason for closing it. */
export function closeFrame(reason: TrilogError): Packable {
  return [Channel.farewell, errorToWire(reason)];
}

/** Returns the frame if it has exactly `fields` elements. Throws `malformed` otherwise. */
export function checkFrame(frame: readonly Packable[], fields: number): readonly Packable[] {
  if (frame.length !== fields) throw malformedFrame("it has too few or too many fields");
  return frame;
}

/** The id of a response that has the phrases of the next one. Every release ignores an unknown id. */
export const PHRASES_ID = 0;

/** The id and the method of a marker (see `transfer_watch.ts`). No server may have this method. */
export const MARKER_ID = Number.MAX_SAFE_INTEGER;
export const MARKER_METHOD = "marker";

/** Returns a decoded payload as a frame. Throws `malformed` if it is not an array. */
export function asFrame(value: Packable): readonly Packable[] {
  if (!Array.isArray(value)) throw malformedFrame("it is not an array");
  return value;
}

/** Returns the value if it is an integer from 0 to 2^53. Throws `malformed` otherwise. */
export function asCount(value: Packable): number {
  if (!Number.isSafeInteger(value) || (value as number) < 0) {
    throw malformedFrame("a number is out of range");
  }
  return value as number;
}

export function asText(value: Packable): string {
  if (typeof value !== "string") throw malformedFrame("a field is not a string");
  return value;
}

export function malformedFrame(reason: string): TrilogError {
  return new TrilogError("malformed", `Cannot decode frame: ${reason}`);
}
