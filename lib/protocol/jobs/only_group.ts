/** PURE. This module defines the header that reserves a job for one of its topic's work groups. */

import { displayText, utf8 } from "../../base/encoding/bytes.ts";

/**
 * Its value is `TOPIC/GROUP`. It has no effect in another topic, where a copy of a job's headers
 * would otherwise make every group skip the message.
 */
export const ONLY_GROUP_HEADER = "trilog-only-group";
/**
 * It reserves a job in the same way, but never makes it a rerun. Brokers write it over the name of
 * the other header, so both names must have the same length.
 */
export const COPY_GROUP_HEADER = "trilog-copy-group";

export interface Header {
  readonly key: string;
  readonly value: Uint8Array | null;
}

interface Reader {
  readonly topic: string;
  readonly group: string;
}

export function onlyGroupHeader({ topic, group }: Reader): Header {
  return { key: ONLY_GROUP_HEADER, value: utf8(`${topic}/${group}`) };
}

/** Returns the group that {@link ONLY_GROUP_HEADER} names for a message of a topic, or null. */
export function onlyGroupOf(headers: readonly Header[], topic: string): string | null {
  return groupIn(headers.findLast(({ key }) => key === ONLY_GROUP_HEADER), topic);
}

function groupIn(header: Header | undefined, topic: string): string | null {
  const value = header?.value ?? null;
  if (value === null) return null;
  const text = displayText(value);
  return text.startsWith(`${topic}/`) ? text.slice(topic.length + 1) : null;
}

export function isForOtherGroup(
  { headers }: { readonly headers: readonly Header[] },
  reader: Reader,
): boolean {
  const header = headers
    .findLast(({ key }) => key === ONLY_GROUP_HEADER || key === COPY_GROUP_HEADER);
  return (groupIn(header, reader.topic) ?? reader.group) !== reader.group;
}
