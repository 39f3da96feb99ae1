// This module polls the counts of all queues (work groups) that the user may see, and keeps the
// samples of the last minutes for charts. It uses the REST API, which applies the user's permissions.

import { useEffect } from "../preact.js";
import { healthOf } from "./queue_health.js";
import { callApi, scheduleRedraw, store } from "../store.js";

const POLL_INTERVAL_MS = 2_000;
/** The time for which samples are kept. */
export const SAMPLE_WINDOW_MS = 300_000;

/** The last response. `queues` is null until there is one, and is kept when a later poll fails. */
const state = { queues: null, failure: null };
/** The samples of each queue, oldest first. */
let samplesByName = new Map();
let requestCount = 0;
let newestAnswered = 0;

export const groupPath = (group) => `/groups/${encodeURIComponent(group)}`;

/** Polls at once. The views call this after they have changed something. */
export async function refreshQueues() {
  const request = requestCount += 1;
  const result = await callApi("/groups").catch((error) => ({ error }));
  if (request < newestAnswered) return;
  newestAnswered = request;
  state.failure = result.error?.message ?? null;
  if (result.error === undefined) record(result.groups, Date.now() + store.offsetMs);
  scheduleRedraw();
}

function record(groups, atMs) {
  samplesByName = new Map(groups.map(({ group, counts }) => {
    const earlier = samplesByName.get(group) ?? [];
    const sample = { atMs, completed: counts.completed, failed: counts.failed_attempts };
    return [group, [...earlier.filter((one) => one.atMs > atMs - SAMPLE_WINDOW_MS), sample]];
  }));
  state.queues = groups.map((queue) => {
    const samples = samplesByName.get(queue.group);
    const { problems } = store.entries.get(`queue/${queue.group}`) ?? {};
    const activity = store.entries.get(`activity/${queue.group}`) ?? {};
    return { ...queue, activity, atMs, samples, health: healthOf(queue, problems) };
  });
}

/** Returns the queues, and polls them while the calling component is shown and `isNeeded`. */
export function useQueues(isNeeded = true) {
  useEffect(() => {
    if (!isNeeded) return;
    let timer = 0;
    let isCancelled = false;
    const poll = async () => {
      // Each poll queries all coordinators, which is not worth it for a tab in the background.
      if (!document.hidden || state.queues === null) await refreshQueues();
      if (!isCancelled) timer = setTimeout(poll, POLL_INTERVAL_MS);
    };
    void poll();
    return () => {
      isCancelled = true;
      clearTimeout(timer);
    };
  }, [isNeeded]);
  return isNeeded ? state : { queues: null, failure: null };
}
