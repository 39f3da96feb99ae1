// This module lists the schedules of a queue's topics, and adds, changes, pauses and deletes them.

import { html } from "../preact.js";
import { callApi } from "../store.js";
import { attempt, openDialog } from "../shared/actions.js";
import { changeQuery, currentQuery } from "../shared/route.js";
import { timeInZone } from "../shared/times.js";
import { formatSeconds } from "../jobs/job_text.js";

import { Failure, Note, options, RelativeTime, Waiting } from "../shared/components.js";
import { bodyOf, formatInteger, previewOf } from "../shared/formatters.js";
import { useResponse } from "../shared/requests.js";
import { Dialog, Field } from "../shared/dialog.js";
import { MessageFields, messageOf, PriorityField, TopicField } from "../jobs/job_forms.js";
import { Pages } from "../jobs/job_pages.js";

const POLL_INTERVAL_MS = 5_000;
const PAGE_SIZE = 20;

const schedulesPath = (topic) => `/topics/${encodeURIComponent(topic)}/schedules`;
const schedulePath = ({ topic, name }) => `${schedulesPath(topic)}/${encodeURIComponent(name)}`;

/** Reads the schedules of all topics. The user may lack the permission for some of the topics. */
async function readSchedules(topics) {
  const results = await Promise.all(topics.map((topic) =>
    callApi(schedulesPath(topic)).then(
      ({ schedules }) => ({ schedules }),
      (error) => {
        if (error.code !== "not_authorized") throw error;
        return { schedules: [], failure: error.message };
      },
    )
  ));
  return {
    schedules: results.flatMap(({ schedules }) => schedules),
    failure: results.find(({ failure }) => failure)?.failure ?? null,
  };
}

/**
 * Returns one page of the schedules whose name, topic, expression or body contains `text`. Those
 * that cannot send come first. If the page at `start` no longer exists, the last one is returned.
 */
export function schedulePage(schedules, text, start) {
  const term = text.trim().toLowerCase();
  const matches = schedules.filter(({ name, topic, cron, message }) =>
    [name, topic, cron, message].some((field) => field?.toLowerCase().includes(term))
  ).sort((left, right) => Number(!left.problem) - Number(!right.problem));
  const pageCount = Math.max(1, Math.ceil(Math.min(matches.length, start + 1) / PAGE_SIZE));
  const starts = Array.from({ length: pageCount }, (_, page) => page * PAGE_SIZE);
  const end = starts.at(-1) + PAGE_SIZE;
  const next = end < matches.length ? end : null;
  return { shown: matches.slice(starts.at(-1), end), count: matches.length, starts, next };
}

export function Schedules({ queue: { group, topics }, abilities: { sendableTopics } }) {
  const query = currentQuery();
  const [text, start] = [query.get("text") ?? "", Number(query.get("start")) || 0];
  const read = () => readSchedules(topics);
  const { answer, failure: readFailure } = useResponse(topics.join(), POLL_INTERVAL_MS, { read });
  if (answer === null) {
    return html`<${Waiting} failure=${readFailure} text="Loading the schedules …" />`;
  }
  const { schedules, failure } = answer;
  const { shown, count, starts, next } = schedulePage(schedules, text, start);
  const add = () => openDialog(ScheduleDialog, { topics: sendableTopics, schedule: null });
  const sharing =
    "A schedule belongs to its topic, so all subscriptions of that topic run its jobs.";
  return html`
    ${topics.some((topic) => group.startsWith(`${topic}.`)) &&
      html`<p class="small soft">${sharing}</p>`}
    <div class="row toolbar">
      <input type="search" class="long" aria-label="Search schedules" placeholder="Search schedules"
        value=${text} onInput=${(event) => changeQuery({ text: event.target.value, start: "" })} />
      <span class="small soft" role="status">${schedules.length === 0
        ? "A schedule adds a job to the queue at each tick."
        : `${formatInteger(count)} of ${formatInteger(schedules.length)}`}</span>
      ${sendableTopics.length > 0 &&
        html`<button type="button" class="push" onClick=${add}>Add a schedule</button>`}</div>
    <${Failure} text=${failure} />
    ${schedules.length === 0
      ? failure === null &&
        html`<${Note} kind="empty">This queue has no schedules.<//>`
      : html`<ol class="job-list">${
        shown.map((schedule) =>
          html`
            <${Schedule} key=${schedulePath(schedule)} schedule=${schedule}
              mayChange=${sendableTopics.includes(schedule.topic)} />
          `
        )
      }</ol>`}
    <${Pages} starts=${starts} next=${next}
      setStarts=${(visited) => changeQuery({ start: visited.at(-1) || "" })} />
  `;
}

function Schedule({ schedule, mayChange }) {
  const { name, topic, cron, zone, next_at: next, last_at: last, problem, warning } = schedule;
  const { every_seconds: every, paused } = schedule;
  const tick = (label, time) =>
    time !== null &&
    html`${` · ${label} ${timeInZone(Date.parse(time), zone)}, `}<${RelativeTime} time=${time} />`;
  const run = async () => {
    const { address } = await callApi(`${schedulePath(schedule)}/run`, {});
    return `Schedule ${name} added job ${address}.`;
  };
  const toggle = async () => {
    await callApi(`${schedulePath(schedule)}/${paused ? "resume" : "pause"}`, {});
    return `Schedule ${name} was ${paused ? "resumed" : "paused"}.`;
  };
  const button = (label, act) => html`<button type="button" onClick=${act}>${label}</button>`;
  return html`
    <li class="job">
      <div class="row">
        <strong>${name}</strong>
        <span class="tag mono">${cron || `every ${formatSeconds(every)}`}</span>
        ${paused && html`<span class="tag">paused</span>`}
        <span class="small soft facts">to ${topic}${tick("next", next) || ` · ${zone}`}${tick(
          "last",
          last,
        )}</span>
        ${mayChange && html`
          <span class="row push job-actions">
            ${button("Run now", () => attempt(run))}
            ${button(paused ? "Resume ticks" : "Pause ticks", () => attempt(toggle))}
            ${isEditable(schedule) &&
              button("Edit", () => openDialog(ScheduleDialog, { topics: [topic], schedule }))}
            ${button("Delete", () => openDialog(DeleteDialog, { schedule }))}
          </span>
        `}
      </div>
      <p class="preview mono">${previewOf(bodyOf(schedule))}</p>
      <${Failure} text=${problem} />
      ${warning && html`<${Note} kind="warning">${warning}.<//>`}
    </li>
  `;
}

/**
 * Returns whether the form can hold a schedule's message. The form holds only text, so saving it
 * would corrupt a binary message.
 */
function isEditable(schedule) {
  return typeof bodyOf(schedule).base64 !== "string";
}

/** Adds a schedule, or changes `schedule` if that is not null. */
function ScheduleDialog({ topics, schedule }) {
  const localZone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  const { name = "", cron = "", zone = localZone, missed = "latest" } = schedule ?? {};
  const message = schedule === null ? {} : {
    text: bodyOf(schedule).text ?? "",
    messageKey: schedule.key ?? "",
    headers: Object.entries(schedule.headers ?? {}).filter(([name]) => name !== "trilog-priority")
      .map((header) => header.join(": ")).join("\n"),
  };
  const save = async ({ topic, name, cron, every, zone, missed, ...values }) => {
    if (!cron === !every) {
      throw new Error(`Cannot save schedule ${name}: give either a cron expression or an interval`);
    }
    const times = cron ? { cron, zone } : { every_seconds: Number(every) };
    const body = { ...times, missed, ...messageOf(values) };
    await requireAsShown("save", { topic, name }, schedule);
    const { schedule: { warning } } = await callApi(schedulePath({ topic, name }), body, "PUT");
    return `Schedule ${name} was saved.${warning ? ` ${warning}.` : ""}`;
  };
  return html`
    <${Dialog} title=${schedule === null ? "Add a schedule" : `Edit schedule ${name}`} action="Save"
      submit=${save}>
      <div class="controls-grid">
        <${Field}
          label="Name"><input name="name" required autocomplete="off" defaultValue=${name}
          readonly=${schedule !== null} /><//>
        <${TopicField} topics=${topics} value=${schedule?.topic} />
        <${Field} label="Cron" hint="(minute hour day month weekday)">
          <input name="cron" class="mono" placeholder="0 3 * * *" defaultValue=${cron} /><//>
        <${Field} label="Or an interval" hint="(seconds)">
          <input name="every" type="number" min="1" step="any"
            defaultValue=${schedule?.every_seconds ?? ""} /><//>
        <${Field} label="Time zone"><input name="zone" required list="zones" defaultValue=${zone} />
          <datalist id="zones">${options(Intl.supportedValuesOf("timeZone"))}</datalist><//>
        <${MessageFields} ...${message} />
        <${PriorityField} value=${schedule?.priority ?? "normal"} />
        <${Field} label="After downtime, send"><select name="missed">
          <option value="latest" defaultSelected=${missed ===
            "latest"}>the latest missed tick</option>
          <option value="all" defaultSelected=${missed ===
            "all"}>all missed ticks</option></select><//>
      </div>
    <//>
  `;
}

/** Returns what the form would overwrite. The other fields change with each tick. */
function definitionOf(schedule) {
  const { next_at: _, last_at: _last, problem: _problem, warning: _warning, ...rest } = schedule;
  return JSON.stringify({ ...rest, paused: null });
}

/** The API would silently replace another user's change. `shown` is null for a new schedule. */
async function requireAsShown(verb, { topic, name }, shown) {
  const { schedules } = await callApi(schedulesPath(topic));
  const current = schedules.find((schedule) => schedule.name === name) ?? null;
  if ((current && definitionOf(current)) === (shown && definitionOf(shown))) return;
  const reason = shown === null
    ? "it exists. Edit it, or choose another name"
    : "it was changed or deleted meanwhile. Close this dialog to see that";
  throw new Error(`Cannot ${verb} schedule ${name}: ${reason}`);
}

function DeleteDialog({ schedule }) {
  const remove = async () => {
    await requireAsShown("delete", schedule, schedule);
    await callApi(schedulePath(schedule), {}, "DELETE");
    return `Schedule ${schedule.name} was deleted.`;
  };
  return html`
    <${Dialog} title=${`Delete schedule ${schedule.name}?`} action="Delete" isDestructive
      submit=${remove}>
      <p>It sends no further jobs. The jobs that it has sent stay in the queue.</p>
      <//>
  `;
}
