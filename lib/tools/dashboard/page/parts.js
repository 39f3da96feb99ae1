// Small pieces that several views draw.

import { html, useEffect, useRef, useState } from "./preact.js";
import { ask, store } from "./store.js";

const numbers = new Intl.NumberFormat("en");
const short = new Intl.NumberFormat("en", { notation: "compact", maximumFractionDigits: 1 });

export const whole = (value) => value === null || value === undefined ? "–" : numbers.format(value);
export const brief = (value) => value === null ? "–" : short.format(value);

export function bytes(value) {
  if (value === null) return "–";
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let at = 0;
  for (; value >= 1024 && at < units.length - 1; at += 1) value /= 1024;
  return `${value >= 100 || at === 0 ? Math.round(value) : value.toFixed(1)} ${units[at]}`;
}

export function milliseconds(value) {
  if (value === null || value === undefined) return "–";
  return value >= 1_000 ? `${value / 1_000} s` : `${Number(value.toPrecision(3))} ms`;
}

export const time = (atMs) => new Date(atMs).toLocaleTimeString("en-GB");

/** A moment in the browser's time zone, as it may be typed into a form, with milliseconds. */
export function stamp(atMs) {
  const local = new Date(atMs - new Date(atMs).getTimezoneOffset() * 60_000);
  // Any number may come as a message's time.
  if (Number.isNaN(local.getTime())) return String(atMs);
  return local.toISOString().replace("T", " ").replace("Z", "");
}

/** The moment that a text such as `2030-01-31 12:00` names in the browser's time zone, or NaN. */
export function momentOf(text) {
  // A date alone would be one of UTC.
  return new Date(/^\d+-\d+-\d+$/.test(text.trim()) ? `${text} 00:00` : text).getTime();
}

/** How long ago a moment on the server's clock was. */
export function ago(atMs) {
  if (atMs === null) return "never";
  const seconds = (Date.now() + store.offsetMs - atMs) / 1_000;
  if (seconds < 1.5) return "now";
  if (seconds < 90) return `${Math.round(seconds)} s ago`;
  return seconds < 5_400
    ? `${Math.round(seconds / 60)} min ago`
    : `${Math.round(seconds / 3_600)} h ago`;
}

/** A time in milliseconds, in its largest units. */
export function duration(value) {
  if (value === null || value === undefined) return "–";
  const seconds = Math.round(value / 1_000);
  if (seconds < 90) return `${seconds} s`;
  const minutes = Math.round(seconds / 60);
  if (minutes < 90) return `${minutes} min`;
  const hours = Math.round(minutes / 60);
  return hours < 48 ? `${hours} h` : `${Math.round(hours / 24)} days`;
}

/** The time since a moment on the server's clock. */
export const span = (atMs) => duration(Math.max(0, Date.now() + store.offsetMs - atMs));

/** States that servers and partitions may have, with the look of each. */
const LOOKS = {
  alive: "fine",
  ok: "fine",
  stable: "fine",
  fine: "fine",
  work: "fine",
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
};
const SIGNS = { fine: "✓", suspect: "!", trouble: "✕", unknown: "?" };

export function Badge({ state, children }) {
  const look = LOOKS[state] ?? "";
  return html`<span class="badge ${look}"><span aria-hidden="true">${SIGNS[look] ?? "…"} </span>${
    children ?? state
  }</span>`;
}

/** A plot of the last minutes, with its newest value in words. */
export function Sparkline({ title, name, format, from }) {
  const values = store.points.slice(-121).map((point) => from?.(point) ?? point[name]);
  const known = values.filter((value) => value !== null && value !== undefined);
  const last = values.at(-1) ?? null;
  const most = Math.max(...known, 1e-9);
  const x = (at) => 200 - (values.length - 1 - at) * (200 / 120);
  const parts = [];
  let isDown = false;
  values.forEach((value, at) => {
    if (value === null || value === undefined) return void (isDown = false);
    parts.push(`${isDown ? "L" : "M"}${x(at).toFixed(1)} ${(38 - 34 * value / most).toFixed(1)}`);
    isDown = true;
  });
  const text = `${title}: ${format(last)} now, at most ${format(known.length ? most : null)}`;
  return html`
    <figure class="spark">
      <figcaption><span class="soft small">${title}</span><strong>${format(
        last,
      )}</strong></figcaption>
      <svg viewBox="0 0 200 40" preserveAspectRatio="none" role="img" aria-label=${text}>
        <title>${text}</title>
        <path d=${parts.join("")} />
      </svg>
      <p class="scale soft" aria-hidden="true"><span>2 min ago</span><span>top: ${format(
        known.some(Boolean) ? most : null,
      )}</span></p>
    </figure>
  `;
}

/** The choices of a select; without a value of its own an option would send nothing. */
export const options = (values) =>
  values.map((value) => html`<option key=${value} value=${value}>${value}</option>`);

export function Command({ text }) {
  const [copied, setCopied] = useState(false);
  const copy = async () => {
    await navigator.clipboard?.writeText(text).catch(() => {});
    setCopied(true);
    setTimeout(() => setCopied(false), 1_500);
  };
  return html`<span class="command"><code>${text}</code>
    <button type="button" onClick=${copy} aria-label=${`Copy ${text}`}>${
    copied ? "copied" : "copy"
  }</button></span>`;
}

/** `empty`, `loading` and `failed` do not look alike. */
export function Note({ kind, children }) {
  return html`<p class="note ${kind}" role=${
    kind === "failed" ? "alert" : "status"
  }>${children}</p>`;
}

/** Nothing where `text` is null. */
export function Failure({ text }) {
  return text !== null && html`<${Note} kind="failed">${text}<//>`;
}

/** In place of an answer that has not come: why not, or else `text`. */
export function Waiting({ failure, text }) {
  return html`<${Note} kind=${failure === null ? "loading" : "failed"}>${failure ?? text}<//>`;
}

/** The address of a view, such as that of `"topics", "logs", 0`. */
export const linkTo = (...parts) => `#/${parts.map(encodeURIComponent).join("/")}`;

/**
 * Asks for `path` now and every `everyMs`; `null` stops that. Gives the last answer and the failure.
 * `read` makes the next answer where it builds on the one before.
 */
export function useAnswer(path, everyMs = null, read = () => ask(path)) {
  const [state, setState] = useState({ path, answer: null, failure: null });
  const newest = useRef(path);
  newest.current = path;
  useEffect(() => {
    let answer;
    let timer = 0;
    let ended = false;
    const run = async () => {
      let next;
      try {
        answer = await read(answer);
        next = { path, answer, failure: null };
      } catch (error) {
        next = { path, failure: error.message };
      }
      if (ended || newest.current !== path) return;
      setState((before) => ({ ...(before.path === path ? before : { answer: null }), ...next }));
      if (everyMs !== null) timer = setTimeout(run, everyMs);
    };
    void run();
    return () => {
      ended = true;
      clearTimeout(timer);
    };
  }, [path, everyMs]);
  return state.path === path ? state : { answer: null, failure: null };
}
