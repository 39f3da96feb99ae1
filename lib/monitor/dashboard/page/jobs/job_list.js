// This module lists a queue's unfinished jobs in one state, and shows a single job by its address
// (`TOPIC/PARTITION/OFFSET`).

import { html } from "../preact.js";
import { readExactly } from "../store.js";
import { openDialog } from "../shared/actions.js";
import { Note, options, Waiting } from "../shared/components.js";
import { counted } from "../shared/formatters.js";
import { useResponse } from "../shared/requests.js";
import { BULK_RETRIES, BulkDialog, isFiltered } from "./bulk_changes.js";
import { findByAddress } from "./job_lookup.js";
import {
  AnyJobCard,
  filterControl,
  JobPage,
  notFoundHint,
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
export function JobList({ queue, state, jobKey, abilities }) {
  const { group, topics, counts } = queue;
  const fixed = { state, ...jobKey !== null && { key: jobKey } };
  const list = { route: "jobs", fixed, filters: ["topic", "error"], read: readExactly };
  const pages = useJobPages(group, list);
  const { search, page } = pages;
  return html`
    ${jobKey !== null && html`<${KeyFilter} group=${group} state=${state} jobKey=${jobKey} />`}
    <div class="row toolbar">
      <${SearchForm} label=${`Search ${state} jobs`}>
        ${topics.length > 1 && html`<select ...${filterControl("topic")} aria-label="Topic">
          <option value="">All topics</option>${options(topics)}</select>`}
        <input type="search" ...${filterControl(
          "error",
        )} aria-label="Error contains" placeholder="Error contains" />
      <//>
      ${search.job === undefined && page?.jobs.length > 0 && abilities.mayConsume &&
        html`<${BulkButtons} queue=${queue} filter=${{
          ...fixed,
          ...search,
        }} abilities=${abilities} />`}
    </div>
    <${JobPage} group=${group} abilities=${abilities} pages=${pages} state=${state}
      empty=${jobKey === null ? EMPTY_TEXTS[state] : `No job with this key is ${state}.`} />
    ${state === "ready" && counts.unscanned > 0 && html`
      <p
        class="small soft">${`The count of ready jobs includes ${
          counted(counts.unscanned, "message")
        } that the queue has not read yet, and cannot list.`}</p>
    `}
  `;
}

function BulkButtons({ queue: { group }, filter, abilities: { hasSteps } }) {
  const button = (verb, label) =>
    html`<button type="button" onClick=${() =>
      openDialog(BulkDialog, { group, verb, filter, hasSteps })}>${
      label.replace("%", isFiltered(filter) ? "matching" : "all")
    }</button>`;
  return html`<span class="row push">
    ${filter.state in BULK_RETRIES && button("retry", BULK_RETRIES[filter.state].label)}
    ${button("cancel", "Cancel %")}</span>`;
}

/** Shows one job, and follows it through its states to its result. */
export function SingleJob({ queue: { group }, address, abilities }) {
  const read = async (previous) => ({ job: await findByAddress(group, address, previous?.job) });
  const { answer, failure } = useResponse(address, POLL_INTERVAL_MS, { read });
  if (answer === null) return html`<${Waiting} failure=${failure} text="Loading the job …" />`;
  if (answer.job === null) {
    const text = `Job ${printable(address)} was not found. ${notFoundHint(abilities)}`;
    return html`<${Note} kind="empty">${text}<//>`;
  }
  return html`
    <ol class="job-list">
      <${AnyJobCard} job=${answer.job} group=${group} abilities=${abilities} showsState isOpen />
    </ol>
  `;
}
