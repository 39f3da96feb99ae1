// This module shows a search for jobs in all queues. Its URL is `#/search?FIELD=VALUE&…`, with the
// parameters of `GET /jobs/search`.

import { html, useEffect, useState } from "../preact.js";
import { callApi, ignoreBecause, readExactly, store } from "../store.js";
import { Failure, Note, Waiting } from "../shared/components.js";
import { formatTimestamp, linkTo, previewOf } from "../shared/formatters.js";
import { useResponse } from "../shared/requests.js";
import { countAttempts, Facts, Identity, moment } from "../jobs/job_card.js";
import { countJobs } from "../jobs/job_forms.js";
import { BulkRetryDialog, DeadChildren } from "../jobs/job_repair.js";
import { printable } from "../jobs/job_text.js";
import { timelinePath } from "../jobs/job_timeline.js";
import { abilitiesPath, useActions } from "../queues/queue_actions.js";
import { STATES } from "../queues/queue_list.js";
import { useQueues } from "../queues/queues.js";
import { BulkRerunDialog } from "../jobs/rerun_forms.js";
import { inputOf, outcomeOf, OUTCOMES, Successor } from "../jobs/result_card.js";
import { SearchFilters } from "./search_form.js";
import {
  bulkRerunOf,
  conditionsOf,
  continueSearch,
  NOTHING_FOUND,
  SEARCH_FIELDS,
} from "./search_pages.js";
import { ObstacleNote, stateClassOf } from "../jobs/job_lifetime.js";
import { suspensionReason, WAITING_STATES, waitReason } from "../jobs/wait_reasons.js";

const TITLES = {
  unscanned: "Not read yet",
  ...STATES,
  ...Object.fromEntries(Object.entries(OUTCOMES).map(([state, { title }]) => [state, title])),
};
/** Most searches have omissions of these kinds for many queues, so they are listed on request. */
const USUAL_OMISSIONS = ["no_history", "not_authorized"];
const OUTDATED = "This list shows the states from before your change. Choose Find to update it.";

/** What the last search has found, which is shown again when the user goes back to it. */
let lastSearch = null;

export function Search({ query }) {
  const { queues, failure } = useQueues();
  const [repetitions, setRepetitions] = useState(0);
  const [actions, actionsView] = useActions(query.toString());
  if (queues === null) return html`<${Waiting} failure=${failure} text="Loading the queues …" />`;
  const fields = Object.fromEntries(
    [...query].filter(([name, value]) => SEARCH_FIELDS.includes(name) && value !== ""),
  );
  const conditions = conditionsOf(fields, queues.flatMap(({ topics }) => topics));
  const repeat = () => {
    lastSearch = null;
    setRepetitions(repetitions + 1);
  };
  return html`
    <section class="card search">
      <div class="row"><h2>Find a job</h2><a class="small push" href="#/jobs">All queues</a></div>
      <${SearchFilters} key=${query.toString()} fields=${fields} states=${TITLES} repeat=${repeat}
        groups=${queues.map(({ group }) => group)} />
    </section>
    <${Results} key=${`${repetitions} ${query}`} conditions=${conditions} queues=${queues} actions=${actions} />
    ${actionsView}
  `;
}

/** Begins a search, or restores it from the entry of the browser's history that began it. */
function useSearch(conditions) {
  const [{ id, found: restored }] = useState(() =>
    lastSearch !== null && lastSearch.id === history.state?.search
      ? lastSearch
      : { id: Math.random(), found: NOTHING_FOUND }
  );
  const [state, setState] = useState({ found: restored, isBusy: false, failure: null });
  const [continuations, setContinuations] = useState(0);
  useEffect(() => {
    if (continuations === 0 && restored !== NOTHING_FOUND) return;
    history.replaceState({ search: id }, "");
    let isCancelled = false;
    const update = (fields) => isCancelled || setState((before) => ({ ...before, ...fields }));
    const run = async () => {
      const read = (request) => readExactly("/jobs/search", request);
      const before = { startedMs: Date.now() + store.offsetMs, ...state.found };
      for await (const found of continueSearch(before, conditions, read)) {
        if (isCancelled) return;
        lastSearch = { id, found };
        update({ found });
      }
    };
    update({ isBusy: true, failure: null });
    run().catch((error) => update({ failure: error.message }))
      .finally(() => update({ isBusy: false }));
    return () => isCancelled = true;
  }, [continuations]);
  return { ...state, proceed: () => setContinuations(continuations + 1) };
}

/** Reads the limits of the queues in which found jobs wait. Returns a function for a job's reason. */
function useWaitReasons(jobs, queues) {
  const waiting = jobs.filter(({ state }) => WAITING_STATES.includes(state));
  const groups = [...new Set(waiting.map(({ group }) => group))];
  const entryOf = (group) =>
    callApi(abilitiesPath(group)).then(
      ({ limits }) => [group, limits],
      ignoreBecause("the limits only refine a reason", [group, null]),
    );
  const read = async () => new Map(await Promise.all(groups.map(entryOf)));
  const { answer } = useResponse("limits", null, read, groups.join());
  return (job) => {
    const queue = queues.find(({ group }) => group === job.group);
    return queue && waitReason(job, queue, answer?.get(job.group) ?? null);
  };
}

function Results({ conditions, queues, actions }) {
  const { found, isBusy, failure, proceed } = useSearch(conditions);
  const { jobs, omissions, next } = found;
  const [firstRevision] = useState(actions.revision);
  const waitOf = useWaitReasons(jobs, queues);
  // A search finds only the jobs of queues that the user may consume.
  const jobActions = { ...actions, waitOf, mayConsume: true };
  const row = (job) => html`<${FoundJob} job=${job} actions=${jobActions} />`;
  const bulk = isBusy ? null : bulkRerunOf(conditions, found);
  const rerunAll = () => actions.open(BulkRerunDialog, { ...bulk, isComplete: next === null });
  const dead = jobs.filter(({ state }) => state === "dead");
  // Until the search has ended, any queue with dead jobs may have further matches.
  const candidates = next === null || "group" in conditions
    ? dead
    : [...dead, ...queues.filter(({ counts }) => counts.dead > 0)];
  const groups = [...new Set(candidates.map(({ group }) => group))].sort();
  const retryAll = () => actions.open(BulkRetryDialog, { groups, conditions });
  const count = jobs.reduce((sum, job) => sum + job.count, 0);
  return html`
    <section class="card search" aria-label="Found jobs">
      <div class="row">
        <h2>${next === undefined
          ? "Jobs"
          : `${countJobs(count)}${next === null ? "" : " so far"}`}</h2>
        <span class="row push">
          ${!isBusy && dead.length > 0 &&
            html`<button type="button" onClick=${retryAll}>Retry all dead</button>`}
          ${bulk !== null && html`<button type="button" onClick=${rerunAll}>Run all again</button>`}
        </span>
      </div>
      ${actions.revision > firstRevision && html`<${Note} kind="warning">${OUTDATED}<//>`}
      <${Omissions} omissions=${omissions} />
      ${jobs.length > 0 &&
        html`<ol class="job-list">${jobs.map(row)}</ol>`}
      ${jobs.length === 0 && next === null &&
        html`<${Note} kind="empty">No job matches the search.<//>`}
      <${Failure} text=${failure} />
      ${next !== null && html`
        <p class="row search-progress">
          <span class="soft" role="status">${isBusy ? "Searching …" : progressOf(found)}</span>
          <button type="button" disabled=${isBusy} onClick=${proceed}>${failure === null
            ? "Continue"
            : "Try again"}</button>
        </p>
      `}
    </section>
  `;
}

function progressOf({ searchedBackTo }) {
  if (searchedBackTo === null) return "";
  const [then, now] = [Date.parse(searchedBackTo), Date.now() + store.offsetMs].map(
    formatTimestamp,
  );
  const isToday = then.slice(0, 10) === now.slice(0, 10);
  return `Searched back to ${then.slice(isToday ? 11 : 0, 16)}.`;
}

function Omissions({ omissions }) {
  const { usual = [], other = [] } = Object.groupBy(
    omissions,
    ({ kind }) => USUAL_OMISSIONS.includes(kind) ? "usual" : "other",
  );
  const count = new Set(usual.map(({ group }) => group)).size;
  return html`
    ${other.map(({ message }) =>
      html`
        <div class="omission small">
          <${Note} kind="warning">${printable(message)}<//></div>
      `
    )}
    ${count > 0 && html`
      <details class="omissions small">
        <summary>${`Some jobs of ${count} queue${
          count === 1 ? "" : "s"
        } could not be searched`}</summary>
        <ul>${usual.map(({ message }) => html`<li>${printable(message)}</li>`)}</ul>
      </details>
    `}
  `;
}

/** Reads the timeline of a suspended job, and again after each action. The job may have finished. */
function useSuspension({ group, address, state }, revision) {
  const path = timelinePath(group, address);
  const read = () =>
    state === "suspended"
      ? readExactly(path).catch(ignoreBecause("the job may have finished", null))
      : null;
  return useResponse(path, null, read, revision).answer;
}

function FoundJob({ job, actions }) {
  const timeline = useSuspension(job, actions.revision);
  const { group, state, count, attempts, errors, ended_at: endedAt } = job;
  const facts = [
    html`in <a href=${linkTo("jobs", group)}>${group}</a>`,
    timeline === null ? actions.waitOf(job) : suspensionReason(timeline),
    count > 1 && `${countJobs(count)} in a row`,
    endedAt === null
      ? moment("sent", job.time)
      : moment(state === "dead" ? "died" : "finished", endedAt),
    state === "delayed" && moment("runs", job.ready_at),
    attempts > 1 && countAttempts(attempts),
  ];
  const title = job.superseded ? outcomeOf(job).title : TITLES[state];
  return html`
    <li class="job ${state in STATES ? stateClassOf(job) : `outcome-${state}`}">
      <div class="row">
        <${Identity} job=${job} group=${group} stateTitle=${title} />
        <${Facts} facts=${facts} />
      </div>
      ${timeline !== null &&
        html`<${DeadChildren} job=${job} timeline=${timeline} isListed actions=${actions} />`}
      <${ObstacleNote} obstacle=${job.obstacle} />
      <p class="preview mono">${previewOf(inputOf(job))}</p>
      ${errors.length > 0 && job.obstacle?.kind !== "held" &&
        errors.at(-1).message !== job.obstacle?.reason &&
        html`<p class="preview error">${previewOf({ text: errors.at(-1).message })}</p>`}
      <${Successor} job=${job} group=${group} />
    </li>
  `;
}
