// This module holds the small components that several views share.

import { html, useMemo, useState } from "../preact.js";
import { store } from "../store.js";
import { jsonTokens, printable } from "../jobs/job_text.js";
import { ago, DELETED, duration, formatInteger, formatTimestamp, hexOf } from "./formatters.js";

/** The part of a body that is shown until the user asks for all of it. */
const INITIAL_CHARACTERS = 20_000;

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
