// This module holds the small components that several views share.

import { html, useMemo, useState } from "../preact.js";
import { lastNewsMs, serverNowMs, store } from "../store.js";
import { jsonTokens, printable } from "../jobs/job_text.js";
import { ago, bytesOf, counted, DELETED, duration, hexOf } from "./formatters.js";
import { formatTimestamp } from "./times.js";

/** The part of a body that is shown until the user asks for all of it. */
const INITIAL_CHARACTERS = 20_000;
const INITIAL_BYTES = 1_024;
const SPARKLINE_MS = 120_000;
/** A line is not drawn across a longer time without a sample. */
const MAX_SAMPLE_GAP_MS = 15_000;

/**
 * The badge style for each state of a server, partition or group. `explain/findings/outage.ts` defines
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
  const endMs = lastNewsMs();
  const points = store.points.filter(({ atMs }) => atMs >= endMs - SPARKLINE_MS);
  const values = points.map((point) => from?.(point) ?? point[name] ?? null);
  const present = values.filter((value) => value !== null);
  const last = endMs - points.at(-1)?.atMs <= MAX_SAMPLE_GAP_MS ? values.at(-1) : null;
  const maximum = Math.max(...present, 1e-9);
  const parts = points.map(({ atMs }, at) => {
    if (values[at] === null) return "";
    const isJoined = values[at - 1] !== null && atMs - points[at - 1]?.atMs <= MAX_SAMPLE_GAP_MS;
    const [x, y] = [200 - 200 * (endMs - atMs) / SPARKLINE_MS, 38 - 34 * values[at] / maximum];
    return `${isJoined ? "L" : "M"}${x.toFixed(1)} ${y.toFixed(1)}`;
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

/** Explains the marks of a drawing. `mark` and the keys of `labels` are their CSS classes. */
export function Legend({ mark, labels }) {
  const item = ([kind, label]) =>
    html`<span key=${kind}><i class=${`${mark} ${kind}`}></i> ${label}</span>`;
  return html`<p class="legend marks small soft">${Object.entries(labels).map(item)}</p>`;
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

/** Shows a time relative to now, with the exact time as a tooltip. */
export function RelativeTime({ time }) {
  const atMs = Date.parse(time);
  const aheadMs = atMs - serverNowMs();
  const text = aheadMs >= 1_000
    ? `in ${duration(aheadMs)}`
    : aheadMs < -172_800_000
    ? `${duration(-aheadMs)} ago`
    : ago(atMs);
  return html`<time datetime=${time} title=${formatTimestamp(atMs)}>${text}</time>`;
}

function download(name, data) {
  const href = URL.createObjectURL(new Blob([data], { type: "application/octet-stream" }));
  Object.assign(document.createElement("a"), { href, download: name }).click();
  // The browser reads the URL after the click has returned.
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

/**
 * Shows text, as indented JSON if it is JSON, or bytes (`base64` or `data`) in hexadecimal. A long
 * value is cut until the user asks for all of it, and every value can be downloaded.
 */
export function Body({ text, base64, data = null, absence = DELETED, title = "Body" }) {
  const [isRaw, setRaw] = useState(false);
  const [showsAll, setShowsAll] = useState(false);
  const isText = typeof text === "string";
  const binary = useMemo(() => typeof base64 === "string" ? bytesOf({ base64 }) : data, [
    base64,
    data,
  ]);
  const tokens = useMemo(() => isText ? jsonTokens(text) : null, [text]);
  const isIndented = tokens !== null && !isRaw;
  const [whole, limit] = isText ? [text, INITIAL_CHARACTERS] : [binary, INITIAL_BYTES];
  const isCut = !showsAll && !isIndented && whole?.length > limit;
  const content = useMemo(() => {
    if (whole === null) return absence;
    if (!isIndented) return (isText ? printable : hexOf)(isCut ? whole.slice(0, limit) : whole);
    return tokens.map(([kind, token]) =>
      kind === "plain" ? token : html`<span class=${kind}>${printable(token)}</span>`
    );
  }, [whole, absence, isIndented, isCut]);
  const extension = !isText ? "bin" : tokens === null ? "txt" : "json";
  const save = () => download(`${title.match(/\w+/)[0].toLowerCase()}.${extension}`, whole);
  return html`
    <div class="row body-title"><h3>${title}</h3>
      <span class="row push small">
        ${tokens !== null &&
          html`<label class="soft"><input type="checkbox" checked=${isRaw}
        onChange=${() => setRaw(!isRaw)} /> As sent</label>`}
        ${whole !== null && html`<button type="button" onClick=${save}>Download</button>`}
      </span></div>
    <pre class="body" tabindex="0">${content}</pre>
    ${isCut &&
      html`<button type="button" onClick=${() => setShowsAll(true)}>Show all ${
        counted(whole.length, isText ? "character" : "byte")
      }</button>`}
  `;
}
