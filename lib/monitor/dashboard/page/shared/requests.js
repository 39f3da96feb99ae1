// Every view reads its data with `useResponse`, which knows how old each answer is. The frame
// reports the reads that have failed or are overdue, so no view can show old data as current.

import { useEffect, useMemo } from "../preact.js";
import { callApi, redraw, scheduleRedraw, serverNowMs, store } from "../store.js";

/** A poll that takes longer leaves its view out of date. */
const OVERDUE_MS = 5_000;
/** These statuses say that the data does not exist or that the user may not read it. */
const REFUSALS = [400, 401, 403, 404];

/** The reads of the views that are shown. */
const reads = new Set();

/**
 * Fetches `path` now, after every action, and every `everyMs` unless that is null. A null `path`
 * fetches nothing. Returns the last response (`answer`) with its time (`atMs`), the error of the
 * last attempt (`failure`), `isLoading`, and the function `reload`. A refusal discards the answer.
 *
 * `read` replaces the fetch, and gets its previous result and an abort signal. A change of `version`
 * causes a fetch at once. A hidden tab does not poll, unless it `isRecording`.
 */
export function useResponse(path, everyMs = null, options = {}) {
  const { read = () => callApi(path), version = 0, isRecording = false } = options;
  const state = useMemo(newState, [path]);
  Object.assign(state, { read, everyMs, isRecording });
  useEffect(
    () => path === null ? undefined : poll(state),
    [state, everyMs, version, state.reloads, store.revision],
  );
  const reload = () => {
    state.reloads += 1;
    state.startedMs = Date.now();
    redraw();
  };
  const { answer, atMs, failure } = state;
  return { answer, atMs, failure, isLoading: state.startedMs !== null, reload };
}

function newState() {
  const startedMs = Date.now();
  return { answer: null, atMs: null, failure: null, isRefused: false, startedMs, reloads: 0 };
}

/** Keeps a read's state current, and returns the function that ends that. */
function poll(state) {
  const stop = new AbortController();
  const { signal } = stop;
  let timer = 0;
  const run = async () => {
    clearTimeout(timer);
    state.startedMs = Date.now();
    const outcome = await attempt(state, signal);
    if (signal.aborted) return;
    Object.assign(state, outcome, { startedMs: null });
    scheduleRedraw();
    if (state.everyMs !== null) timer = setTimeout(resume, state.everyMs);
  };
  const resume = () => {
    const isWatched = !document.hidden || state.isRecording;
    if (isWatched && state.everyMs !== null && state.startedMs === null) void run();
  };
  document.addEventListener("visibilitychange", resume, { signal });
  reads.add(state);
  void run();
  return () => {
    stop.abort();
    clearTimeout(timer);
    reads.delete(state);
  };
}

async function attempt(state, signal) {
  try {
    const answer = await state.read(state.answer ?? undefined, signal);
    return { answer, atMs: serverNowMs(), failure: null, isRefused: false };
  } catch (error) {
    const isRefused = REFUSALS.includes(error.status);
    return { ...isRefused && { answer: null, atMs: null }, failure: error.message, isRefused };
  }
}

/**
 * Returns the oldest read that has failed or is overdue, or null. Its `atMs` is null if it has no
 * answer, and its `failure` is null if it is still waiting.
 */
export function oldestOutdatedRead() {
  const isOverdue = ({ everyMs, answer, startedMs }) =>
    everyMs !== null && answer !== null && Date.now() - (startedMs ?? Infinity) > OVERDUE_MS;
  const outdated = [...reads].filter((read) =>
    read.failure === null ? isOverdue(read) : !read.isRefused
  );
  return outdated.sort((left, right) => (left.atMs ?? Infinity) - (right.atMs ?? Infinity))[0] ??
    null;
}
