// This module holds what the lists of unfinished and finished jobs share: the search, the paging,
// and the choice of the job that is open.

import { html, useState } from "../preact.js";
import { store } from "../store.js";
import { Note, Waiting } from "../shared/components.js";
import { useResponse } from "../shared/requests.js";
import { changeQuery, currentQuery } from "../shared/route.js";
import { time } from "../shared/times.js";
import { JobCard } from "./job_card.js";
import { findJob } from "./job_lookup.js";
import { groupPath } from "../queues/queues.js";
import { ResultCard } from "./result_card.js";

const PAGE_SIZE = 20;
/** Looking up a job may search the history, so it waits for this pause in the typing. */
const TYPING_MS = 300;
export const POLL_INTERVAL_MS = 2_000;

export const notFoundHint = ({ denial }) =>
  `A finished job is found only while its result or its history is kept. ${denial ?? ""}`;

const withoutEmpty = (fields) =>
  Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== ""));

/**
 * Polls the current page of a list. `route` is the list's path below that of the group, `fixed` holds
 * the parameters that the user cannot change, and `filters` names those that the URL holds. `read`
 * fetches a path, and returns its `jobs` and `next`. A search for an id or an address (`job`)
 * replaces the list, and looks in all states.
 */
export function useJobPages(group, { route, fixed = {}, filters, read }) {
  const query = currentQuery();
  const search = withoutEmpty(
    Object.fromEntries([...filters, "job"].map((name) => [name, query.get(name)?.trim() ?? ""])),
  );
  /** The position after which each visited page starts. The last entry belongs to the shown page. */
  const starts = ["", ...query.get("pages")?.split(" ") ?? []];
  const parameters = withoutEmpty({ ...fixed, ...search, after: starts.at(-1), limit: PAGE_SIZE });
  const path = `${groupPath(group)}/${route}?${new URLSearchParams(parameters)}`;
  /** The job that is expanded, and its page, which must not change while the user reads it. */
  const [opened, setOpened] = useState(null);
  const poll = async (previous, signal) => {
    if (search.job === undefined) return await read(path);
    if (previous === undefined) await new Promise((resolve) => setTimeout(resolve, TYPING_MS));
    signal.throwIfAborted();
    const job = await findJob(group, search.job, previous && (previous.jobs[0] ?? null));
    return { jobs: job === null ? [] : [job], next: null };
  };
  const { answer, atMs, failure } = useResponse(path, POLL_INTERVAL_MS, { read: poll });
  const version = `${store.revision} ${path}`;
  const frozen = answer !== null && opened?.version === version ? opened : null;
  const page = frozen?.page ?? answer;
  return {
    page,
    failure,
    search,
    starts,
    frozen,
    toggle: (address) =>
      setOpened(frozen?.address === address ? null : { page, atMs, version, ...frozen, address }),
  };
}

/** Shows a job of `group` in any state. */
export function AnyJobCard({ job, group, ...properties }) {
  const Card = job.isFinished ? ResultCard : JobCard;
  return html`<${Card} job=${{ ...job, group }} ...${properties} />`;
}

/**
 * Shows the page that `useJobPages` has returned. Jobs in another state than `state` are labelled
 * with theirs. `empty` is shown if the list has no job and the user is not searching.
 */
export function JobPage({ group, abilities, pages, state, empty }) {
  const { page, failure, search, starts, frozen, toggle } = pages;
  if (page === null) return html`<${Waiting} failure=${failure} text="Loading the jobs …" />`;
  const card = (job) =>
    html`
      <${AnyJobCard} key=${job.address} job=${job} group=${group} abilities=${abilities}
        showsState=${job.state !== state} isOpen=${frozen?.address === job.address}
        toggle=${() => toggle(job.address)} />
    `;
  const setStarts = (visited) => changeQuery({ pages: visited.slice(1).join(" ") });
  const absence = page.next !== null || starts.length > 1
    ? "This page has no matching job."
    : search.job !== undefined
    ? `No job with this id or address was found. ${notFoundHint(abilities)}`
    : Object.keys(search).length > 0
    ? "No job matches the search."
    : empty;
  return html`
    ${page.warnings?.map((warning) => html`<p class="small soft">${warning}.</p>`)}
    ${page.jobs.length === 0
      ? html`<${Note} kind="empty">${absence}<//>`
      : html`<ol class="job-list">${page.jobs.map(card)}</ol>`}
    <${Pages} starts=${starts} next=${page.next} setStarts=${setStarts}
      frozenMs=${frozen?.atMs} />
  `;
}

/**
 * Returns the properties of a control that filters a list. It applies at each keystroke, so that a
 * button never acts on another filter than the one that the user sees.
 */
export function filterControl(name) {
  const onInput = ({ target }) => changeQuery({ [name]: target.value, pages: "" });
  return { name, value: currentQuery().get(name) ?? "", onInput };
}

/** Shows the filters `children`, followed by the field for an id or an address. */
export function SearchForm({ label, children }) {
  return html`
    <div class="row" role="search" aria-label=${label}>
      ${children}
      <input type="search" class="long" aria-label="Id or address" placeholder="Id or address"
        ...${filterControl("job")} />
    </div>
  `;
}

export function Pages({ starts, next, setStarts, frozenMs }) {
  return html`<div class="row pages" data-repeats>
    ${
    frozenMs &&
    html`<span class="small soft">${`The list is from ${
      time(frozenMs)
    }, and is not updated while a job is open.`}</span>`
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
