/**
 * This module defines the frames that the hosts of two processes exchange. A frame is either a Raft
 * message, encoded by raft/message.ts, or a pair `[kind, content]`.
 */

import {
  binary,
  type Codec,
  type Decoded,
  list,
  record,
  whole,
} from "../../base/encoding/codec.ts";
import { limits } from "../../base/limits.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import { decodeMembership, encodeMembership } from "../raft/membership.ts";
import { messageToWire } from "../raft/message.ts";
import {
  type AppendRequest,
  EntryKind,
  type HeartbeatRequest,
  type Message,
  type ReplicaId,
  type SnapshotMeta,
} from "../raft/types.ts";
import { UPGRADE_TERM_OFFSET } from "../storage/directory/first_terms.ts";

/** The kinds of frames. Never reuse a number. */
export const FrameKind = {
  /** Any Raft message. On the wire it carries its own kind, which is below 16. */
  raft: 0,
  /** A leader offers a snapshot. */
  snapshotOffer: 16,
  /** The follower requests the snapshot chunk at a byte offset. */
  snapshotWanted: 17,
  snapshotChunk: 18,
  /** The follower refuses a snapshot, for example because it has a newer leader. */
  snapshotRefused: 19,
  /**
   * The leader asks a follower to quiesce, which means to stop its timers while the group is idle.
   * Coalesced heartbeats then replace the group's heartbeats.
   */
  quiesce: 20,
  /** The receiver must wake its quiescent replica. */
  wake: 21,
  beat: 22,
  beatReply: 23,
  /** The sender has no replica of this group, or has just closed it. */
  gone: 24,
  /**
   * The sender has opened its replica and asks which entries and votes it acknowledged to the
   * receiver before it restarted. See acknowledged.ts.
   */
  opened: 25,
  /**
   * The response to `opened`. It reports an entry or vote that the receiver of this frame
   * acknowledged earlier.
   */
  acknowledged: 26,
  /** The sender requests entries that are corrupt in its own log. */
  entriesWanted: 27,
  entries: 28,
  /** The sender reports a checksum of its state. See divergence.ts. */
  stateSum: 29,
  /** The sender reports its address, because the receiver may have an outdated one. */
  address: 30,
  /** A quiescent leader reports that its log is committed. See quiescent_writes.ts. */
  commitNotice: 31,
} as const;

/**
 * Builds the bodies of outgoing Raft messages. Followers that are caught up receive identical
 * AppendEntries requests in succession. Those requests share one body, so the transport encodes it
 * only once.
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

/**
 * Compares two requests. Two ranges of the same log are equal if their ends and lengths are equal.
 */
function areEqual(left: AppendRequest, right: AppendRequest): boolean {
  return left.term === right.term && left.prev.index === right.prev.index &&
    left.prev.term === right.prev.term &&
    left.entries.length === right.entries.length && left.entries[0] === right.entries[0] &&
    left.entries.at(-1) === right.entries.at(-1) && left.commit === right.commit &&
    left.round === right.round && left.leaseMs === right.leaseMs;
}

/**
 * Splits a frame into kind and content. The content of a Raft message is the whole frame. Throws
 * `malformed`.
 */
export function splitFrame(body: Packable): [kind: Packable, content: Packable] {
  if (Array.isArray(body) && body[0] < FrameKind.snapshotOffer) return [FrameKind.raft, body];
  if (!Array.isArray(body) || body.length !== 2) {
    throw new TrilogError("malformed", "Cannot route frame: it is not a pair of kind and content");
  }
  return [body[0], body[1]];
}

export function unknownKind(kind: Packable): TrilogError {
  return new TrilogError("malformed", `Cannot route frame: unknown kind ${kind}`);
}

/** The group name of frames that concern two processes rather than one Raft group. */
export const PROCESS_GROUP = "";

export const coalescedHeartbeatCodec = record({
  sequence: whole,
  /**
   * The digest of the quiescent groups that sender and receiver share. See heartbeat_coalescing.ts.
   */
  digest: whole,
});
export type CoalescedHeartbeat = Decoded<typeof coalescedHeartbeatCodec>;

export const rangeCodec = record({ first: whole, last: whole });

const entryKind: Codec<EntryKind> = {
  encode: (kind) => kind,
  decode(packed, description) {
    const kind = whole.decode(packed, description) as EntryKind;
    if (Object.values(EntryKind).includes(kind)) return kind;
    throw new TrilogError("malformed", `Cannot decode ${description}: the entry kind is unknown`);
  },
};
const entryCodec = record({
  index: whole,
  term: whole,
  kind: entryKind,
  timeMs: whole,
  data: binary,
});

/** The entries that start at index `first`. The list is empty if the sender does not have them. */
export const entriesCodec = record({ first: whole, entries: list(entryCodec) });

export const claimCodec = record({ index: whole, term: whole });

export const quiesceCodec = record({ term: whole, lastIndex: whole });
export type Quiesce = Decoded<typeof quiesceCodec>;

/** All members have the log up to `index`. `checksum` is that of the state after that entry. */
export const commitNoticeCodec = record({ term: whole, index: whole, checksum: whole });
export type CommitNotice = Decoded<typeof commitNoticeCodec>;

/** No leader opens a round with this number, so it marks the heartbeat of a notice. */
export const NOTICE_ROUND = 0;

/** Returns the heartbeat for which a notice stands. */
export function heartbeatOf(
  from: ReplicaId,
  to: ReplicaId,
  { term, index }: CommitNotice,
): HeartbeatRequest {
  const indexes = { commit: index, synced: index };
  return { kind: "heartbeat_request", from, to, term, ...indexes, round: NOTICE_ROUND, leaseMs: 0 };
}

/** A leader's offer of a snapshot. */
export interface SnapshotOffer {
  readonly term: number;
  readonly meta: SnapshotMeta;
  /** The size of the snapshot in bytes. */
  readonly size: number;
}

const offerWireCodec = record({
  term: whole,
  index: whole,
  lastTerm: whole,
  timeMs: whole,
  membership: binary,
  size: whole,
});

export const offerCodec: Codec<SnapshotOffer> = {
  encode({ term, meta: { last, timeMs, membership }, size }) {
    const meta = { index: last.index, lastTerm: last.term, timeMs };
    return offerWireCodec.encode({ term, ...meta, membership: encodeMembership(membership), size });
  },
  decode(packed, description) {
    const { term, index, lastTerm, timeMs, membership, size } = offerWireCodec.decode(
      packed,
      description,
    );
    const last = { index, term: lastTerm };
    return { term, meta: { last, timeMs, membership: decodeMembership(membership) }, size };
  },
};

export const chunkRequestCodec = record({ index: whole, offset: whole });
export type ChunkRequest = Decoded<typeof chunkRequestCodec>;

export const refusedCodec = record({ index: whole });

export const chunkCodec = record({
  term: whole,
  index: whole,
  offset: whole,
  bytes: binary,
  /** The size of the whole snapshot in bytes. */
  size: whole,
});
export type Chunk = Decoded<typeof chunkCodec>;

/**
 * Returns the message, or throws `malformed` if its term is implausibly far ahead of the
 * receiver's. Adopting such a term could exhaust the range of terms and prevent all future
 * elections. A new replica has no term yet, and may be joining a group whose terms were raised.
 */
export function requirePlausibleTerm<T extends { readonly term: number }>(
  message: T,
  term: number,
): T {
  const known = term === 0 ? UPGRADE_TERM_OFFSET : term;
  if (message.term <= known + limits.termsAhead) return message;
  const reason = `its term is ${message.term}, but the local term is ${term}`;
  throw new TrilogError("malformed", `Cannot accept message: ${reason}`);
}
