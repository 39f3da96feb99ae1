/**
 * This module encodes Raft messages. Each is one array, `[kind, term, ...]`, and `from` and `to`
 * are carried by the frame. Incoming messages are validated field by field, and an invalid message
 * is refused entirely before the core sees it.
 *
 *     0 vote_request          [0, term, preVote, last, transfer]
 *     1 vote_response         [1, term, preVote, requestTerm, granted, remainingLeaseMs]
 *     2 append_request        [2, term, prev, entries, commit, round, leaseMs]
 *     3 append_response       [3, term, round, prevIndex, match | null, hint | null]
 *     4 heartbeat_request     [4, term, commit, round, leaseMs, synced]
 *     5 heartbeat_response    [5, term, round, lastSynced]
 *     6 read_index_request    [6, term, context]
 *     7 read_index_response   [7, term, context, index | null]
 *     8 timeout_now           [8, term]
 *     9 removal_notice        [9, term, membership]
 *
 * A log id takes two fields, `index, term`. Entries are one flat list with five fields per entry,
 * `index, term, kind, timeMs, data`. `snapshot_installed` is never sent.
 */

import { appended } from "../../base/collections/short_lists.ts";
import { assert, unreachable } from "../../base/assert.ts";
import { TrilogError } from "../../base/errors.ts";
import { levelOf } from "../../base/levels.ts";
import { FIRST_LEVEL } from "../../base/stored_levels.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import { decodeMembership } from "./membership.ts";
import { type Entry, EntryKind, type LogId, type Message, type ReplicaId } from "./types.ts";

/** The wire number of each message kind. Never reuse a number. */
const Kind = {
  voteRequest: 0,
  voteResponse: 1,
  appendRequest: 2,
  appendResponse: 3,
  heartbeatRequest: 4,
  heartbeatResponse: 5,
  readIndexRequest: 6,
  readIndexResponse: 7,
  timeoutNow: 8,
  removalNotice: 9,
} as const;

/** The number of fields per entry in the flat list. */
const ENTRY_FIELDS = 5;

/** Converts a message to the body of its frame. */
export function messageToWire(message: Message): Packable {
  const { term } = message;
  switch (message.kind) {
    case "vote_request": {
      const { preVote, last, transfer } = message;
      return [Kind.voteRequest, term, preVote, last.index, last.term, transfer];
    }
    case "vote_response": {
      const { preVote, requestTerm, granted, remainingLeaseMs } = message;
      return [Kind.voteResponse, term, preVote, requestTerm, granted, Math.ceil(remainingLeaseMs)];
    }
    case "append_request": {
      const { prev, entries, commit, round, leaseMs } = message;
      const flat = entriesToWire(entries);
      return [Kind.appendRequest, term, prev.index, prev.term, flat, commit, round, leaseMs];
    }
    case "append_response": {
      const { round, prevIndex, match, hint } = message;
      const hintIndex = hint?.index ?? null;
      const hintTerm = hint?.term ?? null;
      return [Kind.appendResponse, term, round, prevIndex, match, hintIndex, hintTerm];
    }
    case "heartbeat_request": {
      const { commit, round, leaseMs, synced } = message;
      return [Kind.heartbeatRequest, term, commit, round, leaseMs, synced];
    }
    case "heartbeat_response":
      return [Kind.heartbeatResponse, term, message.round, message.lastSynced];
    case "read_index_request":
      return [Kind.readIndexRequest, term, message.context];
    case "read_index_response":
      return [Kind.readIndexResponse, term, message.context, message.index];
    case "timeout_now":
      return [Kind.timeoutNow, term];
    case "removal_notice":
      return [Kind.removalNotice, term, message.membership.index, message.membership.term];
    case "snapshot_installed":
      return assert(
        false,
        "an installed snapshot is an input of the core and is never sent",
      ) as never;
    default:
      return unreachable(message);
  }
}

/**
 * Decodes the body of a frame, or throws `malformed`. The data of entries are views, not copies.
 */
export function messageFromWire(from: ReplicaId, to: ReplicaId, wire: Packable): Message {
  const fields = new Fields(wire);
  const kind = fields.whole();
  const message = readBody(kind, { from, to, term: fields.whole() }, fields);
  fields.end();
  return message;
}

/**
 * Every field is listed explicitly, because an object spread would take longer than the rest of the
 * decoding.
 */
function readBody(
  kind: number,
  { from, to, term }: { from: ReplicaId; to: ReplicaId; term: number },
  fields: Fields,
): Message {
  switch (kind) {
    case Kind.voteRequest: {
      const preVote = fields.flag();
      const last = fields.logId();
      return { kind: "vote_request", from, to, term, preVote, last, transfer: fields.flag() };
    }
    case Kind.voteResponse: {
      const preVote = fields.flag();
      const requestTerm = fields.whole();
      const granted = fields.flag();
      const remainingLeaseMs = fields.whole();
      return {
        kind: "vote_response",
        from,
        to,
        term,
        preVote,
        requestTerm,
        granted,
        remainingLeaseMs,
      };
    }
    case Kind.appendRequest: {
      const prev = fields.logId();
      const entries = entriesFromWire(fields.next(), prev, term);
      const commit = fields.whole();
      const round = fields.whole();
      const leaseMs = fields.whole();
      return { kind: "append_request", from, to, term, prev, entries, commit, round, leaseMs };
    }
    case Kind.appendResponse:
      return readAppendResponse({ from, to, term }, fields);
    case Kind.heartbeatRequest: {
      const commit = fields.whole();
      const round = fields.whole();
      const leaseMs = fields.whole();
      const synced = fields.whole();
      return { kind: "heartbeat_request", from, to, term, commit, round, leaseMs, synced };
    }
    case Kind.heartbeatResponse: {
      const round = fields.whole();
      return { kind: "heartbeat_response", from, to, term, round, lastSynced: fields.whole() };
    }
    case Kind.readIndexRequest:
      return { kind: "read_index_request", from, to, term, context: fields.whole() };
    case Kind.readIndexResponse: {
      const context = fields.whole();
      return { kind: "read_index_response", from, to, term, context, index: fields.wholeOrNull() };
    }
    case Kind.timeoutNow:
      return { kind: "timeout_now", from, to, term };
    case Kind.removalNotice:
      return { kind: "removal_notice", from, to, term, membership: fields.logId() };
    default:
      throw malformed(`kind ${kind} is unknown`);
  }
}

function readAppendResponse(
  { from, to, term }: { from: ReplicaId; to: ReplicaId; term: number },
  fields: Fields,
): Message {
  const round = fields.whole();
  const prevIndex = fields.whole();
  const match = fields.wholeOrNull();
  const index = fields.wholeOrNull();
  const hintTerm = fields.wholeOrNull();
  if ((index === null) !== (hintTerm === null)) throw malformed("the hint is incomplete");
  if (match !== null && index !== null) throw malformed("an accepted append must not have a hint");
  const hint = index === null || hintTerm === null ? null : { index, term: hintTerm };
  return { kind: "append_response", from, to, term, round, prevIndex, match, hint };
}

function entriesToWire(entries: readonly Entry[]): Packable[] {
  const flat: Packable[] = new Array(entries.length * ENTRY_FIELDS);
  let at = 0;
  for (const { index, term, kind, timeMs, data } of entries) {
    flat[at] = index;
    flat[at + 1] = term;
    flat[at + 2] = kind;
    flat[at + 3] = timeMs;
    flat[at + 4] = data;
    at += ENTRY_FIELDS;
  }
  return flat;
}

/**
 * Returns the highest feature level that a message adds to the receiver's log, or the first level
 * if it adds no membership.
 */
export function levelIn(message: Message): number {
  if (message.kind === "snapshot_installed") return levelOf(message.meta.membership);
  if (message.kind !== "append_request") return FIRST_LEVEL;
  let level = FIRST_LEVEL;
  for (const { kind, data } of message.entries) {
    if (kind === EntryKind.membership) level = Math.max(level, levelOf(decodeMembership(data)));
  }
  return level;
}

/**
 * Decodes entries and checks that they follow `prev` consecutively and that no term exceeds the
 * leader's.
 */
function entriesFromWire(wire: Packable, prev: LogId, leaderTerm: number): Entry[] {
  if (!Array.isArray(wire) || wire.length % ENTRY_FIELDS !== 0) throw malformed("no entry list");
  let entries: Entry[] = [];
  let { index: lastIndex, term: lastTerm } = prev;
  for (let at = 0; at < wire.length; at += ENTRY_FIELDS) {
    const index = wholeOf(wire[at]);
    const term = wholeOf(wire[at + 1]);
    const timeMs = wholeOf(wire[at + 3]);
    const data = wire[at + 4];
    if (index !== lastIndex + 1) throw malformed("entries do not follow each other");
    if (term < lastTerm || term > leaderTerm) throw malformed("an entry's term is out of order");
    if (!(data instanceof Uint8Array)) throw malformed("an entry's data is not binary");
    const entry = { index, term, kind: entryKindOf(wire[at + 2]), timeMs, data };
    if (entry.kind === EntryKind.membership) decodeMembership(data);
    if (entry.kind === EntryKind.emptied && data.length > 0) {
      throw malformed("an emptied entry has data");
    }
    entries = appended(entries, entry);
    lastIndex = index;
    lastTerm = term;
  }
  return entries;
}

function entryKindOf(value: Packable): EntryKind {
  const isKnown = value === EntryKind.noop || value === EntryKind.command ||
    value === EntryKind.membership || value === EntryKind.emptied;
  if (!isKnown) throw malformed("an entry's kind is unknown");
  return value;
}

function wholeOf(value: Packable): number {
  if (typeof value === "number" && Number.isSafeInteger(value) && value >= 0) return value;
  throw malformed("a field is not a whole number below 2^53");
}

/** Reads the fields of an array one after the other. */
class Fields {
  private readonly list: readonly Packable[];
  private at = 0;

  constructor(wire: Packable) {
    if (!Array.isArray(wire)) throw malformed("it is not a list");
    this.list = wire;
  }

  next(): Packable {
    if (this.at >= this.list.length) throw malformed("a field is missing");
    this.at += 1;
    return this.list[this.at - 1];
  }

  end(): void {
    if (this.at !== this.list.length) throw malformed("fields are left over");
  }

  whole(): number {
    return wholeOf(this.next());
  }

  wholeOrNull(): number | null {
    const value = this.next();
    return value === null ? null : wholeOf(value);
  }

  flag(): boolean {
    const value = this.next();
    if (typeof value !== "boolean") throw malformed("a flag is not true or false");
    return value;
  }

  logId(): LogId {
    return { index: this.whole(), term: this.whole() };
  }
}

function malformed(reason: string): TrilogError {
  return new TrilogError("malformed", `Cannot decode Raft message: ${reason}`);
}
