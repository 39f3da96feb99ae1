// This module lists queues (work groups): as a table on the overview, as cards on the Jobs page, and
// as the navigation beside one queue.

import { html, useMemo, useState } from "../preact.js";
import { Reason } from "../cluster/findings.js";
import { recentCompletions } from "./job_chart.js";
import { useHistory } from "../history/past.js";
import { Badge, Note } from "../shared/components.js";
import { counted, duration, formatCompact, formatInteger, linkTo } from "../shared/formatters.js";
import {
  byUrgency,
  jobsIn,
  needsAttention,
  oldestReadyAgeMs,
  summaryOf,
  waitingJobs,
} from "./queue_health.js";
import { SearchBox } from "../search/search_form.js";

/** The states of a job with their titles, in the order in which they are shown. */
export const STATES = {
  ready: "Ready",
  running: "Running",
  delayed: "Delayed",
  suspended: "Suspended",
  blocked: "Blocked",
  dead: "Dead",
};

/** Only ordered groups have blocked jobs, and only groups with steps have suspended ones. */
export const isShown = (state, counts) =>
  counts[state] > 0 || (state !== "blocked" && state !== "suspended");

const shownStates = (queues) =>
  Object.keys(STATES).filter((state) => queues.some(({ counts }) => isShown(state, counts)));

/** Returns the numbers of the unfinished jobs of all queues, as text. */
export function totalsOf(queues) {
  const total = (state) => queues.reduce((sum, { counts }) => sum + jobsIn(state, counts), 0);
  return shownStates(queues).map((state) => `${formatInteger(total(state))} ${state}`).join(", ");
}

/** The number of cards or links that are drawn. Further queues are found by searching. */
const MAX_LISTED = 100;
const MAX_LINKS_WITHOUT_SEARCH = 8;

export function HealthBadges({ health: { badges } }) {
  return html`<span class="badges">${
    badges.map(({ level, label }) => html`<${Badge} key=${label} state=${level}>${label}<//>`)
  }</span>`;
}

/** Shows a count as a link to its jobs. */
function Count({ queue: { group, counts }, state }) {
  const count = jobsIn(state, counts);
  return count === 0
    ? html`<span class="soft">0</span>`
    : html`<a href=${linkTo("jobs", group, state)}>${formatInteger(count)}</a>`;
}

/** Shows the most urgent queues on the overview, each with those of `findings` that are about it. */
export function QueueSummary({ queues, findings }) {
  const { title, rows } = summaryOf(queues);
  const details = ({ group }) =>
    findings.filter(({ queue }) => queue?.group === group).map((finding) =>
      html`
        <tr key=${`${group} ${finding.code} ${finding.subject}`} class="finding">
          <td colspan=${2 + figures.length}>
            <p>${finding.text}.</p>
            <${Reason} ...${finding} />
          </td>
        </tr>
      `
    );
  const figures = [
    ...shownStates(rows).map((state) => [
      STATES[state],
      (queue) => html`<${Count} queue=${queue} state=${state} />`,
    ]),
    ["Longest wait", ({ counts }) => duration(oldestReadyAgeMs(counts))],
    ["Workers", ({ workers }) => formatInteger(workers)],
  ];
  const line = (queue) =>
    html`<tr key=${queue.group}>
      <th scope="row"><a href=${linkTo("jobs", queue.group)}>${queue.label}</a></th>
      <td><${HealthBadges} health=${queue.health} /></td>
      ${
      figures.map(([name, cell]) => html`<td class="number" data-title=${name}>${cell(queue)}</td>`)
    }
    </tr>`;
  return html`
    <section class="card queue-summary ${needsAttention(rows[0])
      ? rows[0].health.level
      : ""}" aria-label="Queues">
      <div class="row"><h2>${title}</h2>
        <a class="push small" href="#/jobs">${queues.length > rows.length
          ? `All ${formatInteger(queues.length)} queues`
          : "Jobs"}</a></div>
      <table>
        <thead>
          <tr><th>Queue</th><th>State</th>${figures.map(([name]) =>
            html`<th class="number">${name}</th>`
          )}</tr>
        </thead>
        <tbody>${rows.flatMap((queue) => [line(queue), ...details(queue)])}</tbody>
      </table>
    </section>
  `;
}

/** Returns the queues whose name or topics contain the search text, and the search field. */
function useSearch(queues) {
  const [text, setText] = useState("");
  const term = text.trim().toLowerCase();
  const matches = queues.filter(({ label, topics }) =>
    [label, ...topics].some((name) => name.toLowerCase().includes(term))
  );
  const field = html`
    <input type="search" aria-label="Filter queues" placeholder="Filter queues"
      value=${text} onInput=${(event) => setText(event.target.value)} />
  `;
  const rest = matches.length > MAX_LISTED &&
    html`<p class="small soft">Filter to find the other ${
      formatInteger(matches.length - MAX_LISTED)
    }.</p>`;
  return { matches: matches.slice(0, MAX_LISTED), field, rest };
}

export function QueueCards({ queues }) {
  const { matches, field, rest } = useSearch(byUrgency(queues));
  const { moments } = useHistory();
  return html`
    <${SearchBox} />
    <div class="row"><h2>Queues</h2>
      <span class="small soft">${totalsOf(queues)}</span>
      <span class="push">${field}</span></div>
    ${matches.length === 0 && html`<${Note} kind="empty">No queue matches the search.<//>`}
    <section class="queue-cards" aria-label="Queues">${matches.map((queue) =>
      html`<${QueueCard} key=${queue.group} queue=${queue} moments=${moments} />`
    )}</section>
    ${rest}
  `;
}

function QueueCard({ queue, moments }) {
  const completed = useMemo(() => recentCompletions(moments, queue), [moments, queue]);
  const { group, label, topics, workers, counts, health } = queue;
  const states = Object.keys(STATES).filter((state) => isShown(state, counts));
  const waitMs = oldestReadyAgeMs(counts);
  return html`
    <article class="card queue-card">
      <div class="row"><h3><a href=${linkTo("jobs", group)}>${label}</a></h3>
        <span class="push"><${HealthBadges} health=${health} /></span></div>
      <p class="small soft">${topics.join(", ")} · ${counted(workers, "worker")}${waitMs === null
        ? ""
        : ` · longest wait ${duration(waitMs)}`}</p>
      <${StateBar} counts=${{ ...counts, completed }} />
      <p class="small soft completions"><i class="dot completed"></i> ${completed === 0
        ? "None recorded as"
        : html`At least <a href=${linkTo("jobs", group, "completed")}>${
          formatInteger(completed)
        }</a>`} completed recently</p>
      <dl class="counts">${states.map((state) =>
        html`
          <div key=${state}>
            <dt><i class="dot ${state}"></i> ${STATES[state]}</dt>
            <dd>
              <${Count} queue=${queue} state=${state} />
            </dd>
          </div>
        `
      )}</dl>
    </article>
  `;
}

/** Draws the share of each state. A state with few jobs keeps a visible width. */
function StateBar({ counts }) {
  return html`<div class="state-bar" aria-hidden="true">${
    ["completed", ...Object.keys(STATES)].filter((state) => counts[state] > 0).map((state) =>
      html`<i key=${state} class=${state} style=${{ flexGrow: counts[state] }}></i>`
    )
  }</div>`;
}

/** Lists the queues by name, so that a link does not move when a queue's health changes. */
export function QueueLinks({ queues, chosen }) {
  const { matches, field, rest } = useSearch(
    queues.toSorted((left, right) =>
      left.group.localeCompare(right.group, "en", { numeric: true })
    ),
  );
  return html`
    <nav class="card queue-links" aria-label="Queues">
      <a href="#/jobs">← All queues</a>
      <${SearchBox} />
      ${queues.length > MAX_LINKS_WITHOUT_SEARCH && field}
      ${matches.map(({ group, label, paused, counts, health }) =>
        html`
          <a key=${group} class="queue" href=${linkTo("jobs", group)}
            aria-current=${group === chosen ? "true" : undefined}>
                    <span class="name">${label}</span>
                    ${health.problems.length > 0 || paused
                      ? html`<${Badge} state=${health.level}>${health.label}${
                        paused && health.label !== "paused" && ", paused"
                      }<//>`
                      : html`<span class="small" title="Ready jobs">${
                        formatCompact(waitingJobs(counts))
                      }</span>`}
                  </a>
        `
      )}
      ${rest}
    </nav>
  `;
}
