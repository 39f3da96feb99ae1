// This module draws a job's steps, waits, failed attempts and signals on one time axis, with links
// to its parent and its children. Names and values are users' text.

import { html, useState } from "../preact.js";
import { readExactly, store } from "../store.js";
import { Body, Failure, RelativeTime } from "../shared/components.js";
import { formatInteger, formatTimestamp, linkTo, previewOf } from "../shared/formatters.js";
import { useResponse } from "../shared/requests.js";
import { printable } from "./job_text.js";
import { groupPath } from "../queues/queues.js";
import { formatLength, timelineEntries } from "./timeline_entries.js";

const POLL_INTERVAL_MS = 2_000;
const LIST_POLL_INTERVAL_MS = 15_000;
/** The number of children of one step that are shown until the user asks for all of them. */
const INITIAL_CHILDREN = 10;

export const timelinePath = (group, address) =>
  `${groupPath(group)}/job/timeline?${new URLSearchParams({ address })}`;

export function JobLink({ group, address }) {
  return html`<a class="mono" href=${
    linkTo("jobs", group, "job", ...address.split("/"))
  }>${address}</a>`;
}

/** Polls the timeline of an open card, and less often that of a suspended job in a list. */
export function useTimeline(group, job, isOpen, { hasSteps, revision }) {
  const path = timelinePath(group, job.address);
  const isNeeded = hasSteps && (isOpen || job.state === "suspended");
  const read = (previous) =>
    !isNeeded ? null : document.hidden && previous ? previous : readExactly(path);
  const everyMs = !isNeeded ? null : isOpen ? POLL_INTERVAL_MS : LIST_POLL_INTERVAL_MS;
  return useResponse(path, everyMs, read, revision);
}

/** `timeline` is null while it is loading. */
export function TimelineView({ timeline, job, failure = null }) {
  const nowMs = Date.now() + store.offsetMs;
  const entries = timeline === null ? [] : timelineEntries(timeline, job, nowMs);
  const { parent = null } = timeline ?? {};
  return html`
    <section class="job-timeline" aria-label=${`Timeline of ${job.address}`}>
      <div class="row"><h3>Timeline</h3>
        ${entries.length > 0 &&
          html`<span class="small soft">from ${formatTimestamp(entries[0].startMs)}</span>`}
        ${parent !== null &&
          html`<span class="small push parent">Child of <${JobLink} ...${parent} /> in ${parent.group}</span>`}
      </div>
      <${Failure} text=${failure} />
      ${entries.length > 0
        ? html`<ol>${
          entries.map((entry) => html`<${Entry} key=${entry.key} entry=${entry} />`)
        }</ol>`
        : html`<p class="small soft">${
          timeline === null ? "Loading the timeline …" : "The job has no stored step."
        }</p>`}
    </section>
  `;
}

function Entry({ entry }) {
  const { kind, title, name, text, value, until, children, isOpen, startMs, lengthMs } = entry;
  const [left, width] = [entry.from, entry.to - entry.from].map((share) => `${100 * share}%`);
  return html`
    <li class="entry-${kind} ${isOpen ? "lasts" : ""}">
      <span
        class="label"><span class="small soft">${title}</span> <strong>${printable(
          name,
        )}</strong></span>
      <span class="track" aria-hidden="true" title=${formatTimestamp(startMs)}>
        <span><i style=${{ left, width }}></i></span></span>
      <span class="length small soft">${lengthMs !== null && formatLength(lengthMs)}</span>
      <div class="outcome small">
        ${text !== null &&
          html`<p class=${kind === "failure" ? "preview error" : "soft"}>${printable(text)}${
            until !== null &&
            html`, ${kind === "sleep" ? "ends" : "times out"} <${RelativeTime} time=${until} />`
          }</p>`}
        ${value !== null && html`<${Value} text=${JSON.stringify(value)} />`}
        ${children.length > 0 && html`<${Children} jobs=${children} />`}
      </div>
    </li>
  `;
}

/** A timeline can hold half a megabyte of values, so each is indented only when it is opened. */
function Value({ text }) {
  const [isOpen, setOpen] = useState(false);
  return html`
    <details onToggle=${(event) => setOpen(event.target.open)}>
      <summary class="preview mono">${previewOf({ text })}</summary>
      ${isOpen && html`<${Body} title="Value" text=${text} />`}
    </details>
  `;
}

/** If the list is cut short, the dead children come first, and those that are done last. */
export function Children({ jobs }) {
  const [showsAll, setShowsAll] = useState(false);
  const isCut = !showsAll && jobs.length > INITIAL_CHILDREN;
  const rank = ({ state }) => Number(state === "done") - Number(state === "dead");
  const shown = isCut
    ? jobs.toSorted((left, right) => rank(left) - rank(right)).slice(0, INITIAL_CHILDREN)
    : jobs;
  return html`
    <ul class="children">${shown.map((child) => html`<${Child} ...${child} />`)}</ul>
    ${isCut &&
      html`<button type="button" onClick=${() => setShowsAll(true)}>Show all ${
        formatInteger(jobs.length)
      } children</button>`}
  `;
}

function Child({ group, address, state, result, error, omitted }) {
  const text = omitted ? "(too large to store)" : result === null ? error : JSON.stringify(result);
  return html`
    <li class=${state === null ? "ready" : `outcome-${state}`}>
      <span class="state"><i class="dot"></i> ${state ?? "open"}</span>
      ${address === null
        ? html`<span class="soft">not in ${group}${state === null && " yet"}</span>`
        : html`<${JobLink} group=${group} address=${address} />`}
      ${text !== null &&
        html`<span class="preview ${error === null ? "mono" : "error"}">${
          previewOf({ text })
        }</span>`}
    </li>
  `;
}
