/** PURE. This module reads the headers with which a producer controls the delivery of a job. */

import { displayText } from "../../../base/encoding/bytes.ts";
import type { Dates } from "../../../base/time/dates.ts";
import type { DateMs, LogMs } from "../../../base/time/time_kinds.ts";
import type { BatchRecord } from "../../../protocol/batch/batch_reader.ts";
import { timeOfHeader } from "../../../protocol/jobs/delays.ts";
import { ID_HEADER, MAX_ID_BYTES } from "../../../protocol/jobs/job_ids.ts";
import {
  type JobPriority,
  NOT_BEFORE_HEADER,
  PRIORITIES,
  PRIORITY_HEADER,
} from "../../../protocol/jobs/work.ts";

function headerText({ headers }: Pick<BatchRecord, "headers">, name: string): string | null {
  if (headers.length === 0) return null;
  const value = headers.find(({ key }) => key === name)?.value ?? null;
  return value === null ? null : displayText(value);
}

export function idIn({ headers }: Pick<BatchRecord, "headers">): string | null {
  const bytes = headers.findLast(({ key }) => key === ID_HEADER)?.value ?? null;
  return bytes === null || bytes.length > MAX_ID_BYTES ? null : displayText(bytes);
}

/** Returns the time in a header, or 0 if there is none. */
export function timeIn(record: Pick<BatchRecord, "headers">, name: string): DateMs {
  const text = headerText(record, name);
  return text === null ? 0 : timeOfHeader(text);
}

/** Returns the log time before which a job must not run, or 0 if it has no delay. */
export function notBeforeOf(record: BatchRecord, time: Dates, logNowMs: LogMs): LogMs {
  return time.toLogTime(timeIn(record, NOT_BEFORE_HEADER), logNowMs, record.timestampMs);
}

export function priorityOf(record: BatchRecord): JobPriority {
  const text = headerText(record, PRIORITY_HEADER);
  return text === null ? "normal" : PRIORITIES.find((priority) => priority === text) ?? "normal";
}
