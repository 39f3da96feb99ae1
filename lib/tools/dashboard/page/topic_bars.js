// One bar for each topic: what of it takes writes, and what the next failure would stop.

import { html, useState } from "./preact.js";
import { entriesOf } from "./store.js";
import { linkTo, whole } from "./parts.js";

/** Bars that are drawn until someone asks for the others. */
const FIRST_BARS = 12;

function words({ partitions, weak, stopped }) {
  if (stopped === partitions) return "stopped";
  if (stopped > 0) return `${whole(stopped)} of ${whole(partitions)} stopped`;
  if (weak === 0) return "writable";
  const which = weak === partitions ? "" : `${whole(weak)} of ${whole(partitions)} `;
  return `${which}one failure from stopping`;
}

export function TopicBars() {
  const topics = entriesOf("topic");
  if (topics.length === 0) return null;
  return html`
    <section class="effect" aria-label="Topics">
      <${Bars} topics=${topics} />
    </section>
  `;
}

/** The worst come first. */
export function Bars({ topics }) {
  const [all, setAll] = useState(false);
  const rank = ({ stopped, weak, partitions }) => (stopped * 1_000 + weak) / partitions;
  const sorted = topics.toSorted((left, right) =>
    rank(right) - rank(left) || left.id.localeCompare(right.id, "en", { numeric: true })
  );
  const shown = all ? sorted : sorted.slice(0, FIRST_BARS);
  return html`<ul class="bars">${
    shown.map((topic) => html`<${Bar} key=${topic.id} ...${topic} />`)
  }</ul>
    ${
    sorted.length > shown.length && html`<button type="button" onClick=${() =>
      setAll(true)}>Show ${whole(sorted.length - shown.length)} more</button>`
  }`;
}

function Bar({ id, partitions, weak, stopped }) {
  const parts = [["stopped", stopped], ["weak", weak], ["writable", partitions - weak - stopped]];
  const state = stopped > 0 ? "stopped" : weak > 0 ? "weak" : "writable";
  return html`<li><a href=${linkTo("topics", id)}>${id}</a>
    <span class="small ${state}">${words({ partitions, weak, stopped })}</span>
    <svg class="bar" viewBox=${`0 0 ${partitions} 1`} preserveAspectRatio="none" aria-hidden="true">${
    parts.map(([kind, count], at) => {
      const before = parts.slice(0, at).reduce((sum, [, width]) => sum + width, 0);
      return count > 0 && html`<rect class=${kind} x=${before} width=${count} height="1" />`;
    })
  }</svg></li>`;
}
