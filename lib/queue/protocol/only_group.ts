/** PURE. This module defines the header that reserves a job for one of its topic's work groups. */

import { displayText, utf8 } from "../../base/bytes.ts";
import type { BatchRecord } from "../batch/batch_reader.ts";

/**
 * Its value is `TOPIC/GROUP`. It has no effect in another topic, where a copy of a job's headers
 * would otherwise make every group skip the message.
 */
export const ONLY_GROUP_HEADER = "trilog-only-group";

interface Reader {
  readonly topic: string;
  readonly group: string;
}

export function onlyGroupHeader({ topic, group }: Reader): { key: string; value: Uint8Array } {
  return { key: ONLY_GROUP_HEADER, value: utf8(`${topic}/${group}`) };
}

export function isForOtherGroup(
  { headers }: Pick<BatchRecord, "headers">,
  reader: Reader,
): boolean {
  const value = headers.findLast(({ key }) => key === ONLY_GROUP_HEADER)?.value ?? null;
  if (value === null) return false;
  const text = displayText(value);
  return text.startsWith(`${reader.topic}/`) && text !== `${reader.topic}/${reader.group}`;
}
