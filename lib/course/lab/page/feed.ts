/** This module renders the event feed, with the newest event first. */

import { html, Memo, type VNode } from "./preact.ts";
import type { LabEvent } from "../engine/events.ts";
import type { Selection } from "./player.ts";

/** The number of events that are shown. The run retains more. */
const MAX_SHOWN_EVENTS = 60;

export function Feed(
  { events, select }: {
    readonly events: readonly LabEvent[];
    readonly select: (selection: Selection) => void;
  },
): VNode {
  const newest = events.slice(-MAX_SHOWN_EVENTS).reverse();
  const contentKey = `${newest[0]?.number ?? 0}/${events.length}`;
  const render = () =>
    html`
      <section class="card feed" aria-label="Events">
        <h2>Events</h2>
        <ol tabindex="0">${newest.map(({ number, atMs, kind, text, why }) =>
          html`
            <li key=${number} class=${kind}>
              <span class="time">${timeText(atMs)}</span>
              ${why === null ? html`<span>${text}</span>` : html`
                <button type="button" class="plain"
                  onClick=${() => select({ kind: "note", title: text, why })}>${text}</button>
              `}
            </li>
          `
        )}</ol>
        ${newest.length === 0
          ? html`<p class="empty">Elections, commits and faults will be listed here, but not single messages.</p>`
          : null}
      </section>
    `;
  return html`<${Memo} contentKey=${contentKey} render=${render} />`;
}

/** Formats the virtual time since the start, such as `12.345 s`. */
export function timeText(atMs: number): string {
  return `${(atMs / 1000).toFixed(3)} s`;
}
