// This module polls the counts of all queues (work groups) that the user may see, and keeps the
// samples of the last minutes for charts. It uses the REST API, which applies the user's permissions.

import { useResponse } from "../shared/requests.js";
import { healthOf } from "./queue_health.js";
import { callApi, groupLabel, serverNowMs, store } from "../store.js";

const POLL_INTERVAL_MS = 2_000;
/** The time for which samples are kept. */
export const SAMPLE_WINDOW_MS = 300_000;

/** The samples of each queue, oldest first. */
let samplesByName = new Map();

export const groupPath = (group) => `/groups/${encodeURIComponent(group)}`;

async function read(_previous, signal) {
  const { groups } = await callApi("/groups");
  // A newer request may have been answered already.
  signal.throwIfAborted();
  const atMs = serverNowMs();
  samplesByName = new Map(groups.map(({ group, counts }) => {
    const earlier = samplesByName.get(group) ?? [];
    const sample = { atMs, completed: counts.completed, failed: counts.failed_attempts };
    return [group, [...earlier.filter((one) => one.atMs > atMs - SAMPLE_WINDOW_MS), sample]];
  }));
  return groups.map((queue) => {
    const { group } = queue;
    const samples = samplesByName.get(group);
    const health = healthOf(queue, store.entries.get(`queue/${group}`)?.problems);
    const activity = store.entries.get(`activity/${group}`) ?? {};
    return { ...queue, label: groupLabel(group), activity, atMs, samples, health };
  });
}

/** Polls the queues if `isNeeded`. `queues` is null until there is a response. */
export function useQueues(isNeeded = true) {
  const { answer, failure } = useResponse(isNeeded ? "/groups" : null, POLL_INTERVAL_MS, { read });
  return { queues: answer, failure };
}
