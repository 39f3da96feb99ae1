// This module holds the formatters, small components and hooks that several views share.

import { html, useEffect, useMemo, useRef, useState } from "../preact.js";
import { callApi, store } from "../store.js";
import { jsonTokens, printable } from "../jobs/job_text.js";

const PREVIEW_CHARACTERS = 300;
/** The part of a body that is shown until the user asks for all of it. */
const INITIAL_CHARACTERS = 20_000;
const MAX_HEX_BYTES = 1_024;
const DELETED = "(retention or compaction has deleted the message)";
const HIDDEN = "(reading the message needs the consume permission)";

const integerFormat = new Intl.NumberFormat("en");
const compactFormat = new Intl.NumberFormat("en", {
  notation: "compact",
  maximumFractionDigits: 1,
});

export const formatInteger = (value) =>
  value === null || value === undefined ? "–" : integerFormat.format(value);
export const formatCompact = (value) => value === null ? "–" : compactFormat.format(value);

export function bytes(value) {
  if (value === null) return "–";
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let index = 0;
  for (; value >= 1024 && index < units.length - 1; index += 1) value /= 1024;
  return `${value >= 100 || index === 0 ? Math.round(value) : value.toFixed(1)} ${units[index]}`;
}

export function milliseconds(value) {
  if (value === null || value === undefined) return "–";
  return value >= 1_000 ? `${value / 1_000} s` : `${Number(value.toPrecision(3))} ms`;
}

export const time = (atMs) => new Date(atMs).toLocaleTimeString("en-GB");

/**
 * Formats a time in the browser's time zone, with milliseconds, in a form that the search form
 * accepts.
 */
export function formatTimestamp(atMs) {
  const local = new Date(atMs - new Date(atMs).getTimezoneOffset() * 60_000);
  // A message's timestamp can be any number.
  if (Number.isNaN(local.getTime())) return String(atMs);
  return local.toISOString().replace("T", " ").replace("Z", "");
}

/**
 * Parses a time such as `2030-01-31 12:00` in the browser's time zone. Returns NaN if it is
 * invalid.
 */
export function parseTime(text) {
  // A date without a time would be parsed as UTC.
  return new Date(/^\d+-\d+-\d+$/.test(text.trim()) ? `${text} 00:00` : text).getTime();
}

/** Formats how long ago a time on the server's clock was. */
export function ago(atMs) {
  if (atMs === null) return "unknown";
  const seconds = (Date.now() + store.offsetMs - atMs) / 1_000;
  if (seconds < 1.5) return "now";
  if (seconds < 90) return `${Math.round(seconds)} s ago`;
  return seconds < 5_400
    ? `${Math.round(seconds / 60)} min ago`
    : `${Math.round(seconds / 3_600)} h ago`;
}

/** Formats a duration in milliseconds with the largest suitable unit. */
export function duration(value) {
  if (value === null || value === undefined) return "–";
  const seconds = Math.round(value / 1_000);
  if (seconds < 90) return `${seconds} s`;
  const minutes = Math.round(seconds / 60);
  if (minutes < 90) return `${minutes} min`;
  const hours = Math.round(minutes / 60);
  return hours < 48 ? `${hours} h` : `${Math.round(hours / 24)} days`;
}

/** Formats the duration since a time on the server's clock. */
export const durationSince = (atMs) => duration(Math.max(0, Date.now() + store.offsetMs - atMs));

/**
 * The badge style for each state of a server, partition or group. `../../explain/outage.ts` defines
 * the server states `gone`, `silent`, `unheard` and `full`.
 */
const BADGE_STYLES = {
  alive: "fine",
  ok: "fine",
  stable: "fine",
  fine: "fine",
  warning: "warning",
  suspect: "suspect",
  late: "suspect",
  slow: "suspect",
  degraded: "suspect",
  full: "suspect",
  unheard: "suspect",
  dead: "trouble",
  gone: "trouble",
  silent: "trouble",
  stalled: "trouble",
  trouble: "trouble",
  unknown: "unknown",
  idle: "idle",
};
const SIGNS = { fine: "✓", warning: "!", suspect: "!", trouble: "✕", unknown: "?", idle: "○" };

export function Badge({ state, children }) {
  const style = BADGE_STYLES[state] ?? "";
  return html`<span class="badge ${style}"><span aria-hidden="true">${SIGNS[style] ?? "…"} </span>${
    children ?? state
  }</span>`;
}

/** Draws a chart of the last minutes, with its newest value as text. */
export function Sparkline({ title, name, format, from }) {
  const values = store.points.slice(-121).map((point) => from?.(point) ?? point[name]);
  const present = values.filter((value) => value !== null && value !== undefined);
  const last = values.at(-1) ?? null;
  const maximum = Math.max(...present, 1e-9);
  const x = (index) => 200 - (values.length - 1 - index) * (200 / 120);
  const parts = [];
  let continuesLine = false;
  values.forEach((value, index) => {
    if (value === null || value === undefined) return void (continuesLine = false);
    parts.push(
      `${continuesLine ? "L" : "M"}${x(index).toFixed(1)} ${
        (38 - 34 * value / maximum).toFixed(1)
      }`,
    );
    continuesLine = true;
  });
  const text = `${title}: ${format(last)} now, at most ${format(present.length ? maximum : null)}`;
  return html`
    <figure class="spark">
      <figcaption><span class="soft small">${title}</span><strong>${format(
        last,
      )}</strong></figcaption>
      <svg viewBox="0 0 200 40" preserveAspectRatio="none" role="img" aria-label=${text}>
        <title>${text}</title>
        <path d=${parts.join("")} />
      </svg>
      <p class="scale soft" aria-hidden="true"><span>2 min ago</span><span>max: ${format(
        present.some(Boolean) ? maximum : null,
      )}</span></p>
    </figure>
  `;
}

/**
 * Renders the options of a select. Each needs an explicit value, or the form would submit nothing.
 */
export const options = (values) =>
  values.map((value) => html`<option key=${value} value=${value}>${value}</option>`);

export function Command({ text }) {
  const [label, setLabel] = useState("copy");
  const copy = async () => {
    // A page has no clipboard if it is served over plain HTTP from another machine.
    const written = navigator.clipboard?.writeText(text) ?? Promise.reject();
    await written.then(() => setLabel("copied"), () => setLabel("cannot copy"));
    setTimeout(() => setLabel("copy"), 1_500);
  };
  return html`<span class="command"><code>${text}</code>
    <button type="button" onClick=${copy} aria-label=${`Copy ${text}`}>${label}</button></span>`;
}

/** Shows a note. The kinds `empty`, `loading` and `failed` are styled differently. */
export function Note({ kind, children }) {
  return html`<p class="note ${kind}" role=${
    kind === "failed" ? "alert" : "status"
  }>${children}</p>`;
}

/** Shows an error, or nothing if `text` is null. */
export function Failure({ text }) {
  return text !== null && html`<${Note} kind="failed">${text}<//>`;
}

/**
 * Shows a placeholder for data that has not loaded yet. The placeholder is the error `failure`, or
 * `text` if no request has failed.
 */
export function Waiting({ failure, text }) {
  return html`<${Note} kind=${failure === null ? "loading" : "failed"}>${failure ?? text}<//>`;
}

/** Returns the URL of a view, for parts such as `"topics", "logs", 0`. */
export const linkTo = (...parts) => `#/${parts.map(encodeURIComponent).join("/")}`;

/** Returns the URL of a view with parameters, which are an object or a list of pairs. */
export const withQuery = (link, fields) => `${link}?${new URLSearchParams(fields)}`;

/**
 * Fetches `path` now and then every `everyMs`, or only once if `everyMs` is null. Returns the last
 * response (`answer`) and the last error (`failure`). If `read` is given, it is called instead of
 * fetching `path`, and receives its own previous result. A change of `revision` causes a fetch at
 * once.
 */
export function useResponse(path, everyMs = null, read = () => callApi(path), revision = 0) {
  const [state, setState] = useState({ path, answer: null, failure: null });
  const newest = useRef(path);
  newest.current = path;
  useEffect(() => {
    let response;
    let timer = 0;
    let isCancelled = false;
    const run = async () => {
      let next;
      try {
        response = await read(response);
        next = { path, answer: response, failure: null };
      } catch (error) {
        next = { path, failure: error.message };
      }
      if (isCancelled || newest.current !== path) return;
      setState((before) => ({ ...(before.path === path ? before : { answer: null }), ...next }));
      if (everyMs !== null) timer = setTimeout(run, everyMs);
    };
    void run();
    return () => {
      isCancelled = true;
      clearTimeout(timer);
    };
  }, [path, everyMs, revision]);
  return state.path === path ? state : { answer: null, failure: null };
}

/** Shows a time relative to now, with the exact time as a tooltip. */
export function RelativeTime({ time }) {
  const atMs = Date.parse(time);
  const aheadMs = atMs - Date.now() - store.offsetMs;
  const text = aheadMs >= 1_000
    ? `in ${duration(aheadMs)}`
    : aheadMs < -172_800_000
    ? `${duration(-aheadMs)} ago`
    : ago(atMs);
  return html`<time datetime=${time} title=${formatTimestamp(atMs)}>${text}</time>`;
}

/**
 * Returns the `text` or the `base64` of a job's or a schedule's body, or the `absence` that
 * explains why there is none.
 */
export function bodyOf({ message, message_base64: base64, message_hidden: isHidden, time }) {
  if (time === null) return { absence: isHidden ? HIDDEN : DELETED };
  return base64 === undefined ? { text: message } : { base64 };
}

export function previewOf({ text, base64, absence = DELETED }) {
  if (typeof text === "string") return printable(text.slice(0, PREVIEW_CHARACTERS)) || "(empty)";
  return typeof base64 === "string" ? `(${bytes(atob(base64).length)} of binary data)` : absence;
}

/** Shows text, as indented JSON if it is JSON, or bytes in hexadecimal. */
export function Body({ text, base64, absence = DELETED, title = "Body" }) {
  const [isRaw, setRaw] = useState(false);
  const [showsAll, setShowsAll] = useState(false);
  const isText = typeof text === "string";
  const tokens = useMemo(() => isText ? jsonTokens(text) : null, [text]);
  const isCut = isText && !showsAll && (tokens === null || isRaw) &&
    text.length > INITIAL_CHARACTERS;
  const content = useMemo(() => {
    if (!isText) return typeof base64 === "string" ? hexOf(base64) : absence;
    if (tokens === null || isRaw) {
      return printable(isCut ? text.slice(0, INITIAL_CHARACTERS) : text);
    }
    return tokens.map(([kind, token]) =>
      kind === "plain" ? token : html`<span class=${kind}>${printable(token)}</span>`
    );
  }, [text, base64, absence, isRaw, isCut]);
  return html`
    <div class="row"><h3>${title}</h3>
      ${tokens !== null &&
        html`<label class="small soft push"><input type="checkbox" checked=${isRaw}
        onChange=${() => setRaw(!isRaw)} /> As sent</label>`}</div>
    <pre class="body" tabindex="0">${content}</pre>
    ${isCut &&
      html`<button type="button" onClick=${() => setShowsAll(true)}>Show all ${
        formatInteger(text.length)
      } characters</button>`}
  `;
}

function hexOf(base64) {
  const raw = atob(base64);
  const hex = [...raw.slice(0, MAX_HEX_BYTES)]
    .map((character) => character.charCodeAt(0).toString(16).padStart(2, "0"));
  return hex.join(" ") + (raw.length > MAX_HEX_BYTES ? ` … (${bytes(raw.length)})` : "");
}
