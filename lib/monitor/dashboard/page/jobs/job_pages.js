// This module holds what the lists of unfinished and finished jobs share: the search, the paging,
// and the choice of the job that is open.

import { html, useEffect, useState } from "../preact.js";
import { Failure, Note, Waiting } from "../shared/components.js";
import { useResponse } from "../shared/requests.js";
import { JobCard } from "./job_card.js";
import { findJob } from "./job_lookup.js";
import { groupPath } from "../queues/queues.js";
import { ResultCard } from "./result_card.js";

const PAGE_SIZE = 20;
export const POLL_INTERVAL_MS = 2_000;

export const NOT_FOUND_HINT =
  "A finished job is found only while its result or its history is kept.";

const withoutEmpty = (fields) =>
  Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== ""));

/**
 * Polls the current page of a list. `route` is the list's path below that of the group, and `fixed`
 * holds the parameters that the user cannot change. `read` fetches a path, and returns its `jobs`
 * and `next`. A search for an id or an address replaces the list, and looks in all states.
 */
export function useJobPages(group, { route, fixed = {}, read }, revision) {
  const [search, setSearch] = useState({});
  /** The position after which each visited page starts. The last entry belongs to the shown page. */
  const [starts, setStarts] = useState([""]);
  /** The job that is expanded, and its page, which must not change while the user reads it. */
  const [opened, setOpened] = useState(null);
  useEffect(() => setOpened(null), [revision, starts]);
  const query = withoutEmpty({ ...fixed, ...search, after: starts.at(-1), limit: PAGE_SIZE });
  const path = `${groupPath(group)}/${route}?${new URLSearchParams(query)}`;
  const poll = async (previous) => {
    if (document.hidden && previous !== undefined) return previous;
    if (search.job === undefined) return await read(path);
    const job = await findJob(group, search.job, previous && (previous.jobs[0] ?? null));
    return { jobs: job === null ? [] : [job], next: null };
  };
  const { answer, failure } = useResponse(path, POLL_INTERVAL_MS, poll, revision);
  const page = opened?.page ?? answer;
  return {
    page,
    failure,
    search,
    starts,
    setStarts,
    openAddress: opened?.address ?? null,
    toggle: (address) => setOpened(opened?.address === address ? null : { address, page }),
    applySearch(fields) {
      setSearch(fields);
      setStarts([""]);
    },
  };
}

/** Shows a job in any state. */
export function AnyJobCard(properties) {
  return html`<${properties.job.isFinished ? ResultCard : JobCard} ...${properties} />`;
}

/**
 * Shows the page that `useJobPages` has returned. Jobs in another state than `state` are labelled
 * with theirs. `empty` is shown if the list has no job and the user is not searching.
 */
export function JobPage({ group, actions, pages, state, empty }) {
  const { page, failure, search, starts, setStarts, openAddress, toggle } = pages;
  if (page === null) return html`<${Waiting} failure=${failure} text="Loading the jobs …" />`;
  const card = (job) =>
    html`
      <${AnyJobCard} key=${job.address} job=${job} group=${group} actions=${actions}
        showsState=${job.state !== state} isOpen=${openAddress === job.address}
        toggle=${() => toggle(job.address)} />
    `;
  const absence = page.next !== null || starts.length > 1
    ? "This page has no matching job."
    : search.job !== undefined
    ? `No job with this id or address was found. ${NOT_FOUND_HINT}`
    : Object.keys(search).length > 0
    ? "No job matches the search."
    : empty;
  return html`
    <${Failure} text=${failure} />
    ${page.warnings?.map((warning) => html`<p class="small soft">${warning}.</p>`)}
    ${page.jobs.length === 0
      ? html`<${Note} kind="empty">${absence}<//>`
      : html`<ol class="job-list">${page.jobs.map(card)}</ol>`}
    <${Pages} starts=${starts} next=${page.next} setStarts=${setStarts}
      isFrozen=${openAddress !== null} />
  `;
}

/** Shows the fields `children`, followed by the field for an id or an address. */
export function SearchForm({ label, apply, children }) {
  const applyForm = (form) => {
    const fields = [...new FormData(form)].map(([name, value]) => [name, value.trim()]);
    apply(withoutEmpty(Object.fromEntries(fields)));
  };
  const submit = (event) => {
    event.preventDefault();
    applyForm(event.target);
  };
  const input = ({ target }) => {
    if (target.tagName === "SELECT" || target.value === "") applyForm(target.form);
  };
  return html`
    <form class="row" role="search" aria-label=${label} onSubmit=${submit} onInput=${input}>
      ${children}
      <input type="search" name="job" class="long" aria-label="Id or address" placeholder="Id or address" />
      <button>Search</button>
    </form>
  `;
}

export function Pages({ starts, next, setStarts, isFrozen }) {
  return html`<div class="row pages">
    ${
    isFrozen && html`<span class="small soft">The list is not updated while a job is open.</span>`
  }
    ${
    (starts.length > 1 || next !== null) && html`<span class="row push">
      <button type="button" disabled=${starts.length === 1}
        onClick=${() => setStarts(starts.slice(0, -1))}>Previous</button>
      <span class="small soft">Page ${starts.length}</span>
      <button type="button" disabled=${next === null}
        onClick=${() => setStarts([...starts, next])}>Next</button></span>`
  }
  </div>`;
}
