/** PURE. This module converts, divides and validates the records and messages in a backup. */

import { bytesOfSent, MAX_SENT_BYTES, type SentMessage } from "../../protocol/jobs/job_messages.ts";
import { MAX_RESULT_BYTES } from "../../protocol/jobs/job_results.ts";
import {
  type ChildEnding,
  MAX_RECORD_BYTES,
  MAX_SIGNALS,
  MAX_SIGNALS_BYTES,
  MAX_STEPS,
  type Notice,
  problemOfStepName,
  receivingJobOf,
  senderOf,
} from "../../protocol/jobs/job_steps.ts";
import { PARENT_HEADER } from "../../protocol/jobs/parent_link.ts";
import type { SavedRecord, StepsPage } from "../../protocol/backups/step_backups.ts";
import { problemOfJson } from "../jobs/results/result_batch.ts";
import { recordFrom } from "./restored_steps.ts";
import {
  type Lifetime,
  MAX_SIGNAL_IDS,
  MAX_STEP_VALUE_BYTES,
} from "../../protocol/jobs/job_versions.ts";
import { bytesOfStepValues, SIGNAL_ID_BYTES } from "./job_record.ts";
import {
  MAX_JOB_VALUES_BYTES,
  MAX_LARGE_VALUE_BYTES,
  MAX_VALUE_ID_LENGTH,
} from "../../protocol/jobs/large_values.ts";
import { MAX_PROGRESS_BYTES } from "../../protocol/jobs/job_results.ts";
import { sentence, type Text } from "../../base/text/sentence.ts";
import { topicNoun } from "../../protocol/nouns.ts";

/** A page of this size fits into a frame and into a log entry, and so does one larger item. */
const PAGE_BYTES = 256 * 1024;
/** Signals and progress can arrive, and signals can become the values of waits, after a record has reached its limit. */
const MAX_SAVED_RECORD_BYTES = MAX_RECORD_BYTES + 2 * MAX_SIGNALS_BYTES +
  MAX_SIGNAL_IDS * SIGNAL_ID_BYTES + MAX_PROGRESS_BYTES;
/** A signal that ends a wait is accepted beyond the limit. */
const MAX_SAVED_SIGNALS = 2 * MAX_SIGNALS + 1;

/** Divides items into pages. An item that exceeds the size of a page gets a page of its own. */
export function* pagesOfItems<Item>(
  items: readonly Item[],
  bytesOf: (item: Item) => number,
  maxItems: number,
): Generator<Item[], void, void> {
  let [start, bytes] = [0, 0];
  for (const [at, item] of items.entries()) {
    const itemBytes = bytesOf(item);
    if (at > start && (bytes + itemBytes > PAGE_BYTES || at - start >= maxItems)) {
      yield items.slice(start, at);
      [start, bytes] = [at, 0];
    }
    bytes += itemBytes;
  }
  if (start < items.length) yield items.slice(start);
}

export function bytesOfSavedRecord(record: SavedRecord): number {
  return recordFrom(0, record).bytes;
}

/** Returns a record with each of its times converted. */
export function withTimes(record: SavedRecord, convert: (timeMs: number) => number): SavedRecord {
  const steps = record.steps.map((step) => ({
    ...step,
    startedAtMs: convert(step.startedAtMs),
    endedAtMs: step.endedAtMs && convert(step.endedAtMs),
    untilMs: step.untilMs && convert(step.untilMs),
  }));
  const signals = record.signals.map((signal) => ({ ...signal, atMs: convert(signal.atMs) }));
  return { ...record, steps, signals };
}

/** Returns what a page holds that no coordinator could have stored, or null if it is valid. */
export function problemOfPage(page: StepsPage): Text | null {
  const { group, topic, records, messages, children, notices } = page;
  const invalid = records.find((record) => !isValidRecord(record));
  if (invalid) {
    return `the record of job ${topic}/${invalid.partition}/${invalid.offset} is invalid`;
  }
  if (!messages.every((message) => isValidMessage({ ...message, topic }))) {
    return sentence`a message for ${topicNoun(topic)} is invalid`;
  }
  if ([...messages, ...children].some(({ child }) => child && child.link.parent.group !== group)) {
    return "a child belongs to another group's job";
  }
  return notices.every((notice) => isValidNotice(notice, page)) ? null : "a notice is invalid";
}

function isValidRecord(record: SavedRecord): boolean {
  const { steps, signals } = record;
  const restored = recordFrom(0, record);
  const names = [
    ...[...steps, ...signals].map(({ name }) => name),
    ...steps.flatMap((
      { signals, signal },
    ) => [...signals ?? [], ...signal === null ? [] : [signal]]),
  ];
  return steps.length <= MAX_STEPS && signals.length <= MAX_SAVED_SIGNALS &&
    restored.bytes <= MAX_SAVED_RECORD_BYTES &&
    bytesOfStepValues(restored) <= MAX_JOB_VALUES_BYTES && steps.every(hasValidLargeValue) &&
    new Set(steps.map(({ name }) => name)).size === steps.length &&
    names.every((name) => problemOfStepName(name) === null) &&
    signals.every(({ value }) => isValidValue(value)) &&
    steps.every(({ value }) => isValidValue(value, MAX_STEP_VALUE_BYTES)) &&
    steps.every(({ kind, value, error }) =>
      error === null || (kind === "step" && value === null)
    ) &&
    steps.every(hasValidChildren) && (!record.lifetime || isValidLifetime(record.lifetime));
}

function hasValidLargeValue(step: SavedRecord["steps"][number]): boolean {
  const { kind, value, error, endedAtMs, largeValue } = step;
  if (!largeValue) return true;
  const { id, bytes } = largeValue;
  return kind === "step" && value === null && error === null && endedAtMs !== null &&
    id.length <= MAX_VALUE_ID_LENGTH && bytes > 0 && bytes <= MAX_LARGE_VALUE_BYTES;
}

function isValidLifetime({ restarts, state, endMessages }: Lifetime): boolean {
  return (restarts > 0) === (state !== null) && isValidValue(state, MAX_STEP_VALUE_BYTES) &&
    endMessages.every(({ message }) => isValidMessage(message));
}

function isValidMessage(message: Omit<SentMessage, "childGroup">): boolean {
  return bytesOfSent(message) <= MAX_SENT_BYTES &&
    message.headers.every(({ key }) => key !== PARENT_HEADER);
}

function hasValidChildren({ kind, children, token, endedAtMs }: SavedRecord["steps"][number]) {
  if (kind !== "children") return children === null;
  if (children === null || token === null) return false;
  const haveEnded = children.every(({ isSent, ending }) => isSent && ending !== null);
  return haveEnded === (endedAtMs !== null) &&
    children.every(({ partition, offset, isSent, ending }) =>
      ending === null ? !isSent || (partition !== null && offset !== null) : isValidEnding(ending)
    );
}

function isValidNotice(notice: Notice, { group, topic }: StepsPage): boolean {
  const { kind, ending } = notice;
  if (senderOf(notice) !== group || receivingJobOf(notice).topic !== topic) return false;
  if (ending === null) return kind === "cancel" || kind === "abort";
  return kind === "ended" && isValidEnding(ending);
}

function isValidEnding({ value, error }: ChildEnding): boolean {
  return isValidValue(value) && (error?.length ?? 0) <= MAX_RESULT_BYTES;
}

/** Workers receive values inside a larger JSON text, which an invalid one would corrupt. */
function isValidValue(value: string | null, maxBytes = MAX_RESULT_BYTES): boolean {
  return value === null || problemOfJson(value, maxBytes) === null;
}
