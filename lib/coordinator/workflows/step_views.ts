/** PURE. This module shows the steps of a job to its worker, and as a timeline. */

import type { Dates } from "../../base/time/dates.ts";
import type { WireTimeline } from "../../protocol/jobs/job_steps.ts";
import {
  awaitsCancellation,
  bytesOfStep,
  type JobRecord,
  lifetimeOf,
  startingVersionOf,
} from "./job_record.ts";
import type { ShownLifetime, VersionedJob } from "../../protocol/jobs/job_versions.ts";
import { openWaitsOf } from "../../protocol/jobs/delivered_steps.ts";

/** A page of a timeline ends at this size, so that the response fits into a frame. */
const PAGE_BYTES = 256 * 1024;

/** Returns what a delivery tells a worker of some version. */
export function versionedJobOf(record: JobRecord | undefined, workerVersion: number): VersionedJob {
  const { version, highestVersion, restarts, mismatch } = lifetimeOf(record);
  return {
    version: startingVersionOf(record) ?? workerVersion,
    // That write also ends a hold, which would otherwise be shown until the next step is stored.
    needsVersion: version === null || highestVersion < workerVersion || mismatch !== null,
    restarts,
    idempotencyKey: null,
    openWaits: openWaitsOf(record),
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

/** A restart makes its state the job's message, which only users with `consume` may read. */
export function withoutMessage(page: WireTimeline): WireTimeline {
  return { ...page, lifetime: page.lifetime && { ...page.lifetime, state: null } };
}
