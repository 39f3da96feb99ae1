// This module shows the Jobs page: all queues (work groups), or one queue with a tab for each state
// of its jobs. Its URLs are `#/jobs/GROUP/TAB`, optionally with `?key=KEY`, and
// `#/jobs/GROUP/job/TOPIC/PARTITION/OFFSET`.

import { html, useState } from "../preact.js";
import { callApi, store } from "../store.js";
import { attempt, openDialog } from "../shared/actions.js";
import { Note, Waiting } from "../shared/components.js";
import { counted, duration, formatInteger, linkTo, withQuery } from "../shared/formatters.js";
import { Advice, ClientCommand } from "../cluster/findings.js";
import { JobChart } from "../queues/job_chart.js";
import { SendDialog } from "./job_forms.js";
import { JobList, SingleJob } from "./job_list.js";
import { useAbilities } from "../queues/abilities.js";
import { oldestReadyAgeMs, waitingJobs } from "../queues/queue_health.js";
import { QueueKeys } from "../queues/queue_keys.js";
import { HealthBadges, isShown, QueueCards, QueueLinks, STATES } from "../queues/queue_list.js";
import { QueueSettings } from "../queues/queue_settings.js";
import { Percentiles, useStatistics } from "../queues/queue_statistics.js";
import { QueueVersions } from "../queues/queue_versions.js";
import { groupPath, useQueues } from "../queues/queues.js";
import { ResultList } from "./result_list.js";
import { Schedules } from "../queues/schedules.js";
import { waitReason } from "./wait_reasons.js";
import { Workers } from "../topics/work.js";

export function Jobs({ segments: [name = "", ...segments], query }) {
  const { queues, failure } = useQueues();

  if (queues === null) return html`<${Waiting} failure=${failure} text="Loading the queues …" />`;
  const queue = queues.find(({ group, label }) => group === name || label === name);
  return queues.length === 0
    ? html`<${NoQueues} />`
    : name === ""
    ? html`<${QueueCards} queues=${queues} />`
    : html`
      <div class="jobs-page">
        <${QueueLinks} queues=${queues} chosen=${queue?.group} />
        ${queue === undefined
          ? html`<${Note} kind="empty">There is no queue ${name}, or you may not inspect it.<//>`
          : html`
            <${Queue} key=${name} queue=${queue} queues=${queues} segments=${segments}
              jobKey=${query.get("key") || null} />
          `}
      </div>
    `;
}

function NoQueues() {
  return html`
    <section class="card">
      <h2>There are no queues yet</h2>
      <p
        class="soft">A queue is created when an application first uses it, or by these commands. It is listed here if you may inspect or consume it.</p>
      <ol class="steps">
        <li>
          <${ClientCommand} words="topic create mail --until-done" />
        </li>
        <li>
          <${ClientCommand} words="group set mail --topic mail" />
        </li>
      </ol>
    </section>
  `;
}

const JOB_TABS = { ...STATES, completed: "Completed" };
const OTHER_TABS = {
  "by-key": "Keys",
  schedules: "Schedules",
  workers: "Workers",
  settings: "Settings",
};

function Queue({ queue, queues, segments, jobKey }) {
  const { group, counts } = queue;
  const granted = useAbilities(queue);
  const abilities = { ...granted, waitOf: (job) => waitReason(job, queue, granted.limits) };
  const statistics = useStatistics(group);
  // The first tab is chosen once, so that it does not change while the user reads it.
  const [firstTab] = useState(
    ["dead", ...Object.keys(JOB_TABS)].find((state) => counts[state] > 0) ?? "ready",
  );
  const [name, ...address] = segments;
  const tab = name === "job" || Object.hasOwn({ ...JOB_TABS, ...OTHER_TABS }, name)
    ? name
    : firstTab;
  const shared = { queue, abilities };
  const content = {
    job: () =>
      html`<${SingleJob} key=${address.join("/")} ...${shared} address=${address.join("/")} />`,
    completed: () => html`<${ResultList} ...${shared} statistics=${statistics} />`,
    "by-key": () => html`<${QueueKeys} ...${shared} />`,
    schedules: () => html`<${Schedules} ...${shared} />`,
    workers: () => html`<${Workers} name=${group} />`,
    settings: () => html`<${QueueSettings} ...${shared} queues=${queues} />`,
  }[tab] ?? (() =>
    html`<${JobList} key=${`${tab} ${jobKey}`} ...${shared} state=${tab} jobKey=${jobKey} />`);
  return html`
    <div class="queue-view">
      <section class="card queue-title">
        <${Heading} ...${shared} />
      </section>
      <section class="card queue-activity">
        <${JobChart} queue=${queue} />
        <${Percentiles} statistics=${statistics} />
        <${Totals} counts=${counts} />
      </section>
      ${abilities.hasSteps &&
        html`
          <${QueueVersions} group=${group} />
        `}
      <section class="card">
        <${Tabs} ...${shared} statistics=${statistics} chosen=${tab} jobKey=${jobKey} />
        ${content()}
      </section>
    </div>
  `;
}

function Heading({ queue, abilities }) {
  const { group, label, topics, paused, workers, counts, health } = queue;
  const { mayConsume, sendableTopics } = abilities;
  const send = () => openDialog(SendDialog, { group, topics: sendableTopics });
  const togglePause = () =>
    attempt(async () => {
      await callApi(`${groupPath(group)}/${paused ? "resume" : "pause"}`, {});
      return paused
        ? `${label} delivers jobs again.`
        : `${label} is paused. Running jobs finish, and no others start.`;
    });
  const waitMs = oldestReadyAgeMs(counts);
  const noWorker = store.entries.get("cluster")?.findings.find(({ code, queue }) =>
    code === "jobs_no_worker" && queue?.group === group
  );
  return html`
    <div class="row queue-heading">
      <h2>${label}</h2>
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
    )} · ${counted(workers, "worker")}${waitMs === null
      ? ""
      : ` · longest wait ${duration(waitMs)}`}</p>
    ${noWorker && html`<${Advice} ...${noWorker} />`}
  `;
}

const TOTALS = {
  completed: "completed",
  failed_attempts: "failed attempts",
  cancelled: "cancelled",
  superseded: "of them superseded",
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

function Tabs({ queue: { group, counts }, abilities, statistics, chosen, jobKey }) {
  const { hasSteps, mayConsume } = abilities;
  const others = Object.entries(OTHER_TABS).filter(([name]) => name !== "by-key" || mayConsume);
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
    const link = linkTo("jobs", group, name);
    return html`
      <a key=${name} class=${name} href=${jobKey !== null && name in STATES
        ? withQuery(link, { key: jobKey })
        : link}
        aria-current=${name === chosen ? "true" : undefined}>${title}${count !== undefined &&
          html`
            <span class="count ${count > 0 ? "some" : ""}">${formatInteger(count)}</span>
          `}</a>
    `;
  };
  return html`<nav class="tabs" aria-label="Jobs by state">${states.map(tab)}
    <div class="others">${others.map(tab)}</div></nav>`;
}
