/**
 * This module encodes the calls between embedded servers and their persistent state. A call and its
 * response are one MessagePack value each:
 *
 *     message   [0, from, body]                                          response: body
 *     snapshot  [1, from, term, [index, term, timeMs, commands], bytes]  response: body or null
 *
 * `body` is a message as encoded by lib/consensus/raft/message.ts. The persistent state is a
 * sequence of records, each with one MessagePack value in a frame of state_frames.ts:
 *
 *     [base | null, hard | null, entries]      base:  [index, term, timeMs, commands]
 *                                              hard:  [term, vote | null, commit]
 *
 * Entries are a flat list with five fields per entry (index, term, kind, timeMs, data). They extend
 * the log of the earlier records or replace its tail.
 */

import {
  binary,
  type Codec,
  list,
  nullable,
  record,
  token,
  whole,
} from "../../base/encoding/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { pack, type Packable, unpack } from "../../base/encoding/msgpack.ts";
import { messageFromWire, messageToWire } from "../raft/message.ts";
import type { Entry, EntryKind, HardState, Message, ReplicaId, Term } from "../raft/types.ts";
import { type Base, NumberedLog } from "./numbered_log.ts";
import { frameRecord, splitState } from "./state_frames.ts";

const MESSAGE_CALL = 0;
const SNAPSHOT_CALL = 1;

const baseCodec: Codec<Base> = {
  encode: ({ last, timeMs, commands }) => [last.index, last.term, timeMs, commands],
  decode(packed, valueName) {
    const [index, term, timeMs, commands] = list(whole).decode(packed, valueName);
    return { last: { index, term }, timeMs, commands };
  },
};

const hardStateCodec = record<HardState>({ term: whole, vote: nullable(token), commit: whole });

export type Call =
  | { readonly kind: "message"; readonly message: Message }
  | {
    readonly kind: "snapshot";
    readonly from: ReplicaId;
    readonly term: Term;
    readonly base: Base;
    readonly bytes: Uint8Array;
  };

/** Encodes a call in the format of the feature level `level`. */
export function encodeCall(call: Call, level?: number): Uint8Array {
  if (call.kind === "message") {
    const { message } = call;
    return pack([MESSAGE_CALL, message.from, messageToWire(message)]);
  }
  const { from, term, base, bytes } = call;
  return pack([SNAPSHOT_CALL, from, term, baseCodec.encode(base, level), bytes]);
}

/** Decodes a call. Throws `malformed` if it is invalid. */
export function decodeCall(to: ReplicaId, bytes: Uint8Array): Call {
  const fields = unpack(bytes);
  if (!Array.isArray(fields) || fields.length < 3) throw malformed("call", "not a list");
  const from = token.decode(fields[1], "sender");
  if (fields[0] === MESSAGE_CALL && fields.length === 3) {
    return { kind: "message", message: messageFromWire(from, to, fields[2]) };
  }
  if (fields[0] !== SNAPSHOT_CALL || fields.length !== 5) throw malformed("call", "unknown");
  return {
    kind: "snapshot",
    from,
    term: whole.decode(fields[2], "term"),
    base: baseCodec.decode(fields[3], "base"),
    bytes: binary.decode(fields[4], "snapshot"),
  };
}

export function encodeResponse(message: Message | undefined): Uint8Array {
  return pack(message === undefined ? null : messageToWire(message));
}

export function decodeResponse(from: ReplicaId, to: ReplicaId, bytes: Uint8Array): Message | null {
  const body = unpack(bytes);
  return body === null ? null : messageFromWire(from, to, body);
}

/**
 * Encodes one record in the format of the feature level `level`. Unchanged parts are null or empty.
 */
export function encodeRecord(
  base: Base | null,
  hard: HardState | null,
  entries: readonly Entry[],
  level?: number,
): Uint8Array {
  const flat: Packable[] = [];
  for (const { index, term, kind, timeMs, data } of entries) {
    flat.push(index, term, kind, timeMs, data);
  }
  const body = pack([
    nullable(baseCodec).encode(base, level),
    nullable(hardStateCodec).encode(hard, level),
    flat,
  ]);
  return frameRecord(body, level);
}

export interface StoredState {
  readonly hard: HardState;
  readonly log: NumberedLog;
  /** It is null if the state was written without checksums. */
  readonly snapshotChecksum: number | null;
  readonly isEmpty: boolean;
}

/** Rebuilds the state from all complete records. Throws `malformed` if one of them is invalid. */
export function decodeState(bytes: Uint8Array): StoredState {
  const log = new NumberedLog();
  let hard: HardState = { term: 0, vote: null, commit: 0 };
  const { bodies, snapshotChecksum } = splitState(bytes);
  for (const body of bodies) {
    const fields = unpack(body);
    if (!Array.isArray(fields) || fields.length !== 3) throw malformed("state", "not a record");
    const base = nullable(baseCodec).decode(fields[0], "base");
    if (base !== null) log.rebase(base);
    hard = nullable(hardStateCodec).decode(fields[1], "hard state") ?? hard;
    log.append(decodeEntries(fields[2]));
  }
  return { hard, log, snapshotChecksum, isEmpty: bodies.length === 0 };
}

function decodeEntries(flat: Packable): Entry[] {
  if (!Array.isArray(flat) || flat.length % 5 !== 0) throw malformed("state", "no entry list");
  const entries: Entry[] = [];
  for (let at = 0; at < flat.length; at += 5) {
    entries.push({
      index: whole.decode(flat[at], "index"),
      term: whole.decode(flat[at + 1], "term"),
      kind: whole.decode(flat[at + 2], "kind") as EntryKind,
      timeMs: whole.decode(flat[at + 3], "time"),
      data: binary.decode(flat[at + 4], "data"),
    });
  }
  return entries;
}

function malformed(valueName: string, reason: string): TrilogError {
  return new TrilogError("malformed", `Cannot decode ${valueName}: ${reason}`);
}
