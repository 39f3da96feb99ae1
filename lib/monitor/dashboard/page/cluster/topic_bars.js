// This module draws one bar per topic. A bar shows how many of the topic's partitions are writable,
// stopped, or one failure away from stopping (`weak`).

import { html, useState } from "../preact.js";
import { entriesOf, workGroups } from "../store.js";
import { foldHistories } from "./history_topics.js";
import { formatInteger, linkTo } from "../shared/formatters.js";

/** The number of bars that are drawn until the user asks for more. */
const INITIAL_BARS = 12;

function describeHealth({ partitions, weak, stopped }) {
  if (stopped === partitions) return "stopped";
  if (stopped > 0) return `${formatInteger(stopped)} of ${formatInteger(partitions)} stopped`;
  if (weak === 0) return "writable";
  const countText = weak === partitions
    ? ""
    : `${formatInteger(weak)} of ${formatInteger(partitions)} `;
  return `${countText}one failure from stopping`;
}

export function TopicBars() {
  const folded = foldHistories(entriesOf("topic"), ({ id }) => id, workGroups());
  const topics = [...folded].map(([id, parts]) => {
    const [partitions, weak, stopped] = ["partitions", "weak", "stopped"]
      .map((name) => parts.reduce((sum, part) => sum + part[name], 0));
    return { id, partitions, weak, stopped };
  });
  if (topics.length === 0) return null;
  return html`
    <section class="effect" aria-label="Topics">
      <${Bars} topics=${topics} />
    </section>
  `;
}

/** Draws the bars, least healthy first. */
export function Bars({ topics }) {
  const [showAll, setShowAll] = useState(false);
  const rank = ({ stopped, weak, partitions }) => (stopped * 1_000 + weak) / partitions;
  const sorted = topics.toSorted((left, right) =>
    rank(right) - rank(left) || left.id.localeCompare(right.id, "en", { numeric: true })
  );
  const visibleTopics = showAll ? sorted : sorted.slice(0, INITIAL_BARS);
  return html`<ul class="bars">${
    visibleTopics.map((topic) => html`<${Bar} key=${topic.id} ...${topic} />`)
  }</ul>
    ${
    sorted.length > visibleTopics.length && html`<button type="button" onClick=${() =>
      setShowAll(true)}>Show ${formatInteger(sorted.length - visibleTopics.length)} more</button>`
  }`;
}

function Bar({ id, partitions, weak, stopped }) {
  const parts = [["stopped", stopped], ["weak", weak], ["writable", partitions - weak - stopped]];
  const state = stopped > 0 ? "stopped" : weak > 0 ? "weak" : "writable";
  return html`<li><a href=${linkTo("topics", id)}>${id}</a>
    <span class="small ${state}">${describeHealth({ partitions, weak, stopped })}</span>
    <svg class="bar" viewBox=${`0 0 ${partitions} 1`} preserveAspectRatio="none" aria-hidden="true">${
    parts.map(([kind, count], at) => {
      const before = parts.slice(0, at).reduce((sum, [, width]) => sum + width, 0);
      return count > 0 && html`<rect class=${kind} x=${before} width=${count} height="1" />`;
    })
  }</svg></li>`;
}
