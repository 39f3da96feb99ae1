/** PURE. This module shows the steps of a job to its worker, and as a timeline. */

import type { Dates } from "../../../../base/time/dates.ts";
import {
  type ChildEntry,
  isWaitKind,
  stepErrorJson,
  type WireTimeline,
} from "../../../protocol/jobs/job_steps.ts";
import {
  awaitsCancellation,
  bytesOfStep,
  isOpen,
  type JobRecord,
  lifetimeOf,
  startingVersionOf,
  type StoredStep,
} from "./job_record.ts";
import type { ShownLifetime, VersionedJob } from "../../../protocol/jobs/job_versions.ts";

/** A page of a timeline ends at this size, so that the response fits into a frame. */
const PAGE_BYTES = 256 * 1024;

/** Returns the JSON of `fields` with one more field, whose value is JSON text already. */
function jsonWith(fields: object, name: string, json: string | null): string {
  const text = JSON.stringify(fields);
  return json === null ? text : `${text.slice(0, -1)},"${name}":${json}}`;
}

function childJson({ topic, partition, offset, ending }: ChildEntry): string {
  const { state, value, error, isOmitted } = ending!;
  const address = offset === null ? null : `${topic}/${partition}/${offset}`;
  return jsonWith({ address, state, error, omitted: isOmitted }, "result", value);
}

/** Returns the JSON text of what a step that has ended returns to the handler, or null for nothing. */
export function answerOf({ kind, value, signal, children }: StoredStep): string | null {
  if (children !== null) return `[${children.map(childJson).join(",")}]`;
  if (kind !== "signal") return value;
  return signal === null ? "null" : jsonWith({ name: signal }, "value", value);
}

/** Returns the JSON text of the list of steps that a delivery carries. */
export function deliveredSteps(record: JobRecord | undefined): string {
  const ended = record?.steps.filter((step) => !isOpen(step)) ?? [];
  const texts = ended.map((step) => {
    const { name, kind, error } = step;
    if (error === null) return jsonWith({ name, kind }, "value", answerOf(step));
    return JSON.stringify({ name, kind, error: stepErrorJson(error) });
  });
  return `[${texts.join(",")}]`;
}

/** Returns what a delivery tells a worker of some version. */
export function versionedJobOf(record: JobRecord | undefined, workerVersion: number): VersionedJob {
  const { version, highestVersion, restarts, mismatch } = lifetimeOf(record);
  const open = record?.steps.filter(isOpen) ?? [];
  return {
    version: startingVersionOf(record) ?? workerVersion,
    // That write also ends a hold, which would otherwise be shown until the next step is stored.
    needsVersion: version === null || highestVersion < workerVersion || mismatch !== null,
    restarts,
    idempotencyKey: null,
    openWaits: open.flatMap(({ name, kind }) => isWaitKind(kind) ? [{ name, kind }] : []),
  };
}

function shownLifetimeOf(record: JobRecord): ShownLifetime {
  const lifetime = lifetimeOf(record);
  return {
    ...lifetime,
    version: startingVersionOf(record),
    isCancelling: awaitsCancellation(record),
    endMessages: lifetime.endMessages.map(({ message: { topic }, ifDead }) => ({ topic, ifDead })),
  };
}

export function timelinePage(
  record: JobRecord | undefined,
  from: number,
  { time, nowMs }: { readonly time: Dates; readonly nowMs: number },
): WireTimeline {
  const dateOf = (timeMs: number | null) => timeMs && time.toDate(timeMs, nowMs);
  const steps = [];
  let bytes = 0;
  for (const step of record?.steps.slice(from) ?? []) {
    if (bytes >= PAGE_BYTES) break;
    bytes += bytesOfStep(step);
    const [endedAtMs, untilMs] = [dateOf(step.endedAtMs), dateOf(step.untilMs)];
    steps.push({ ...step, startedAtMs: dateOf(step.startedAtMs)!, endedAtMs, untilMs });
  }
  const end = from + steps.length;
  return {
    parent: record?.link?.parent ?? null,
    signals: record?.signals.map((signal) => ({ ...signal, atMs: dateOf(signal.atMs)! })) ?? [],
    steps,
    next: end < (record?.steps.length ?? 0) ? end : null,
    lifetime: from === 0 && record?.lifetime ? shownLifetimeOf(record) : null,
  };
}
