// PURE. This module says why a job is not running.

import { counted } from "../shared/formatters.js";
import { formatSeconds, printable } from "./job_text.js";

/** The states for which `waitReason` has a phrase. */
export const WAITING_STATES = ["ready", "blocked", "delayed"];

const formatRate = ({ limit, periodMs }) => `${limit} per ${formatSeconds(periodMs / 1_000)}`;

/**
 * Returns a phrase for a ready, delayed or blocked job, and otherwise null. `limits` are those of
 * the queue, or null while they are unknown.
 */
export function waitReason(job, queue, limits) {
  if (limits === null || !WAITING_STATES.includes(job.state)) return null;
  if (job.obstacle?.awaits) return `waits for the job ${job.obstacle.awaits} with its id to end`;
  if (job.obstacle) {
    return `waits for ${job.obstacle.kind === "postponed" ? "a higher version" : "corrected code"}`;
  }
  if (job.state === "ready") return `waits for ${obstacleOf(job, queue, limits)}`;
  if (job.state === "blocked") return "waits for an earlier job with its key";
  if (job.attempts > 0) return "waits for its next attempt";
  const isQuiet = limits.isDebounced && mayHaveKey(job) && !job.headers?.["trilog-not-before"];
  return isQuiet ? "waits for its key's quiet time" : "waits for its delay";
}

const mayHaveKey = (job) => job.key !== null || job.message_hidden;

function obstacleOf(job, { paused, workers, counts, activity }, { concurrency, rate, perKey }) {
  if (paused) return "the queue to be resumed";
  if (workers === 0 && counts.running === 0) return "a worker to connect";
  if (activity.isHeldBack) return "room for the steps and messages of the queue";
  const keyLimits = [
    perKey?.concurrency && `${perKey.concurrency} at a time`,
    perKey?.rate && formatRate(perKey.rate),
  ].filter(Boolean).join(" and ");
  const ofKey = keyLimits !== "" && mayHaveKey(job) && `its key's limit of ${keyLimits}`;
  if (ofKey && activity.isThrottled) return ofKey;
  if (counts.running >= (concurrency ?? Infinity)) {
    return `the queue's limit of ${concurrency} at a time`;
  }
  // The page cannot tell which of these holds up a single job.
  const ofQueue = rate !== null && `the queue's limit of ${formatRate(rate)}`;
  return [ofKey, ofQueue, "a free worker"].filter(Boolean).join(" or ");
}

export const openWaitOf = ({ steps }) =>
  steps.findLast(({ ended_at: endedAt }) => endedAt === null);

/** Returns the number of children that a job still waits for. */
export const openChildrenOf = (timeline) =>
  openWaitOf(timeline)?.children.filter((child) => child.state === null || child.awaits_retry)
    .length ?? 0;

/** Returns a phrase for the open wait in the timeline of a suspended job, or null. */
export function suspensionReason(timeline) {
  const wait = openWaitOf(timeline);
  if (wait?.kind === "sleep") return `sleeps in ${printable(wait.name)}`;
  if (wait?.kind === "signal") {
    return `waits for the signal ${printable(wait.signals.join(" or "))}`;
  }
  if (wait?.kind !== "children") return null;
  return `waits for ${counted(openChildrenOf(timeline), "child", "children")}`;
}
