/** Partitions and places in them, as a person writes them. */

import { TrilogError } from "../../base/errors.ts";
import { readTime } from "../../base/times.ts";
import type { TopicPartition } from "../../queue/client/consumer_options.ts";
import type { LogPosition } from "../../queue/client/group_offsets.ts";
import { ungrouped } from "../cli/units.ts";

/**
 * `earliest`, `latest`, an offset, `-N` or a time; null for anything else. Throws `usage` for a time that
 * cannot be meant, such as 31 February.
 */
export function parsePosition(text: string): LogPosition | null {
  if (text === "earliest" || text === "latest") return { kind: text };
  const digits = ungrouped(text);
  if (/^\d{1,15}$/.test(digits)) return { kind: "offset", offset: Number(digits) };
  if (/^-\d{1,15}$/.test(digits)) return { kind: "before_end", count: -Number(digits) };
  const time = readTime(text);
  if ("timeMs" in time) return { kind: "time", timeMs: time.timeMs };
  // A word or a negative number was probably not meant as a time.
  if (!/^\d/.test(text)) return null;
  throw new TrilogError("usage", `Cannot use time: ${time.fault}`);
}

/** The same as {@link parsePosition}, but throws `Cannot <act> TEXT` for anything else. */
export function requirePosition(act: string, text: string): LogPosition {
  const position = parsePosition(text);
  if (position !== null) return position;
  const state = "expected earliest, latest, an offset, -N or a time";
  throw new TrilogError("usage", `Cannot ${act} ${JSON.stringify(text)}: ${state}`);
}

/** `TOPIC/PARTITION` as typed; throws `usage`. */
export function parsePartition(text: string): TopicPartition {
  const match = /^([^/]+)\/(\d{1,9})$/.exec(text);
  if (match !== null) return { topic: match[1], partition: Number(match[2]) };
  const state = "expected TOPIC/PARTITION, such as logs/0";
  throw new TrilogError("usage", `Cannot use ${JSON.stringify(text)}: ${state}`);
}

export function nameOf({ topic, partition }: TopicPartition): string {
  return `${topic}/${partition}`;
}
