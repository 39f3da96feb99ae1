/** PURE. This module defines the header that reserves a job for one of its topic's work groups. */

import { displayText, utf8 } from "../../../base/encoding/bytes.ts";

/**
 * Its value is `TOPIC/GROUP`. It has no effect in another topic, where a copy of a job's headers
 * would otherwise make every group skip the message.
 */
export const ONLY_GROUP_HEADER = "trilog-only-group";

interface Header {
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

export function isForOtherGroup(
  { headers }: { readonly headers: readonly Header[] },
  reader: Reader,
): boolean {
  const value = headers.findLast(({ key }) => key === ONLY_GROUP_HEADER)?.value ?? null;
  if (value === null) return false;
  const text = displayText(value);
  return text.startsWith(`${reader.topic}/`) && text !== `${reader.topic}/${reader.group}`;
}
