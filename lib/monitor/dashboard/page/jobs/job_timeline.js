// This module draws a job's steps, waits, failed attempts and signals on one time axis, with links
// to its parent and its children. Names and values are users' text.

import { html, useState } from "../preact.js";
import { groupLabel, readExactly, serverNowMs } from "../store.js";
import { Body, RelativeTime, Waiting } from "../shared/components.js";
import { bytes, formatInteger, linkTo, previewOf } from "../shared/formatters.js";
import { formatTimestamp } from "../shared/times.js";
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
export function useTimeline({ group, address, state }, isOpen, hasSteps) {
  const isNeeded = hasSteps && (isOpen || state === "suspended");
  const path = timelinePath(group, address);
  const everyMs = isOpen ? POLL_INTERVAL_MS : LIST_POLL_INTERVAL_MS;
  const read = () => readExactly(path);
  return useResponse(isNeeded ? path : null, everyMs, { read, version: state });
}

/** `timeline` is null while it is loading. */
export function TimelineView({ timeline, job, failure = null }) {
  const nowMs = serverNowMs();
  const entries = timeline === null ? [] : timelineEntries(timeline, job, nowMs);
  const { parent = null } = timeline ?? {};
  return html`
    <section class="job-timeline" aria-label=${`Timeline of ${job.address}`}>
      <div class="row"><h3>Timeline</h3>
        ${entries.length > 0 &&
          html`<span class="small soft">from ${formatTimestamp(entries[0].startMs)}</span>`}
        ${parent !== null &&
          html`<span class="small push parent">Child of <${JobLink} ...${parent} /> in ${
            groupLabel(parent.group)
          }</span>`}
      </div>

      ${entries.length > 0
        ? html`<ol>${
          entries.map((entry) => html`<${Entry} key=${entry.key} entry=${entry} job=${job} />`)
        }</ol>`
        : html`<p class="small soft">${
          timeline === null ? failure ?? "Loading the timeline …" : "The job has no stored step."
        }</p>`}
    </section>
  `;
}

function Entry({ entry, job }) {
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
          html`<p class=${kind === "failure" ? "error" : "soft"}>${printable(text)}${
            until !== null &&
            html`, ${kind === "sleep" ? "ends" : "times out"} <${RelativeTime} time=${until} />`
          }</p>`}
        ${value !== null && html`<${Value} text=${JSON.stringify(value)} />`}
        ${entry.omittedBytes > 0 &&
          html`<${LargeValue} job=${job} name=${name} size=${entry.omittedBytes} />`}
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

/** The timeline omits a large value, which is fetched when it is opened. */
function LargeValue({ job: { group, address }, name, size }) {
  const [isOpen, setOpen] = useState(false);
  const path = `${groupPath(group)}/job/step?${new URLSearchParams({ address, name })}`;
  const read = async () => JSON.stringify((await readExactly(path)).value);
  const { answer, failure } = useResponse(isOpen ? path : null, null, { read });
  return html`
    <details onToggle=${(event) => setOpen(event.target.open)}>
      <summary class="soft">A value of ${bytes(size)}</summary>
      ${answer === null
        ? html`<${Waiting} failure=${failure} text="Loading the value …" />`
        : html`<${Body} title="Value" text=${answer} />`}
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
