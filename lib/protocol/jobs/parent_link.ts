/**
 * PURE. This module defines the link from a child job to its parent, which travels in a header of
 * the child's message. Any producer can write that header, so a parent accepts an ending only from
 * the address at which its own outbox has stored the child.
 */

import { displayText, utf8 } from "../../base/encoding/bytes.ts";
import * as t from "../../base/encoding/codec.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";

export const PARENT_HEADER = "trilog-parent";
const MAX_HEADER_BYTES = 2_048;
/** The token of a header that links to no parent. The tokens of children are random. */
const KEY_ONLY_TOKEN = "key-only";
/** The token carries this option, because released workers ignore a header with a further field. */
const REPAIRABLE_PREFIX = "repairable:";
const PERMANENT_PREFIX = `${REPAIRABLE_PREFIX}permanent:`;
const MOVES_VALUES_SUFFIX = ":moves";

/** A job of a work group. It uses names, because a restore gives topics new numbers. */
export const groupJob = t.record({
  group: t.name,
  topic: t.name,
  partition: t.whole,
  offset: t.whole,
});
export type GroupJob = t.Decoded<typeof groupJob>;

export const parentLink = t.record({
  parent: groupJob,
  /** The random token of the call that created the child. */
  token: t.token,
  /** The position of the child in that call. */
  index: t.whole,
});
export type ParentLink = t.Decoded<typeof parentLink>;

export function childTokenOf(
  randomId: string,
  call: { readonly repairable: boolean; readonly reportsPermanent: boolean },
  movesValues = false,
): string {
  const id = movesValues ? randomId + MOVES_VALUES_SUFFIX : randomId;
  if (call.reportsPermanent) return PERMANENT_PREFIX + id;
  return call.repairable ? REPAIRABLE_PREFIX + id : id;
}

/** Returns whether the parent's values may go to the disk to make room for a call's outcomes. */
export function movesValues({ token }: { readonly token: string | null }): boolean {
  return token?.endsWith(MOVES_VALUES_SUFFIX) ?? false;
}

/** Returns whether a repairable child ends with a permanent failure all the same. */
export function reportsPermanent({ token }: { readonly token: string | null }): boolean {
  return token?.startsWith(PERMANENT_PREFIX) ?? false;
}

/** Returns whether a link or a step belongs to a call for which the death of a child is no ending. */
export function isRepairable({ token }: { readonly token: string | null }): boolean {
  return token?.startsWith(REPAIRABLE_PREFIX) ?? false;
}

export const childHeader = t.record({
  link: parentLink,
  /** The group that reports the child's ending. Other groups of the topic ignore the header. */
  group: t.name,
  idempotencyKey: t.token,
  /** Whether an ancestor of the child holds the lock of a key in an ordered group. */
  isUnderKey: t.flag,
});
export type ChildHeader = t.Decoded<typeof childHeader>;

interface Header {
  readonly key: string;
  readonly value: Uint8Array | null;
}

export function encodeChildHeader(header: ChildHeader): Header {
  return { key: PARENT_HEADER, value: utf8(JSON.stringify(childHeader.encode(header))) };
}

/**
 * Returns a header that sets the idempotency key of a job without making it a child. It has the form
 * of a child's header, because workers derive a key from that.
 */
export function encodeKeyOnlyHeader(job: GroupJob, idempotencyKey: string): Header {
  const link = { parent: job, token: KEY_ONLY_TOKEN, index: 0 };
  return encodeChildHeader({ link, group: job.group, idempotencyKey, isUnderKey: false });
}

export function isKeyOnlyHeader({ key, value }: Header): boolean {
  return key === PARENT_HEADER && decodeHeader(value)?.link.token === KEY_ONLY_TOKEN;
}

/** Returns the header of a job that is a child in `group`, or null for any other job. */
export function childHeaderIn(headers: readonly Header[], group: string): ChildHeader | null {
  const header = keyHeaderIn(headers, group);
  return header?.link.token === KEY_ONLY_TOKEN ? null : header;
}

/** Returns the header from which the idempotency key of a job in `group` derives, or null. */
export function keyHeaderIn(headers: readonly Header[], group: string): ChildHeader | null {
  if (headers.length === 0) return null;
  const header = decodeHeader(headers.findLast(({ key }) => key === PARENT_HEADER)?.value ?? null);
  return header?.group === group ? header : null;
}

/** The delivery of a child asks for its header several times. */
const decodedHeaders = new WeakMap<Uint8Array, ChildHeader>();

function decodeHeader(value: Uint8Array | null): ChildHeader | null {
  if (value === null || value.length > MAX_HEADER_BYTES) return null;
  const known = decodedHeaders.get(value);
  if (known !== undefined) return known;
  try {
    const header = childHeader.decode(JSON.parse(displayText(value)) as Packable, PARENT_HEADER);
    decodedHeaders.set(value, header);
    return header;
  } catch {
    return null;
  }
}
