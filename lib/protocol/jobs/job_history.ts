/**
 * PURE. This module defines the messages of a work group's history topic. An entry describes how a
 * job has ended, and a gap names a period in which jobs have ended without entries.
 *
 * An entry has the key and the value of its job, the time of the ending as its timestamp, and two
 * headers in MessagePack. The first is a small summary, which is all that most searches decode. The
 * second holds the details. Further headers follow for failed steps, unconsumed signals and restarts,
 * because a reader skips an entry whose details have a field that it does not know.
 * Readers expect the failures third and the restarts last. Texts are stored as plain UTF-8, so a search
 * may look for their bytes before it decodes anything. Any producer of the topic can write any
 * message, so the decoders return null instead of throwing.
 */

import { utf8Length } from "../../base/encoding/bytes.ts";
import * as t from "../../base/encoding/codec.ts";
import { packTemporary, unpack } from "../../base/encoding/msgpack.ts";
import { contentFields } from "./job_messages.ts";
import { RESULT_OUTCOMES, type ResultOutcome, successorField } from "./job_results.ts";
import { stepError, stepFields, type StoredStepError } from "./job_steps.ts";
import { failedAttempt } from "./jobs.ts";
import { groupJob } from "./parent_link.ts";

export const SUMMARY_HEADER = "trilog-history";
export const DETAILS_HEADER = "trilog-history-details";
const FAILURES_HEADER = "trilog-history-failures";
const SIGNALS_HEADER = "trilog-history-signals";
const RESTARTS_HEADER = "trilog-history-restarts";
export const GAP_HEADER = "trilog-history-gap";

/** The size of the value of a job's message that an entry keeps. */
export const MAX_ENTRY_INPUT_BYTES = 256 * 1024;
/** The size of the key and the headers of a job's message that an entry keeps. */
export const MAX_ENTRY_LABEL_BYTES = 64 * 1024;
/** The size of the result, the errors and the steps that an entry keeps. */
export const MAX_ENTRY_DETAILS_BYTES = 256 * 1024;

const MAX_SUMMARY_BYTES = 4 * 1024;
/** A larger header is forged, and would only cost time and memory to decode. */
const MAX_DETAILS_HEADER_BYTES = MAX_ENTRY_LABEL_BYTES + MAX_ENTRY_DETAILS_BYTES +
  MAX_SUMMARY_BYTES;
/** The latest date that JavaScript can format. */
const MAX_DATE_MS = 8.64e15;

/**
 * What an entry has of its job's message.
 * - `kept` means all of it, and `shortened` that a part exceeded its limit.
 * - `omitted` means only the key, because the history does not keep inputs.
 * - `never_ran` means nothing, because the job was superseded, lost or purged before it ran.
 * - `missing` means nothing, because the message had been deleted or the entry is for a range.
 */
export const INPUT_STATES = ["kept", "shortened", "omitted", "never_ran", "missing"] as const;
export type InputState = typeof INPUT_STATES[number];

/** With `missing`, an entry has the result and at most the last error, but no steps. */
export const DETAILS_STATES = ["kept", "shortened", "missing"] as const;
export type DetailsState = typeof DETAILS_STATES[number];

/**
 * Why jobs have no entries.
 * - `evicted` means that their results were deleted before they could be copied.
 * - `disk_full` means that a disk was full.
 * - `stalled` means that the history's topic took no entries for ten minutes.
 * - `restored` means that the cluster was restored from a backup.
 * - `deleted` means that the history's topic or the jobs' topic was deleted.
 */
export const GAP_REASONS = ["evicted", "disk_full", "stalled", "restored", "deleted"] as const;
export type GapReason = typeof GAP_REASONS[number];

export interface EntrySummary {
  readonly group: string;
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  /** The number of adjacent jobs. It is above 1 only for jobs without an id and without details. */
  readonly count: number;
  /** It tells the job from one that has the same address in a later topic of that name. */
  readonly raftGroupId: string;
  readonly id: string | null;
  readonly state: ResultOutcome;
  readonly attempts: number;
  /** The producer's timestamp. */
  readonly enqueuedAtMs: number | null;
  /** The date of the ending, which is also the timestamp of the entry. */
  readonly endedAtMs: number;
  /** The log time of the ending. Unlike the date, it is the same in all copies of an entry. */
  readonly endedAtLogMs: number;
  /**
   * The sequence number of the job's result. A search compares it with the history's cursor, and
   * recognises copies by it without remembering each entry that it has listed.
   */
  readonly sequence: number;
  /** The duration of the attempt that completed the job. */
  readonly runMs: number | null;
  readonly input: InputState;
  readonly details: DetailsState;
  /** The offset of the job that has superseded a cancelled one. */
  readonly successor: number | null;
}

const date: t.Codec<number> = {
  encode: t.whole.encode,
  decode: (packed, valueName) => Math.min(t.whole.decode(packed, valueName), MAX_DATE_MS),
};

export const entrySummary: t.Codec<EntrySummary> = t.record<EntrySummary>({
  group: t.name,
  topic: t.name,
  partition: t.whole,
  offset: t.whole,
  count: t.whole,
  raftGroupId: t.token,
  id: t.nullable(t.text),
  state: t.word(...RESULT_OUTCOMES),
  attempts: t.whole,
  enqueuedAtMs: t.nullable(date),
  endedAtMs: date,
  endedAtLogMs: t.whole,
  sequence: t.whole,
  runMs: t.nullable(t.whole),
  input: t.word(...INPUT_STATES),
  details: t.word(...DETAILS_STATES),
  successor: successorField,
});

const entryStep = t.record(stepFields);
export type EntryStep = t.Decoded<typeof entryStep> & { readonly error?: StoredStepError | null };
const failedSteps = t.list(t.record({ step: t.text, error: stepError }));
const signalNames = t.list(t.text);

/** All times of the details are dates. */
export const entryDetails = t.record({
  /** The headers of the job's message. */
  headers: contentFields.headers,
  /** The JSON text of the job's result. */
  result: t.nullable(t.text),
  /** The failed attempts, oldest first. */
  errors: t.list(failedAttempt),
  steps: t.list(entryStep),
  parent: t.nullable(groupJob),
});
export interface EntryDetails extends t.Decoded<typeof entryDetails> {
  readonly steps: readonly EntryStep[];
}

export interface HistoryGap {
  readonly group: string;
  /** The jobs that lack entries have ended between these two dates, inclusive. 0 means unknown. */
  readonly fromMs: number;
  readonly toMs: number;
  readonly reason: GapReason;
}

export const historyGap: t.Codec<HistoryGap> = t.record<HistoryGap>({
  group: t.name,
  fromMs: date,
  toMs: date,
  reason: t.word(...GAP_REASONS),
});

interface Header {
  readonly key: string;
  readonly value: Uint8Array | null;
}

/** A message of a history topic. A `BatchRecord` is one. */
export interface HistoryMessage {
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly timestampMs: number;
  readonly headers: readonly Header[];
}

export interface HistoryEntry {
  readonly summary: EntrySummary;
  /** The key and the value of the job's message, as far as `summary.input` says. */
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly details: EntryDetails;
  /** The name of each signal that no wait has consumed, oldest first. It is absent without any. */
  readonly droppedSignals?: readonly string[];
  /** It is absent unless the job has restarted. The steps are then those after its last restart. */
  readonly restarts?: number;
}

/** Encodes an entry, and shortens and flags the parts that exceed their limits. */
export function encodeEntry(entry: HistoryEntry): HistoryMessage {
  const { summary, key, value, details } = withFittingDetails(withFittingInput(entry));
  const headers = [
    { key: SUMMARY_HEADER, value: packTemporary(entrySummary.encode(summary)) },
    { key: DETAILS_HEADER, value: packTemporary(entryDetails.encode(details)) },
  ];
  const failed = details.steps.flatMap(({ name, error }) => error ? [{ step: name, error }] : []);
  if (failed.length > 0) {
    headers.push({ key: FAILURES_HEADER, value: packTemporary(failedSteps.encode(failed)) });
  }
  if (entry.droppedSignals?.length) {
    const value = packTemporary(signalNames.encode(entry.droppedSignals));
    headers.push({ key: SIGNALS_HEADER, value });
  }
  if (entry.restarts) headers.push({ key: RESTARTS_HEADER, value: packTemporary(entry.restarts) });
  return { key, value, timestampMs: summary.endedAtMs, headers };
}

export function encodeGap(gap: HistoryGap): HistoryMessage {
  const headers = [{ key: GAP_HEADER, value: packTemporary(historyGap.encode(gap)) }];
  return { key: null, value: null, timestampMs: gap.toMs, headers };
}

type Headers = Pick<HistoryMessage, "headers">;

/** Returns the summary of an entry, or null if the message is not an entry. */
export function summaryOf({ headers }: Headers): EntrySummary | null {
  const summary = decoded(entrySummary, headers[0], SUMMARY_HEADER, MAX_SUMMARY_BYTES);
  const isValid = summary !== null && summary.count > 0 &&
    Number.isSafeInteger(summary.offset + summary.count);
  return isValid ? summary : null;
}

/** Returns the details of an entry, or null if the message is not an entry. */
export function detailsOf({ headers }: Headers): EntryDetails | null {
  const details = decoded(entryDetails, headers[1], DETAILS_HEADER, MAX_DETAILS_HEADER_BYTES);
  const failed = decoded(failedSteps, headers[2], FAILURES_HEADER, MAX_DETAILS_HEADER_BYTES);
  if (details === null || failed === null) return details;
  const errors = new Map(failed.map(({ step, error }) => [step, error]));
  const steps = details.steps.map((step) => ({ ...step, error: errors.get(step.name) ?? null }));
  return { ...details, steps };
}

/** Returns a whole entry, or null if the message is not one. */
export function entryOf(message: Omit<HistoryMessage, "timestampMs">): HistoryEntry | null {
  const summary = summaryOf(message);
  const details = summary && detailsOf(message);
  if (summary === null || details === null) return null;
  const { key, value, headers } = message;
  const restarts = decoded(t.whole, headers.at(-1), RESTARTS_HEADER, MAX_SUMMARY_BYTES);
  const ofSignals = headers.find((header) => header.key === SIGNALS_HEADER);
  const droppedSignals = decoded(signalNames, ofSignals, SIGNALS_HEADER, MAX_ENTRY_LABEL_BYTES);
  const optional = { ...droppedSignals && { droppedSignals }, ...restarts && { restarts } };
  return { summary, key, value, details, ...optional };
}

/** Returns a gap, or null if the message is not one. */
export function gapOf({ headers }: Headers): HistoryGap | null {
  return decoded(historyGap, headers[0], GAP_HEADER, MAX_SUMMARY_BYTES);
}

/** Returns a text that only copies of one entry share. Entries are appended at least once. */
export function identityOfEntry(
  { group, raftGroupId, offset, endedAtLogMs }: Pick<
    EntrySummary,
    "group" | "raftGroupId" | "offset" | "endedAtLogMs"
  >,
): string {
  return `${group} ${raftGroupId} ${offset} ${endedAtLogMs}`;
}

function decoded<T>(
  codec: t.Codec<T>,
  header: Header | undefined,
  name: string,
  maxBytes: number,
): T | null {
  if (header?.key !== name || header.value === null || header.value.length > maxBytes) return null;
  try {
    return codec.decode(unpack(header.value), name);
  } catch {
    return null;
  }
}

/** Upper bounds for the encoded size of each kind of item, apart from its texts. */
const HEADER_BYTES = 12;
const ERROR_BYTES = 40;
const STEP_BYTES = 80;
const CHILD_BYTES = 60;
const NAME_BYTES = 5;

function withFittingInput(entry: HistoryEntry): HistoryEntry {
  const { summary, key, value, details } = entry;
  let roomBytes = MAX_ENTRY_LABEL_BYTES - (key?.length ?? 0);
  const headers = details.headers.filter((header) => {
    const bytes = HEADER_BYTES + utf8Length(header.key) + (header.value?.length ?? 0);
    if (bytes > roomBytes) return false;
    roomBytes -= bytes;
    return true;
  });
  const fits = roomBytes >= 0 && headers.length === details.headers.length &&
    (value?.length ?? 0) <= MAX_ENTRY_INPUT_BYTES;
  if (fits) return entry;
  return {
    summary: summary.input === "kept" ? { ...summary, input: "shortened" } : summary,
    key: key && key.subarray(0, MAX_ENTRY_LABEL_BYTES),
    value: value && value.subarray(0, MAX_ENTRY_INPUT_BYTES),
    details: { ...details, headers },
  };
}

/**
 * The result comes first, then the errors from the newest on, then the names and times of the steps,
 * and last their values. A large value therefore never hides that a later step has run.
 */
function withFittingDetails(entry: HistoryEntry): HistoryEntry {
  const { summary, details } = entry;
  if (details.errors.length === 0 && details.steps.length === 0) return entry;
  let roomBytes = MAX_ENTRY_DETAILS_BYTES - textBytes(details.result);
  let isShortened = false;
  const take = (bytes: number) => {
    const fits = bytes <= roomBytes;
    if (fits) roomBytes -= bytes;
    else isShortened = true;
    return fits;
  };
  const errors = details.errors.toReversed().filter(({ worker, message, stack }) =>
    take(ERROR_BYTES + textBytes(worker) + textBytes(message) + textBytes(stack))
  ).reverse();
  const steps = details.steps.filter((step) => take(outlineBytes(step)))
    .map((step) => take(contentBytes(step)) ? step : { ...step, value: null, children: null });
  if (!isShortened) return entry;
  return {
    ...entry,
    summary: summary.details === "kept" ? { ...summary, details: "shortened" } : summary,
    details: { ...details, errors, steps },
  };
}

function textBytes(text: string | null | undefined): number {
  return text ? utf8Length(text) : 0;
}

/** A failure belongs to the outline, or a shortened entry would show its step as done. */
function outlineBytes({ name, signal, signals, error }: EntryStep): number {
  const namesBytes = signals?.reduce((sum, one) => sum + NAME_BYTES + textBytes(one), 0) ?? 0;
  const errorBytes = error ? ERROR_BYTES + textBytes(name + error.name + error.message) : 0;
  return STEP_BYTES + textBytes(name) + textBytes(signal) + namesBytes + errorBytes;
}

function contentBytes({ value, children }: EntryStep): number {
  return (children ?? []).reduce(
    (sum, { group, topic, ending }) =>
      sum + CHILD_BYTES + group.length + topic.length + textBytes(ending?.value) +
      textBytes(ending?.error),
    textBytes(value),
  );
}
