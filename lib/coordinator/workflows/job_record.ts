/**
 * PURE. This module defines the record of a job, which holds its steps, its signals and the link to
 * its parent. Records never change, so a snapshot can refer to them while it is written.
 */

import { utf8Length } from "../../base/encoding/bytes.ts";
import * as t from "../../base/encoding/codec.ts";
import {
  type ChildEnding,
  type ChildEntry,
  DEFAULTS_CURSOR,
  recordedSignal,
  refuseLateField,
  stepErrorField,
  stepFields,
  type StoredSignal,
} from "../../protocol/jobs/job_steps.ts";
import { type ParentLink, parentLink } from "../../protocol/jobs/parent_link.ts";
import { CANCELLATION_WAITS_LEVEL } from "../../base/levels.ts";
import { WORKFLOWS_LEVEL } from "../../base/stored_levels.ts";
import { type EndMessage, type Lifetime, lifetimeField } from "../../protocol/jobs/job_versions.ts";
import { bytesOfSent } from "../../protocol/jobs/job_messages.ts";
import { isLibraryEntry } from "../../protocol/jobs/library_entries.ts";
import { STEP_BYTES } from "../../protocol/jobs/record_limit.ts";
import { type LargeValue, valueReferenceField } from "../../protocol/jobs/large_values.ts";

/** All times of a stored step are log times. */
export const storedStep = t.record({
  ...stepFields,
  /**
   * Identifies what the step sends. For children, it is the token in their links. For a cursor, it is
   * the number of its saves that have had messages, from level 6 on. Otherwise it is null.
   */
  token: t.nullable(t.token),
  /** The last delivery that the wait has ended, or 0. */
  suspendedDelivery: t.whole,
  /** The request that has stored the value of a cursor, or null. */
  lastSave: t.nullable(t.record({ delivery: t.whole, sequence: t.whole })),
  error: stepErrorField,
  refuseLate: refuseLateField,
  /** The reference to the value of a step if that is on the disk. `value` is then null. */
  largeValue: valueReferenceField,
});
export type StoredStep = t.Decoded<typeof storedStep>;

export const jobRecord = t.record({
  sharePartition: t.whole,
  offset: t.whole,
  steps: t.list(storedStep),
  signals: t.list(recordedSignal),
  /** The ids of the latest requests that have stored signals, oldest first. */
  signalRequests: t.list(t.token),
  link: t.nullable(parentLink),
  /** The token of a parent that has cancelled the job while it was unscanned or had to run on. */
  cancelledBy: t.nullable(t.token),
  /** The size that the record counts towards its limits. */
  bytes: t.whole,
  /** The number of steps that the job had when a run of it was last interrupted, or null. */
  interruptedAfter: t.since(WORKFLOWS_LEVEL, t.nullable(t.whole), null),
  /** Whether a repairable child has reported a permanent failure to its parent. */
  hasReportedDeath: t.since(WORKFLOWS_LEVEL, t.flag, false),
  lifetime: lifetimeField,
});
export type JobRecord = t.Decoded<typeof jobRecord>;

/** Each part of a record counts as this many bytes, in addition to its texts. */
const RECORD_BYTES = 200;
const CHILD_BYTES = 100;
const NAME_BYTES = 24;
const LIFETIME_BYTES = 100;
const BOUND_BYTES = 8;
export const SIGNAL_ID_BYTES = 40;

const NEW_LIFETIME: Lifetime = {
  version: null,
  highestVersion: 0,
  restarts: 0,
  state: null,
  isCleanedUp: false,
  isCancelling: false,
  mismatch: null,
  endMessages: [],
  signalIds: [],
  restartedDelivery: 0,
  hasCancelledChildren: false,
  succession: null,
  progress: null,
};

export function emptyRecord(sharePartition: number, offset: number): JobRecord {
  return {
    sharePartition,
    offset,
    steps: [],
    signals: [],
    signalRequests: [],
    link: null,
    cancelledBy: null,
    bytes: RECORD_BYTES,
    interruptedAfter: null,
    hasReportedDeath: false,
    lifetime: null,
  };
}

function textBytes(text: string | null): number {
  return text === null ? 0 : utf8Length(text);
}

function bytesOfNames(names: readonly string[] | null): number {
  return names?.reduce((sum, name) => sum + NAME_BYTES + utf8Length(name), 0) ?? 0;
}

export function bytesOfEnding(ending: ChildEnding | null): number {
  if (ending === null) return 0;
  // Workers receive the error inside a JSON text, in which escapes can make it longer.
  return textBytes(ending.value) + (ending.error ? textBytes(JSON.stringify(ending.error)) : 0);
}

export function bytesOfChild({ group, topic }: Pick<ChildEntry, "group" | "topic">): number {
  return CHILD_BYTES + group.length + topic.length;
}

export function bytesOfStep(
  step:
    & Pick<StoredStep, "name" | "value" | "signals">
    & Partial<Pick<StoredStep, "error" | "children" | "largeValue">>,
): number {
  let bytes = STEP_BYTES + utf8Length(step.name) + textBytes(step.value) +
    bytesOfNames(step.signals);
  const { largeValue } = step;
  if (largeValue) bytes += largeValue.id.length + BOUND_BYTES * largeValue.bounds.length;
  if (step.error) bytes += textBytes(JSON.stringify(step.error));
  for (const child of step.children ?? []) {
    bytes += bytesOfChild(child) + bytesOfEnding(child.ending);
  }
  return bytes;
}

export function bytesOfSignal({ name, value }: Pick<StoredSignal, "name" | "value">): number {
  return STEP_BYTES + utf8Length(name) + textBytes(value);
}

export function bytesOfLink({ parent, token }: ParentLink): number {
  return STEP_BYTES + parent.group.length + parent.topic.length + token.length;
}

export function bytesOfEndMessages(messages: readonly EndMessage[] | null): number {
  return messages?.reduce((sum, { message }) => sum + bytesOfSent(message), 0) ?? 0;
}

function bytesOfLifetime(lifetime: Lifetime | null): number {
  if (!lifetime) return 0;
  const { state, mismatch, endMessages, signalIds, progress } = lifetime;
  return LIFETIME_BYTES + textBytes(state) + textBytes(progress) +
    textBytes(mismatch?.reason ?? null) +
    bytesOfEndMessages(endMessages) + signalIds.length * SIGNAL_ID_BYTES;
}

export function lifetimeOf(record: JobRecord | undefined): Lifetime {
  return record?.lifetime ?? NEW_LIFETIME;
}

export function withLifetime(record: JobRecord, fields: Partial<Lifetime>): JobRecord {
  const lifetime = { ...lifetimeOf(record), ...fields };
  const addedBytes = bytesOfLifetime(lifetime) - bytesOfLifetime(record.lifetime);
  return { ...record, lifetime, bytes: record.bytes + addedBytes };
}

/**
 * Returns whether a job has stored a step or begun a wait, even if a restart has removed them. The
 * defaults of its input do not count, because a library stores them before the handler runs.
 */
export function hasBegun(record: JobRecord | undefined): boolean {
  if (record === undefined) return false;
  return lifetimeOf(record).restarts > 0 ||
    record.steps.some(({ kind, name }) => kind !== "cursor" || name !== DEFAULTS_CURSOR);
}

/** Returns null for a job that has not begun, which takes the version of its next worker. */
export function startingVersionOf(record: JobRecord | undefined): number | null {
  return lifetimeOf(record).version ?? (record?.steps.length ? 0 : null);
}

/** Returns whether a worker with a version has run the job. */
export function isVersioned(record: JobRecord | undefined): boolean {
  return lifetimeOf(record).highestVersion > 0;
}

/** Returns whether an operator or the job's parent has asked for a cancellation that is pending. */
export function awaitsCancellation(record: JobRecord): boolean {
  return record.cancelledBy !== null || lifetimeOf(record).isCancelling;
}

/** Returns whether a cancellation of the job waits for the end of its delivery. */
export function outlastsCancellation(record: JobRecord | undefined, level: number): boolean {
  return level >= CANCELLATION_WAITS_LEVEL || isVersioned(record);
}

/** Returns whether a cancellation of the job waits for children. */
export function hasAwaitedChildren(record: JobRecord | undefined, level: number): boolean {
  return level >= CANCELLATION_WAITS_LEVEL && record !== undefined &&
    openChildSteps(record).length > 0;
}

/** Returns whether the success of a delivery that has ended may still finish the job. */
export function acceptsLateSuccess(record: JobRecord | undefined): boolean {
  return record === undefined || !(hasBegun(record) || awaitsCancellation(record));
}

/** Returns the size of everything in a record but its steps and its lifetime. */
function bytesWithoutSteps({ signals, signalRequests, link }: JobRecord): number {
  return signals.reduce((sum, signal) => sum + bytesOfSignal(signal), RECORD_BYTES) +
    bytesOfNames(signalRequests) + (link === null ? 0 : bytesOfLink(link));
}

/** Returns a record with its size computed afresh, for one that comes from outside the log. */
export function measured(record: JobRecord): JobRecord {
  const stepBytes = record.steps.reduce((sum, step) => sum + bytesOfStep(step), 0);
  const bytes = stepBytes + bytesWithoutSteps(record) + bytesOfLifetime(record.lifetime);
  return { ...record, bytes };
}

export function withFields(
  record: JobRecord,
  fields: Partial<Pick<JobRecord, "signals" | "signalRequests" | "link" | "cancelledBy">>,
): JobRecord {
  const changed = { ...record, ...fields };
  const addedBytes = bytesWithoutSteps(changed) - bytesWithoutSteps(record);
  return { ...changed, bytes: record.bytes + addedBytes };
}

export function stepNamed(record: JobRecord | undefined, name: string): StoredStep | undefined {
  return record?.steps.findLast((step) => step.name === name);
}

/** Adds a step, or replaces the one with its name. `addedBytes` spares measuring a large step. */
export function withStep(record: JobRecord, step: StoredStep, addedBytes?: number): JobRecord {
  const at = record.steps.findLastIndex(({ name }) => name === step.name);
  addedBytes ??= bytesOfStep(step) - (at < 0 ? 0 : bytesOfStep(record.steps[at]));
  const steps = at < 0 ? record.steps.concat(step) : record.steps.with(at, step);
  return { ...record, steps, bytes: record.bytes + addedBytes };
}

export function withoutStep(record: JobRecord, step: StoredStep): JobRecord {
  const steps = record.steps.filter((other) => other !== step);
  return { ...record, steps, bytes: record.bytes - bytesOfStep(step) };
}

export function isOpen({ endedAtMs }: StoredStep): boolean {
  return endedAtMs === null;
}

/** Returns whether a step is a wait with `refuseLate` that has timed out. */
export function isRefusing(step: Pick<StoredStep, "refuseLate" | "endedAtMs" | "signal">): boolean {
  return step.refuseLate && step.endedAtMs !== null && step.signal === null;
}

/** The last wait that accepts a signal decides, so a later wait or a restart accepts it again. */
export function refusesSignal(record: JobRecord | undefined, name: string): boolean {
  const wait = record?.steps.findLast(({ signals }) => signals?.includes(name));
  return wait !== undefined && isRefusing(wait);
}

export function hasStoredFailure(record: Pick<JobRecord, "steps"> | undefined): boolean {
  return record?.steps.some(({ error }) => error !== null) ?? false;
}

export function hasLibraryEntries(record: Pick<JobRecord, "steps"> | undefined): boolean {
  return record?.steps.some(isLibraryEntry) ?? false;
}

export function hasLargeValues(record: Pick<JobRecord, "steps"> | null | undefined): boolean {
  return record?.steps.some(({ largeValue }) => largeValue) ?? false;
}

/** Returns whether a step has been restored with a large value, but not yet with its chunks. */
export function awaitsChunks(step: StoredStep | undefined, { id, bytes }: LargeValue): boolean {
  const reference = step?.largeValue;
  return reference?.id === id && reference.bytes === bytes && reference.bounds.length === 0;
}

/** Returns the size of the values that a job has on the disk. */
export function bytesOfLargeValues(record: Pick<JobRecord, "steps"> | undefined): number {
  return record?.steps.reduce((sum, { largeValue }) => sum + (largeValue?.bytes ?? 0), 0) ?? 0;
}

/** Returns the size of the values of a job's steps, wherever they are stored. */
export function bytesOfStepValues(record: Pick<JobRecord, "steps"> | undefined): number {
  const steps = record?.steps.filter(({ kind }) => kind === "step") ?? [];
  return steps.reduce((sum, { value }) => sum + textBytes(value), bytesOfLargeValues(record));
}

/** Returns the steps whose children have not all ended. */
export function openChildSteps(record: JobRecord): StoredStep[] {
  return record.steps.filter((step) => step.children !== null && isOpen(step));
}
