/**
 * This module formats the frames, requests and responses on the simulated network for a
 * human-readable trace.
 */

import type { Codec } from "../../../base/encoding/codec.ts";
import { type Packable, unpack } from "../../../base/encoding/msgpack.ts";
import { messageFromWire } from "../../../consensus/raft/message.ts";
import { EntryKind } from "../../../consensus/raft/types.ts";
import * as frames from "../../../consensus/multiraft/frames.ts";

const CODECS: Readonly<Record<number, Codec<object>>> = {
  [frames.FrameKind.snapshotOffer]: frames.offerCodec,
  [frames.FrameKind.snapshotWanted]: frames.chunkRequestCodec,
  [frames.FrameKind.snapshotChunk]: frames.chunkCodec,
  [frames.FrameKind.snapshotRefused]: frames.refusedCodec,
  [frames.FrameKind.quiesce]: frames.quiesceCodec,
  [frames.FrameKind.commitNotice]: frames.commitNoticeCodec,
  [frames.FrameKind.beat]: frames.coalescedHeartbeatCodec,
  [frames.FrameKind.beatReply]: frames.coalescedHeartbeatCodec,
  [frames.FrameKind.acknowledged]: frames.claimCodec,
  [frames.FrameKind.entriesWanted]: frames.rangeCodec,
  [frames.FrameKind.entries]: frames.entriesCodec,
};

const NAMES = Object.fromEntries(
  Object.entries(frames.FrameKind).map(([name, kind]) => [kind, name.replace(/[A-Z]/g, "_$&")]),
);

const ENTRY_KINDS = Object.fromEntries(
  Object.entries(EntryKind).map(([name, kind]) => [kind, name]),
);

/**
 * Describes the packed bytes of a frame, a request or a response on the simulated network. `label`
 * says which of the three it is.
 */
export function carriedText(label: string, bytes: Uint8Array): string {
  const [first, second] = unpack(bytes.slice()) as [Packable, Packable];
  if (label === "frame") return frameText(first as string, second);
  if (label === "request") return String(first);
  return first === true ? "answered" : `refused ${(second as Packable[])[0]}`;
}

/**
 * Describes the body of a frame, such as `g1 append_request term 3, prev 12@2, entries 13@3 command
 * (24 bytes), commit 11, round 5, leaseMs 0`. A log position is written as `index@term`.
 */
export function frameText(group: string, body: Packable): string {
  const [kind, content] = frames.splitFrame(body) as [number, Packable];
  const words = group === "" ? [] : [group];
  if (kind === frames.FrameKind.raft) {
    const { kind, from: _from, to: _to, ...fields } = messageFromWire("", "", content);
    words.push(kind, fieldsText(fields));
  } else {
    words.push((NAMES[kind] ?? `frame kind ${kind}`).toLowerCase());
    if (kind in CODECS) words.push(fieldsText(CODECS[kind].decode(content, "frame")));
  }
  return words.join(" ");
}

function fieldsText(fields: object): string {
  return Object.entries(fields).map(([name, value]) => `${name} ${valueText(value)}`).join(", ");
}

function valueText(value: unknown): string {
  if (value instanceof Uint8Array) return `${value.length} bytes`;
  if (Array.isArray(value)) return value.map(valueText).join(" ") || "none";
  if (value === null || typeof value !== "object") return String(value);
  if (!("index" in value) || !("term" in value)) return `{${fieldsText(value)}}`;
  const position = `${value.index}@${value.term}`;
  if (!("kind" in value) || !("data" in value)) return position;
  return `${position} ${ENTRY_KINDS[value.kind as number]} (${valueText(value.data)})`;
}
