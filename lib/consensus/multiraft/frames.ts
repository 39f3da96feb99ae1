/**
 * The frames between the hosts of two processes: messages of a group's Raft core, as raft/message.ts
 * writes them, and `[kind, content]`.
 */

import { binary, type Codec, type Decoded, list, record, whole } from "../../base/codec.ts";
import { limits } from "../../base/limits.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Packable } from "../../base/msgpack.ts";
import { decodeMembership, encodeMembership } from "../raft/membership.ts";
import { messageToWire } from "../raft/message.ts";
import { type AppendRequest, EntryKind, type Message, type SnapshotMeta } from "../raft/types.ts";

/** Never reuse a number. */
export const FrameKind = {
  /** Any message of a Raft core: the kinds of those are below 16, and are on the wire themselves. */
  raft: 0,
  /** A leader has a snapshot to send. */
  snapshotOffer: 16,
  /** The follower names the byte it wants next. */
  snapshotWanted: 17,
  snapshotChunk: 18,
  /** The follower has a newer leader than the one that offers. */
  snapshotRefused: 19,
  /** A group becomes quiescent: the beats of its leader's process take the place of its heartbeats. */
  quiesce: 20,
  /** The receiver must wake a group that it holds quiescent. */
  wake: 21,
  beat: 22,
  beatReply: 23,
  /** The sender holds no replica of this group, or has just closed it. */
  gone: 24,
  /** The sender has opened its replica and asks what it acknowledged before; see acknowledged.ts. */
  opened: 25,
  /** What the receiver acknowledged to the sender. */
  acknowledged: 26,
  /** Entries of the sender's log have rotted: it asks for them. */
  entriesWanted: 27,
  entries: 28,
  /** A checksum of the sender's state; see divergence.ts. */
  stateSum: 29,
  /** Where the sender's process listens: the receiver may have an old address of it. */
  address: 30,
} as const;

/**
 * Bodies of the messages that a process sends. Followers that are level get equal AppendEntries one
 * after the other, and these share a body, which the transport then encodes once.
 */
export class MessageBodies {
  private latest:
    | { readonly group: string; readonly sent: AppendRequest; readonly body: Packable }
    | null = null;

  bodyOf(group: string, message: Message): Packable {
    if (message.kind !== "append_request") return messageToWire(message);
    const { latest } = this;
    if (latest?.group === group && areEqual(latest.sent, message)) return latest.body;
    const body = messageToWire(message);
    this.latest = { group, sent: message, body };
    return body;
  }
}

/** Runs of the same log are equal where both ends and the length are. */
function areEqual(left: AppendRequest, right: AppendRequest): boolean {
  return left.term === right.term && left.prev.index === right.prev.index &&
    left.prev.term === right.prev.term &&
    left.entries.length === right.entries.length && left.entries[0] === right.entries[0] &&
    left.entries.at(-1) === right.entries.at(-1) && left.commit === right.commit &&
    left.round === right.round && left.leaseMs === right.leaseMs;
}

/** Kind and content of a frame, which of a core's message is the frame itself; throws `malformed`. */
export function partsOf(body: Packable): [kind: Packable, content: Packable] {
  if (Array.isArray(body) && body[0] < FrameKind.snapshotOffer) return [FrameKind.raft, body];
  if (!Array.isArray(body) || body.length !== 2) {
    throw new TrilogError("malformed", "Cannot route frame: not a kind and a content");
  }
  return [body[0], body[1]];
}

export function unknownKind(kind: Packable): TrilogError {
  return new TrilogError("malformed", `Cannot route frame: unknown kind ${kind}`);
}

/** Group of frames that concern two processes rather than one group. */
export const PROCESS_GROUP = "";

export const beatCodec = record({
  sequence: whole,
  /** Digest of the quiescent groups that sender and receiver share; see heartbeat_coalescing.ts. */
  digest: whole,
});
export type Beat = Decoded<typeof beatCodec>;

export const rangeCodec = record({ first: whole, last: whole });

const entryKind: Codec<EntryKind> = {
  encode: (kind) => kind,
  decode(packed, thing) {
    const kind = whole.decode(packed, thing) as EntryKind;
    if (Object.values(EntryKind).includes(kind)) return kind;
    throw new TrilogError("malformed", `Cannot decode ${thing}: no kind`);
  },
};
const entryCodec = record({
  index: whole,
  term: whole,
  kind: entryKind,
  timeMs: whole,
  data: binary,
});

/** Entries from `first` on; none where the sender has them not. */
export const entriesCodec = record({ first: whole, entries: list(entryCodec) });

export const claimCodec = record({ index: whole, term: whole });

export const quiesceCodec = record({ term: whole, lastIndex: whole });
export type Quiesce = Decoded<typeof quiesceCodec>;

/** A snapshot as it is announced. */
export interface Offer {
  readonly term: number;
  readonly meta: SnapshotMeta;
  /** Bytes of the machine's state. */
  readonly size: number;
}

const flatOffer = record({
  term: whole,
  index: whole,
  lastTerm: whole,
  timeMs: whole,
  membership: binary,
  size: whole,
});

export const offerCodec: Codec<Offer> = {
  encode({ term, meta: { last, timeMs, membership }, size }) {
    const meta = { index: last.index, lastTerm: last.term, timeMs };
    return flatOffer.encode({ term, ...meta, membership: encodeMembership(membership), size });
  },
  decode(packed, thing) {
    const { term, index, lastTerm, timeMs, membership, size } = flatOffer.decode(packed, thing);
    const last = { index, term: lastTerm };
    return { term, meta: { last, timeMs, membership: decodeMembership(membership) }, size };
  },
};

export const wantedCodec = record({ index: whole, offset: whole });
export type Wanted = Decoded<typeof wantedCodec>;

export const refusedCodec = record({ index: whole });

export const chunkCodec = record({
  term: whole,
  index: whole,
  offset: whole,
  bytes: binary,
  /** Bytes of the whole snapshot. */
  size: whole,
});
export type Chunk = Decoded<typeof chunkCodec>;

/**
 * Refuses a message whose term no row of elections can have led to from the receiver's: taking it
 * over would end elections for all time.
 */
export function plausible<T extends { readonly term: number }>(message: T, term: number): T {
  if (message.term <= term + limits.termsAhead) return message;
  const state = `its term is ${message.term}, the one here is ${term}`;
  throw new TrilogError("malformed", `Cannot accept message: ${state}`);
}
