// This module shows a search for jobs in all queues. Its URL is `#/search?FIELD=VALUE&…`, with the
// parameters of `GET /jobs/search`.

import { html, useState } from "../preact.js";
import { callApi, groupLabel, ignoreBecause, readExactly, serverNowMs, store } from "../store.js";
import { openDialog } from "../shared/actions.js";
import { Failure, Note, Waiting } from "../shared/components.js";
import { counted, linkTo, previewOf } from "../shared/formatters.js";
import { useResponse } from "../shared/requests.js";
import { time } from "../shared/times.js";
import { failuresText } from "../jobs/attempts.js";
import { Facts, Identity, moment } from "../jobs/job_card.js";
import { DeadChildren } from "../jobs/job_repair.js";
import { printable, textOf } from "../jobs/job_text.js";
import { useTimeline } from "../jobs/job_timeline.js";
import { abilitiesPath } from "../queues/abilities.js";
import { STATES } from "../queues/queue_list.js";
import { useQueues } from "../queues/queues.js";
import { inputOf, outcomeOf, OUTCOMES, Successor } from "../jobs/result_card.js";
import { BulkRerunDialog, BulkRetryDialog } from "./search_actions.js";
import { SearchFilters } from "./search_form.js";
import {
  bulkRerunOf,
  conditionsOf,
  continueSearch,
  excerptOf,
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

export function Search({ query }) {
  const { queues, failure } = useQueues();
  const [repetitions, setRepetitions] = useState(0);

  if (queues === null) return html`<${Waiting} failure=${failure} text="Loading the queues …" />`;
  const fields = Object.fromEntries(
    [...query].filter(([name, value]) => SEARCH_FIELDS.includes(name) && value !== ""),
  );
  const conditions = conditionsOf(fields, queues.flatMap(({ topics }) => topics));
  const repeat = () => setRepetitions(repetitions + 1);
  return html`
    <section class="card search">
      <div class="row"><h2>Find a job</h2><a class="small push" href="#/jobs">All queues</a></div>
      <${SearchFilters} key=${query.toString()} fields=${fields} states=${TITLES} repeat=${repeat}
        groups=${queues.map(({ group }) => group)} />
    </section>
    <${Results} key=${`${repetitions} ${query}`} conditions=${conditions} queues=${queues} />
  `;
}

/** `reload` continues the search. After an action, it begins again. */
function useSearch(conditions) {
  const read = (previous) => {
    const { revision } = store;
    const before = previous?.revision === revision
      ? previous
      : { ...NOTHING_FOUND, startedMs: serverNowMs(), revision };
    return continueSearch(before, conditions, (request) => readExactly("/jobs/search", request));
  };
  return useResponse("search", null, { read });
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
  const { answer } = useResponse("limits", null, { read, version: groups.join() });
  return (job) => {
    const queue = queues.find(({ group }) => group === job.group);
    return queue && waitReason(job, queue, answer?.get(job.group) ?? null);
  };
}

function Results({ conditions, queues }) {
  const { answer: found, failure, isLoading, reload } = useSearch(conditions);
  const { jobs, omissions, next, searchedBackTo } = found ?? NOTHING_FOUND;
  const waitOf = useWaitReasons(jobs, queues);
  const row = (job) => html`<${FoundJob} job=${job} term=${conditions.text} waitOf=${waitOf} />`;
  const rerun = found && bulkRerunOf(conditions, found);
  const button = (label, View, properties) =>
    html`<button type="button" onClick=${() => openDialog(View, properties)}>${label}</button>`;
  const count = counted(jobs.reduce((sum, job) => sum + job.count, 0), "job");
  const isEmpty = jobs.length === 0 && next === null;
  const absence = omissions.length === 0
    ? "No job matches the search."
    : "No match was found, but some jobs could not be searched.";
  const progress = searchedBackTo && `Searched back to ${time(Date.parse(searchedBackTo))}.`;
  return html`
    <section class="card search" aria-label="Found jobs">
      <div class="row">
        <h2>${found === null ? "Jobs" : `${count}${next === null ? "" : " so far"}`}</h2>
        ${found && html`<span class="small soft">as of ${time(found.startedMs)}</span>`}
        <span class="row push">
          ${jobs.some(({ state }) => state === "dead") &&
            button("Retry all dead", BulkRetryDialog, { conditions })}
          ${rerun && button("Run all again", BulkRerunDialog, rerun)}
        </span>
      </div>
      ${isEmpty && html`<${Note} kind="empty">${absence}<//>`}
      <${Omissions} omissions=${omissions} isOpen=${isEmpty} />
      ${jobs.length > 0 && html`<ol class="job-list">${jobs.map(row)}</ol>`}
      <${Failure} text=${failure} />
      ${(next !== null || failure !== null) && html`
        <p class="row search-progress">
          <span class="soft" role="status">${isLoading ? "Searching …" : progress}</span>
          <button type="button" disabled=${isLoading} onClick=${reload}>${failure === null
            ? "Continue"
            : "Try again"}</button>
        </p>
      `}
    </section>
  `;
}

function Omissions({ omissions, isOpen }) {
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
      <details class="omissions small" open=${isOpen}>
        <summary>${`Some jobs of ${counted(count, "queue")} could not be searched`}</summary>
        <ul>${usual.map(({ message }) => html`<li>${printable(message)}</li>`)}</ul>
      </details>
    `}
  `;
}

/** Shows the beginning of a value, or the part around the search's text if it has that. */
function Line({ label, body, term, kind }) {
  const excerpt = term && typeof body.text === "string" ? excerptOf(body.text, term) : null;
  const content = excerpt === null
    ? previewOf(body)
    : html`${printable(excerpt.before)}<mark>${printable(excerpt.match)}</mark>${
      excerpt.after && previewOf({ text: excerpt.after })
    }`;
  return html`<p class="preview ${kind}">${
    label && html`<span class="soft">${`${label}: `}</span>`
  }${content}</p>`;
}

/** Returns the job's input, its result or its current error, and any other error that matches. */
function linesOf(job, term) {
  const { state, result, errors, obstacle } = job;
  const last = errors.at(-1)?.message;
  const isFailing = last !== undefined && state !== "done" && obstacle?.kind !== "held" &&
    last !== obstacle?.reason;
  const matching = term &&
    errors.flatMap(({ message, stack }) => [message, stack ?? ""]).findLast((text) =>
      excerptOf(text, term)
    );
  return [
    { body: inputOf(job), kind: "mono" },
    result !== null && { label: "Result", body: { text: textOf(result) }, kind: "mono result" },
    isFailing && { body: { text: last }, kind: "error" },
    matching && !(isFailing && excerptOf(last, term)) &&
    { label: "In a failed attempt", body: { text: matching }, kind: "small" },
  ].filter(Boolean);
}

function FoundJob({ job, term, waitOf }) {
  const { answer: timeline } = useTimeline(job, false, true);
  const { group, state, count, ended_at: endedAt } = job;
  const facts = [
    html`in <a href=${linkTo("jobs", group)}>${groupLabel(group)}</a>`,
    timeline === null ? waitOf(job) : suspensionReason(timeline),
    count > 1 && `${counted(count, "job")} in a row`,
    endedAt === null
      ? moment("sent", job.time)
      : moment(state === "dead" ? "died" : "finished", endedAt),
    state === "delayed" && moment("runs", job.ready_at),
    failuresText(job),
  ];
  const title = job.superseded ? outcomeOf(job).title : TITLES[state];
  // A search finds only the jobs of queues that the user may consume, so a retry is allowed.
  return html`
    <li class="job ${state in STATES ? stateClassOf(job) : `outcome-${state}`}">
      <div class="row">
        <${Identity} job=${job} stateTitle=${title} />
        <${Facts} facts=${facts} />
      </div>
      ${timeline !== null &&
        html`<${DeadChildren} job=${job} timeline=${timeline} isListed mayRetry />`}
      <${ObstacleNote} obstacle=${job.obstacle} />
      ${linesOf(job, term).map((line) => html`<${Line} ...${line} term=${term} />`)}
      <${Successor} job=${job} />
    </li>
  `;
}
