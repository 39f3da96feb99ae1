/**
 * This module parses partition names and log positions from the command line. A *log position*
 * selects a point in a partition, for example by offset or by time.
 */

import { TrilogError } from "../../base/errors.ts";
import { readTime } from "../../base/time/times.ts";
import type { TopicPartition } from "../../client/consumer/consumer_options.ts";
import type { LogPosition } from "../../client/consumer/group_offsets.ts";
import { withoutSeparators } from "../../base/text/units.ts";

/**
 * Parses `earliest`, `latest`, an offset, `-N` or a time. Returns null for anything else. Throws
 * `usage` for an invalid time, such as 31 February.
 */
export function parsePosition(text: string): LogPosition | null {
  if (text === "earliest" || text === "latest") return { kind: text };
  const digits = withoutSeparators(text);
  if (/^\d{1,15}$/.test(digits)) return { kind: "offset", offset: Number(digits) };
  if (/^-\d{1,15}$/.test(digits)) return { kind: "before_end", count: -Number(digits) };
  const time = readTime(text);
  if ("timeMs" in time) return { kind: "time", timeMs: time.timeMs };
  // A word or a negative number was probably not meant as a time.
  if (!/^\d/.test(text)) return null;
  throw new TrilogError("usage", `Cannot use time: ${time.fault}`);
}

/**
 * Parses like {@link parsePosition}, but throws `Cannot <operation> TEXT` instead of returning
 * null.
 */
export function requirePosition(operation: string, text: string): LogPosition {
  const position = parsePosition(text);
  if (position !== null) return position;
  const reason = "expected earliest, latest, an offset, -N or a time";
  throw new TrilogError("usage", `Cannot ${operation} ${JSON.stringify(text)}: ${reason}`);
}

/** Parses `TOPIC/PARTITION`. Throws `usage` if the text has another form. */
export function parsePartition(text: string): TopicPartition {
  const match = /^([^/]+)\/(\d{1,9})$/.exec(text);
  if (match !== null) return { topic: match[1], partition: Number(match[2]) };
  const reason = "expected TOPIC/PARTITION, such as logs/0";
  throw new TrilogError("usage", `Cannot use ${JSON.stringify(text)}: ${reason}`);
}
