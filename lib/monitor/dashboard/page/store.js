// This module holds the state received from the server, which all views share, and makes the page's
// HTTP requests. All URLs are relative to the page, because a proxy may serve it under a path.

import { useLayoutEffect, useState } from "./preact.js";
import { parseExactly } from "./jobs/job_text.js";
import { checkSession, NO_CONNECTION, proxyFailure, sessionId } from "./session.js";
import { sendChange } from "./shared/request_ids.js";

/** The connection counts as lost after this long without an update. */
const CONNECTION_TIMEOUT_MS = 4_000;

export const store = {
  /** The values by key, such as `server/b1`. The server builds them in `dashboardStateOf`. */
  entries: new Map(),
  points: [],
  /** The name of the manager that serves the page. */
  by: null,
  /** The state of the connection: `loading`, `live` or `lost`. */
  link: "loading",
  /** The time of the last update, on the browser's clock. */
  newsMs: 0,
  /** The server's clock minus this browser's. */
  offsetMs: 0,
  /** The time from which the entries are, on the server's clock. */
  observedMs: 0,
  /** The number of actions that have ended. Each makes all views read their data again. */
  revision: 0,
};

/** Returns the time on the server's clock. */
export const serverNowMs = () => Date.now() + store.offsetMs;

/** Returns the time of the last update on the server's clock. */
export const lastNewsMs = () => store.newsMs + store.offsetMs;

const listeners = new Set();
let isRedrawScheduled = false;

export function redraw() {
  for (const listener of listeners) listener();
}

/** Schedules a redraw. There is at most one per animation frame. */
export function scheduleRedraw() {
  if (isRedrawScheduled) return;
  isRedrawScheduled = true;
  const run = () => {
    isRedrawScheduled = false;
    redraw();
  };
  document.hidden ? setTimeout(run, 250) : requestAnimationFrame(run);
}

/** Redraws the calling component on every update. */
export function useStore() {
  const [, draw] = useState(0);
  useLayoutEffect(() => {
    const listener = () => draw((count) => count + 1);
    listeners.add(listener);
    return () => listeners.delete(listener);
  }, []);
  return store;
}

/** Returns the entries whose key starts with `kind/`, each with the rest of its key as `id`. */
export function entriesOf(kind) {
  const entries = [];
  for (const [key, value] of store.entries) {
    if (key.startsWith(`${kind}/`)) entries.push({ ...value, id: key.slice(kind.length + 1) });
  }
  return entries;
}

export function markLive() {
  store.link = "live";
  store.newsMs = Date.now();
  scheduleRedraw();
}

/** The stream also breaks when the session ends, which must not look like an outage. */
async function markBroken() {
  const { newsMs } = store;
  if (await checkSession() && store.link === "live" && store.newsMs === newsMs) store.link = "lost";
  scheduleRedraw();
}

/** Notices a silent server, and keeps all relative times on the page current. */
export function watchConnection() {
  setInterval(() => {
    if (store.link === "live" && Date.now() - store.newsMs > CONNECTION_TIMEOUT_MS) {
      store.link = "lost";
    }
    scheduleRedraw();
  }, 1_000);
}

function handleEvent({ name, data }) {
  if (name === "lost") return void markBroken();
  const update = JSON.parse(data);
  if (name === "snapshot") {
    store.entries = new Map(Object.entries(update.entries));
    store.points = update.points;
    store.by = update.by;
  } else {
    for (const [key, value] of Object.entries(update.set)) store.entries.set(key, value);
    for (const key of update.gone) store.entries.delete(key);
    if (update.point !== null) store.points = [...store.points.slice(-299), update.point];
  }
  store.offsetMs = update.nowMs - Date.now();
  store.observedMs = update.observedMs;
  markLive();
}

/** The page cannot import lib/base/async/ignored_failures.ts, which explains this function. */
export const ignoreBecause = (_reason, fallback) => () => fallback;

export function connect() {
  if (globalThis.SharedWorker !== undefined) {
    // A worker replays its events to each new tab, so every session has its own.
    const { port } = new SharedWorker("dashboard/feed_worker.js", { name: sessionId() });
    port.onmessage = ({ data }) => handleEvent(data);
    addEventListener("pagehide", () => port.postMessage("closed"));
    return;
  }
  openEventStream();
}

function openEventStream() {
  const source = new EventSource("dashboard/events");
  for (const name of ["snapshot", "changes"]) {
    source.addEventListener(name, ({ data }) => handleEvent({ name, data }));
  }
  source.addEventListener("error", () => {
    handleEvent({ name: "lost" });
    // The browser does not reconnect after an error page, which a proxy sends during an outage.
    if (source.readyState === EventSource.CLOSED) setTimeout(openEventStream, 2_000);
  });
}

/** Reads a response of the API. The error pages of a proxy are not JSON. */
function fieldsOf(response, parse = JSON.parse) {
  const message = proxyFailure(response);
  return response.text().then(parse).catch(
    ignoreBecause("the status says more than a syntax error", { message }),
  );
}

/** Calls the API. Throws an error with the server's message and `code` on failure. */
export function callApi(path, body, method = "POST") {
  const send = (headers) => request(path, optionsOf(body, method, headers));
  const isRead = body === undefined || body.preview || path === "/jobs/search";
  return isRead ? send() : sendChange(method, path, body, send);
}

/** Fetches a response that embeds users' JSON. A `body` is sent with POST. */
export const readExactly = (path, body) => request(path, optionsOf(body, "POST"), parseExactly);

function optionsOf(body, method, more = {}) {
  if (body === undefined) return {};
  const headers = { "content-type": "application/json", ...more };
  return { method, headers, body: JSON.stringify(body) };
}

async function request(path, options, parse) {
  const response = await fetch(`.${path}`, options).catch((cause) => {
    throw new Error(NO_CONNECTION, { cause });
  });
  // No view shows the refusal of an ended session, because this check replaces the document.
  if (response.status === 401) await checkSession();
  const fields = await fieldsOf(response, parse);
  if (fields.status !== "success") {
    throw Object.assign(new Error(fields.message), { code: fields.code, status: response.status });
  }
  return fields;
}

export const workGroups = () => entriesOf("group").filter(({ state }) => state === "work");

/** Returns a group's name as its clients know it. A name from Kafka may be stored in an escaped form. */
export const groupLabel = (group) => store.entries.get(`group/${group}`)?.label ?? group;
