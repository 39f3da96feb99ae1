// This module shows the Jobs page: all queues (work groups), or one queue with a tab for each state
// of its jobs. Its URLs are `#/jobs/GROUP/TAB` and `#/jobs/GROUP/job/TOPIC/PARTITION/OFFSET`.

import { html, useState } from "./preact.js";
import { callApi } from "./store.js";
import { duration, Failure, formatInteger, linkTo, Note, useResponse, Waiting } from "./parts.js";
import { ClientCommand } from "./findings.js";
import { JobChart } from "./job_chart.js";
import { SendDialog } from "./job_forms.js";
import { JobList, SingleJob } from "./job_list.js";
import { oldestReadyAgeMs, waitingJobs } from "./queue_health.js";
import {
  formatWorkers,
  HealthBadges,
  isShown,
  QueueCards,
  QueueLinks,
  STATES,
} from "./queue_list.js";
import { QueueSettings } from "./queue_settings.js";
import { Percentiles, useStatistics } from "./queue_statistics.js";
import { groupPath, refreshQueues, useQueues } from "./queues.js";
import { ResultList } from "./result_list.js";
import { Schedules } from "./schedules.js";
import { Workers } from "./work.js";

export function Jobs({ segments: [name = "", ...segments] }) {
  const { queues, failure } = useQueues();
  if (queues === null) return html`<${Waiting} failure=${failure} text="Loading the queues …" />`;
  if (queues.length === 0) {
    return html`
      <${Failure} text=${failure} />
      <${NoQueues} />
    `;
  }
  if (name === "") {
    return html`
      <${Failure} text=${failure} />
      <${QueueCards} queues=${queues} />
    `;
  }
  const queue = queues.find(({ group }) => group === name);
  return html`
    <${Failure} text=${failure} />
    <div class="jobs-page">
      <${QueueLinks} queues=${queues} chosen=${name} />
      ${queue === undefined
        ? html`<${Note} kind="empty">There is no queue ${name}, or you may not inspect its topics.<//>`
        : html`<${Queue} key=${name} queue=${queue} segments=${segments} />`}
    </div>
  `;
}

function NoQueues() {
  return html`
    <section class="card">
      <h2>There are no queues yet</h2>
      <p
        class="soft">A queue is a topic with a work group. It is listed here if you may inspect or consume its topics.</p>
      <ol class="steps">
        <li>
          <${ClientCommand} words="topic create mail --until-done" />
        </li>
        <li>
          <${ClientCommand} words="group set senders --topic mail" />
        </li>
      </ol>
    </section>
  `;
}

const ABILITIES_INTERVAL_MS = 5_000;
const JOB_TABS = { ...STATES, completed: "Completed" };
const OTHER_TABS = { schedules: "Schedules", workers: "Workers", settings: "Settings" };

/**
 * Returns the functions with which the views change a queue. `perform` runs an action that returns
 * a message for the user, and then reloads the views, which depend on `revision`. `attempt` does
 * the same, and shows the error if the action fails. `open` shows a dialog. This hook renders the
 * dialog, so the dialog stays open even if the job or row that opened it disappears.
 */
function useActions(location) {
  const [notice, setNotice] = useState(null);
  const [dialog, setDialog] = useState(null);
  const [revision, setRevision] = useState(0);
  const perform = async (action) => {
    try {
      setNotice({ location, kind: "done", content: await action() });
    } finally {
      // A bulk action that fails may have changed some jobs.
      setRevision((before) => before + 1);
      void refreshQueues();
    }
  };
  const attempt = (action) =>
    perform(action).catch((error) =>
      setNotice({ location, kind: "failed", content: error.message })
    );
  const open = (View, properties) => setDialog({ View, properties });
  const view = html`
    ${notice?.location === location && html`
      <div class="notice">
        <${Note} kind=${notice.kind}>${notice.content}<//>
            <button type="button" aria-label="Dismiss" onClick=${() =>
              setNotice(null)}>✕</button></div>
    `}
    ${dialog !== null &&
      html`<${dialog.View} ...${dialog.properties} perform=${perform} close=${() =>
        setDialog(null)} />`}
  `;
  return [{ attempt, open, revision }, view];
}

/**
 * Returns whether a queue has steps, and what the user may do in it. If that cannot be read, all
 * buttons are offered, because the server checks each action anyway.
 */
function useAbilities({ group, topics }) {
  const path = `/dashboard/queue?${new URLSearchParams({ group })}`;
  const { answer, failure } = useResponse(path, ABILITIES_INTERVAL_MS);
  const isAssumed = failure !== null;
  const { hasSteps = false, mayConsume = isAssumed, mayProduce } = answer ?? {};
  const sendableTopics = topics.filter((topic) => mayProduce?.includes(topic) ?? isAssumed);
  return { hasSteps, mayConsume, sendableTopics };
}

function Queue({ queue, segments }) {
  const { group, counts } = queue;
  const [changes, actionsView] = useActions(segments.join("/"));
  const actions = { ...changes, ...useAbilities(queue) };
  const statistics = useStatistics(group, actions.revision);
  // The first tab is chosen once, so that it does not change while the user reads it.
  const [firstTab] = useState(
    ["dead", ...Object.keys(JOB_TABS)].find((state) => counts[state] > 0) ?? "ready",
  );
  const [name, ...address] = segments;
  const tab = name === "job" || Object.hasOwn({ ...JOB_TABS, ...OTHER_TABS }, name)
    ? name
    : firstTab;
  const shared = { queue, actions };
  const content = {
    job: () => html`<${SingleJob} ...${shared} address=${address.join("/")} />`,
    completed: () => html`<${ResultList} ...${shared} statistics=${statistics} />`,
    schedules: () => html`<${Schedules} ...${shared} />`,
    workers: () => html`<${Workers} name=${group} />`,
    settings: () => html`<${QueueSettings} ...${shared} />`,
  }[tab] ?? (() => html`<${JobList} key=${tab} ...${shared} state=${tab} />`);
  return html`
    <div class="queue-view">
      <section class="card">
        <${Heading} ...${shared} />
        <${JobChart} queue=${queue} />
        <${Percentiles} statistics=${statistics} />
        <${Totals} counts=${counts} />
      </section>
      <section class="card">
        <${Tabs} ...${shared} statistics=${statistics} chosen=${tab} />
        ${content()}
      </section>
      ${actionsView}
    </div>
  `;
}

function Heading({ queue, actions }) {
  const { group, topics, paused, workers, counts, health } = queue;
  const { mayConsume, sendableTopics } = actions;
  const send = () => actions.open(SendDialog, { group, topics: sendableTopics });
  const togglePause = () =>
    actions.attempt(async () => {
      await callApi(`${groupPath(group)}/${paused ? "resume" : "pause"}`, {});
      return paused
        ? `${group} delivers jobs again.`
        : `${group} is paused. Running jobs finish, and no others start.`;
    });
  const waitMs = oldestReadyAgeMs(counts);
  const isUnattended = health.problems.some(({ label }) => label === "no worker");
  return html`
    <div class="row queue-heading">
      <h2>${group}</h2>
      <${HealthBadges} health=${health} />
      <span class="row push">
        ${mayConsume &&
          html`<button type="button" onClick=${togglePause}>${
            paused ? "Resume" : "Pause"
          }</button>`}
        ${sendableTopics.length > 0 &&
          html`<button type="button" class="main" onClick=${send}>Send a job</button>`}
      </span>
    </div>
    <p class="small soft">${topics.length === 1 ? "Topic " : "Topics "}${topics.map((topic, at) =>
      html`${at > 0 && ", "}<a href=${linkTo("topics", topic)}>${topic}</a>`
    )} · ${formatWorkers(workers)}${waitMs === null
      ? ""
      : ` · longest wait ${duration(waitMs)}`}</p>
    ${isUnattended && html`<p class="small">No worker takes these jobs. Start one:${" "}
      <${ClientCommand} words=${`work ${
      topics.join(" ")
    } --group ${group}`} rest=" -- COMMAND" /></p>`}
  `;
}

const TOTALS = {
  completed: "completed",
  failed_attempts: "failed attempts",
  cancelled: "cancelled",
  expired: "expired",
  lost: "lost to retention or recovery",
};

function Totals({ counts }) {
  const totals = Object.entries(TOTALS).filter(([name], at) => at < 2 || counts[name] > 0);
  const total = ([name, label]) =>
    `${formatInteger(counts[name])} ${counts[name] === 1 ? label.replace(/s$/, "") : label}`;
  return html`<p class="small soft">Since the queue was created: ${
    totals.map(total).join(", ")
  }.</p>`;
}

function Tabs({ queue: { group, counts }, actions: { hasSteps }, statistics, chosen }) {
  const states = Object.entries(JOB_TABS)
    .filter(([state]) =>
      isShown(state, counts) || chosen === state || (state === "suspended" && hasSteps)
    );
  // The Completed tab counts the results that it lists. A 0 would suggest that no job has completed.
  const tabCounts = {
    ...counts,
    ready: waitingJobs(counts),
    completed: statistics?.results || undefined,
  };
  const tab = ([name, title]) => {
    const count = tabCounts[name];
    return html`
      <a key=${name} class=${name} href=${linkTo("jobs", group, name)}
        aria-current=${name === chosen ? "true" : undefined}>${title}${count !== undefined &&
          html`
            <span class="count ${count > 0 ? "some" : ""}">${formatInteger(count)}</span>
          `}</a>
    `;
  };
  return html`<nav class="tabs" aria-label="Jobs by state">${states.map(tab)}
    <div class="others">${Object.entries(OTHER_TABS).map(tab)}</div></nav>`;
}
