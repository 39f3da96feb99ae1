// This module loads the cluster's history, which is the samples of its state that the managers
// recorded in the last day, and expands the samples into complete states. The server's response
// holds the history records (`moments`) and the audited operations (`acts`). A record's `behind`
// holds the lag of consumer groups in milliseconds, by `GROUP TOPIC`.

import { useMemo } from "../preact.js";
import { useResponse } from "../shared/requests.js";
import { callApi, lastNewsMs, serverNowMs, store } from "../store.js";

const POLL_INTERVAL_MS = 5_000;
/** A record is stored about every minute, so nothing is known about a longer gap than this. */
const MAX_GAP_MS = 100_000;
/** A record's measurements describe at most this time before it. */
export const MEASURED_MS = 70_000;
const NO_HISTORY = { moments: [], acts: [] };

/**
 * Returns a state that has no record. Its `gap` is `outage` if the managers had no leader,
 * `before_outage` if they lost it at an unknown time in this state, and otherwise `unknown`.
 */
const gapAfter = (record, gap, fromMs = null) => ({
  gap,
  timeMs: Math.max(record.timeMs + 1, fromMs ?? 0),
});

/** Expands the records, each of which holds only the changes since the previous one. */
export function expandRecords(moments) {
  const states = [];
  let before = null;
  for (const { rate = null, behind = null, outageMs, said, servers, topics, timeMs } of moments) {
    const fromMs = timeMs - (outageMs ?? 0);
    const last = states.at(-1);
    if (last && !last.gap && fromMs - last.timeMs > MAX_GAP_MS) {
      states.push(gapAfter(last, "unknown"));
    }
    if (outageMs > 0) {
      // The state after an outage is unknown until the new leader has stored a sample.
      states.push({ gap: "outage", timeMs: Math.max(fromMs, (last?.timeMs ?? 0) + 1) });
      states.push({ gap: "unknown", timeMs });
      continue;
    }
    // A sample that has itself ended an outage leaves no unknown time.
    if (last?.gap && last.timeMs === timeMs) states.pop();
    // The managers drop the oldest records, so the first ones may lack their earlier parts.
    if (before === null && !(said && servers && topics)) continue;
    const parts = { ...said && { said }, ...servers && { servers }, ...topics && { topics } };
    states.push(before = { ...before, ...parts, timeMs, figures: { rate, behind } });
  }
  return states;
}

/**
 * Returns the states after the last record. `outage` is the last one that the page's server has
 * observed, `knownUntilMs` is the time until which the page has all records, and `majorityMs` is the
 * last time at which the records show a majority.
 */
export function statesAfter(last, outage, knownUntilMs, nowMs, majorityMs) {
  if (last === undefined) return [];
  if (outage && (outage.untilMs === null || outage.noticedMs > last.timeMs)) {
    const { fromMs, noticedMs, untilMs } = outage;
    return [
      ...fromMs === null ? [gapAfter(last, "before_outage", majorityMs)] : [],
      gapAfter(last, "outage", fromMs ?? noticedMs),
      ...untilMs === null ? [] : [gapAfter(last, "unknown", untilMs)],
    ];
  }
  if (knownUntilMs - last.timeMs > MAX_GAP_MS) return [gapAfter(last, "unknown")];
  return knownUntilMs < nowMs ? [gapAfter(last, "unknown", knownUntilMs)] : [];
}

async function fetchNewRecords(previous = NO_HISTORY) {
  const afterMs = previous.moments.at(-1)?.timeMs ?? 0;
  const { moments, majorityMs, acts } = await callApi(`/dashboard/history?after=${afterMs}`);
  return {
    moments: moments.length === 0 ? previous.moments : [...previous.moments, ...moments],
    majorityMs,
    acts,
  };
}

/** Returns the records, oldest first, and the audited operations, which are null if they are hidden. */
export function useHistory() {
  const { answer, ...read } = useResponse("/dashboard/history", POLL_INTERVAL_MS, {
    read: fetchNewRecords,
  });
  return { ...answer ?? NO_HISTORY, isRead: answer !== null, ...read };
}

/** Returns the states of a history until now, oldest first. Each lasts until the next. */
export function useStates({ moments, majorityMs, atMs, failure }) {
  const recorded = useMemo(() => expandRecords(moments), [moments]);
  const nowMs = serverNowMs();
  const isCurrent = failure === null && store.link === "live";
  const { outage } = store.entries.get("cluster");
  const knownUntilMs = isCurrent ? nowMs : atMs;
  const recent = statesAfter(recorded.at(-1), outage, knownUntilMs, nowMs, majorityMs);
  const lostMs = lastNewsMs();
  // An outage may have ended since the server last answered.
  const isCutOff = store.link === "lost" && recent.at(-1)?.gap === "outage";
  return [...recorded, ...recent, ...isCutOff ? [gapAfter(recent.at(-1), "unknown", lostMs)] : []];
}

/** Returns the state at a time, or undefined if none is known. */
export function stateAt(states, timeMs) {
  return states.findLast((state) => state.timeMs <= timeMs);
}

/** Returns the message rate and the lagging groups at a time, longest lag first. */
export function metricsAt(states, timeMs) {
  const isNear = (state) => state.figures?.behind && Math.abs(state.timeMs - timeMs) <= MEASURED_MS;
  const next = states.find((state) => state.timeMs >= timeMs && isNear(state));
  const { rate = null, behind = null } = (next ?? states.findLast(isNear))?.figures ?? {};
  const groups = Object.entries(behind ?? {}).map(([names, forMs]) => {
    const [group, topic] = names.split(" ");
    return { group, topic, forMs };
  });
  return { rate, groups };
}
