/** PURE. This module reads the headers with which a producer controls the delivery of a job. */

import { displayText } from "../../../base/bytes.ts";
import type { BatchRecord } from "../../batch/batch_reader.ts";
import {
  EXPIRES_HEADER,
  type JobPriority,
  PRIORITIES,
  PRIORITY_HEADER,
} from "../../protocol/work.ts";

/** The latest supported time. Later ones would not be safe integers after rounding and encoding. */
const MAX_TIME_MS = 2 ** 50;

function headerText({ headers }: BatchRecord, name: string): string | null {
  if (headers.length === 0) return null;
  const value = headers.find(({ key }) => key === name)?.value ?? null;
  return value === null ? null : displayText(value);
}

/** Returns the time in a header, or 0 if there is none. */
export function timeIn(record: BatchRecord, name: string): number {
  const timeMs = Number(headerText(record, name));
  return Number.isSafeInteger(timeMs) && timeMs > 0 ? Math.min(timeMs, MAX_TIME_MS) : 0;
}

export function hasExpired(record: BatchRecord, nowMs: number): boolean {
  return (timeIn(record, EXPIRES_HEADER) || Infinity) <= nowMs;
}

export function priorityOf(record: BatchRecord): JobPriority {
  const text = headerText(record, PRIORITY_HEADER);
  return text === null ? "normal" : PRIORITIES.find((priority) => priority === text) ?? "normal";
}
