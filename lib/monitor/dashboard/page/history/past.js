// This module loads the cluster's history, which is the samples of its state that the managers
// recorded in the last day, and expands the samples into complete states. The server's response
// holds the history records (`moments`) and the audited operations (`acts`). A record's `behind`
// holds the lag of consumer groups in milliseconds, by `GROUP TOPIC`.

import { useResponse } from "../shared/requests.js";
import { callApi } from "../store.js";

const POLL_INTERVAL_MS = 10_000;
/**
 * A record is stored every minute, so a longer gap than this means that no manager was the leader.
 */
const MAX_GAP_MS = 150_000;
const DAY_MS = 86_400_000;

/** Expands the records, each of which holds only the changes since the previous one. */
function expandRecords(moments) {
  const states = [];
  for (const moment of moments) {
    const before = states.at(-1);
    if (before !== undefined && moment.timeMs - before.timeMs > MAX_GAP_MS) {
      states.push({ timeMs: before.timeMs + MAX_GAP_MS / 2, isUnknown: true });
    }
    const { rate = null, behind = null, jobs: _, moreJobs: _more, ...parts } = moment;
    const previous = before ?? {};
    states.push({ ...previous, ...parts, isUnknown: false, figures: { rate, behind } });
  }
  return states.filter(({ servers, isUnknown }) => servers !== undefined || isUnknown);
}

/**
 * Returns the records and the states, oldest first, and the audited operations. Each state lasts until the next.
 */
export function useHistory() {
  const { answer: response, failure } = useResponse(
    "/dashboard/history",
    POLL_INTERVAL_MS,
    fetchNewRecords,
  );
  const { moments, acts: actions } = response ?? EMPTY_HISTORY;
  const isRead = response !== null;
  return { moments, states: expandRecords(moments), acts: actions, isRead, failure };
}

const EMPTY_HISTORY = { moments: [], acts: [] };

async function fetchNewRecords(previous = EMPTY_HISTORY) {
  const response = await callApi(
    `/dashboard/history?after=${previous.moments.at(-1)?.timeMs ?? 0}`,
  );
  const isRecent = ({ timeMs }) => timeMs > Date.now() - DAY_MS;
  return {
    moments: [...previous.moments, ...response.moments],
    acts: response.acts && [...previous.acts ?? [], ...response.acts].filter(isRecent),
  };
}

/** Returns the state at a time, or undefined if none is known. */
export function stateAt(states, timeMs) {
  return states.findLast((state) => state.timeMs <= timeMs);
}

/** Returns the message rate and the lagging groups at a time, longest lag first. */
export function metricsAt(states, timeMs) {
  const hasMetrics = ({ figures }) => figures !== undefined && figures.behind !== null;
  // A record's metrics describe the minute before it.
  const next = states.find((state) => state.timeMs >= timeMs && hasMetrics(state));
  const { rate, behind } = (next ?? states.findLast(hasMetrics))?.figures ??
    { rate: null, behind: null };
  const groups = Object.entries(behind ?? {}).map(([names, forMs]) => {
    const [group, topic] = names.split(" ");
    return { group, topic, forMs };
  });
  return { rate, groups };
}
