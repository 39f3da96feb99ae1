/**
 * The frames after the handshake: arrays that begin with their channel. Both sides of each channel
 * use these words.
 *
 *     [0, group, from, body]               a frame between replicas
 *     [1, id, method, deadlineMs, params]  a call; deadlineMs is what is left of it, from 0
 *     [2, id, error|null, result]          its answer, in any order
 *     [3, id]                              the caller no longer waits; there will be no answer
 *     [4, error]                           the last frame of a side that closes the connection
 *     [5] and [6]                          ping by the peer that dialled, and pong
 */

import { errorToWire, TrilogError } from "../../base/errors.ts";
import type { Packable } from "../../base/msgpack.ts";
import type { ReplicaId } from "../raft/types.ts";

export const Channel = {
  peer: 0,
  request: 1,
  response: 2,
  cancel: 3,
  farewell: 4,
  ping: 5,
  pong: 6,
} as const;

/** What one replica sends to another: its group, the sender, and the body that its host has made. */
export type PeerFrame = readonly [
  channel: typeof Channel.peer,
  group: string,
  from: ReplicaId,
  body: Packable,
];

/** The last frame of a connection, with the reason for its end. */
export function farewellFrame(reason: TrilogError): Packable {
  return [Channel.farewell, errorToWire(reason)];
}

/** A frame as an array of exactly `fields` elements; throws `malformed`. */
export function checkFrame(frame: readonly Packable[], fields: number): readonly Packable[] {
  if (frame.length !== fields) throw malformedFrame("it has too few or too many fields");
  return frame;
}

/** Any decoded payload as a frame; throws `malformed`. */
export function asFrame(value: Packable): readonly Packable[] {
  if (!Array.isArray(value)) throw malformedFrame("it is not an array");
  return value;
}

/** A whole number from 0 to 2^53; throws `malformed`. */
export function asCount(value: Packable): number {
  if (!Number.isSafeInteger(value) || (value as number) < 0) {
    throw malformedFrame("a number is out of range");
  }
  return value as number;
}

export function asText(value: Packable): string {
  if (typeof value !== "string") throw malformedFrame("a text is missing");
  return value;
}

export function malformedFrame(state: string): TrilogError {
  return new TrilogError("malformed", `Cannot take frame: ${state}`);
}
