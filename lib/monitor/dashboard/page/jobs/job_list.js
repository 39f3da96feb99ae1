// This module lists a queue's unfinished jobs in one state, and shows a single job by its address
// (`TOPIC/PARTITION/OFFSET`).

import { html } from "../preact.js";
import { readExactly } from "../store.js";
import { Failure, Note, options, Waiting } from "../shared/components.js";
import { formatInteger } from "../shared/formatters.js";
import { useResponse } from "../shared/requests.js";
import { BulkDialog, RETRY_LABELS } from "./job_forms.js";
import { findByAddress } from "./job_lookup.js";
import {
  AnyJobCard,
  JobPage,
  NOT_FOUND_HINT,
  POLL_INTERVAL_MS,
  SearchForm,
  useJobPages,
} from "./job_pages.js";
import { printable } from "./job_text.js";
import { KeyFilter } from "../queues/queue_keys.js";

const EMPTY_TEXTS = {
  ready: "No job waits for a worker.",
  running: "No job is running.",
  delayed: "No job is scheduled for later or waits for a retry.",
  suspended: "No job waits for a time, a signal or its children.",
  blocked: "No job waits for an earlier job with the same key.",
  dead: "No job has run out of attempts or was rejected.",
};

/** Lists the jobs of `jobKey`, or those of all keys if it is null. */
export function JobList({ queue, state, jobKey, actions }) {
  const { group, topics, counts } = queue;
  const fixed = { state, ...jobKey !== null && { key: jobKey } };
  const list = { route: "jobs", fixed, read: readExactly };
  const pages = useJobPages(group, list, actions.revision);
  const { search, page } = pages;
  return html`
    ${jobKey !== null && html`<${KeyFilter} group=${group} state=${state} jobKey=${jobKey} />`}
    <div class="row toolbar">
      <${SearchForm} label=${`Search ${state} jobs`} apply=${pages.applySearch}>
        ${topics.length > 1 && html`<select name="topic" aria-label="Topic">
          <option value="">All topics</option>${options(topics)}</select>`}
        <input type="search" name="error" aria-label="Error contains" placeholder="Error contains" />
      <//>
      ${search.job === undefined && page?.jobs.length > 0 && actions.mayConsume &&
        html`<${BulkButtons} queue=${queue} filter=${{
          ...fixed,
          ...search,
        }} actions=${actions} />`}
    </div>
    <${JobPage} group=${group} actions=${actions} pages=${pages} state=${state}
      empty=${jobKey === null ? EMPTY_TEXTS[state] : `No job with this key is ${state}.`} />
    ${state === "ready" && counts.unscanned > 0 && html`
      <p
        class="small soft">${formatInteger(
          counts.unscanned,
        )} messages are counted as ready, but are listed only once the queue has read them.</p>
    `}
  `;
}

function BulkButtons({ queue: { group, counts }, filter, actions }) {
  const isFiltered = Object.keys(filter).length > 1;
  const count = isFiltered ? null : counts[filter.state];
  const button = (verb, label) =>
    html`<button type="button" onClick=${() =>
      actions.open(BulkDialog, { group, verb, filter, count, hasSteps: actions.hasSteps })}>${
      label.replace("%", isFiltered ? "matching" : "all")
    }</button>`;
  return html`<span class="row push">
    ${
    filter.state in RETRY_LABELS &&
    button("retry", filter.state === "dead" ? "Retry %" : "Run % now")
  }
    ${button("cancel", "Cancel %")}</span>`;
}

/** Shows one job, and follows it through its states to its result. */
export function SingleJob({ queue: { group }, address, actions }) {
  const read = async (previous) =>
    document.hidden && previous
      ? previous
      : { job: await findByAddress(group, address, previous?.job) };
  const { answer, failure } = useResponse(address, POLL_INTERVAL_MS, read, actions.revision);
  if (answer === null) return html`<${Waiting} failure=${failure} text="Loading the job …" />`;
  return html`
    <${Failure} text=${failure} />
    ${answer.job === null
      ? html`<${Note} kind="empty">Job ${printable(address)} was not found. ${NOT_FOUND_HINT}<//>`
      : html`
        <ol class="job-list">
          <${AnyJobCard} job=${answer.job} group=${group} actions=${actions} showsState isOpen />
        </ol>
      `}
  `;
}
