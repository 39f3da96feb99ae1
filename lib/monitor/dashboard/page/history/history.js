// This module shows the cluster's history, which is a series of recorded samples of its state. The
// view has a timeline of the last day, and shows the state at any selected time.

import { html, useState } from "../preact.js";
import { groupLabel, serverNowMs } from "../store.js";
import { Badge, Legend, Note, options, Waiting } from "../shared/components.js";
import { counted, duration, formatCompact, formatInteger, linkTo } from "../shared/formatters.js";
import { time, zoneAt } from "../shared/times.js";
import { metricsAt, stateAt, useHistory, useStates } from "./past.js";
import { describeOperation, GAPS, gapsOf, Timeline } from "./timeline.js";
import { Bars } from "../cluster/topic_bars.js";
import { SEVERITY_LABELS } from "../cluster/findings.js";

const RANGES = {
  "24 hours": 86_400_000,
  "6 hours": 21_600_000,
  "1 hour": 3_600_000,
  "10 minutes": 600_000,
};

/** The limit of `history_records.ts`. */
const MAX_RECORDED_TOPICS = 20;

export function History() {
  const history = useHistory();
  const { acts: actions, isRead, failure } = history;
  const states = useStates(history);
  const [range, setRange] = useState(null);
  const [chosenMs, choose] = useState(null);
  const nowMs = serverNowMs();
  if (states.length === 0) {
    return isRead && failure === null
      ? html`<${Note} kind="empty">No history has been recorded yet. Recording starts within a minute.<//>`
      : html`<${Waiting} failure=${failure} text="Loading the cluster's history …" />`;
  }
  // The default range is the shortest that covers the whole history.
  const ageMs = nowMs - states[0].timeMs;
  const defaultRange = Object.keys(RANGES).findLast((name) => RANGES[name] >= ageMs) ?? "24 hours";
  const lengthMs = RANGES[range ?? defaultRange];
  const displayedMs = chosenMs ?? nowMs;
  const nearbyActions = (actions ?? []).filter(({ timeMs }) =>
    Math.abs(timeMs - displayedMs) < lengthMs / 100
  );
  const isSelectionInRange = chosenMs === null || chosenMs > nowMs - lengthMs;
  const untilMs = isSelectionInRange ? nowMs : Math.min(nowMs, chosenMs + lengthMs / 2);
  return html`
    <section class="card">
      <div class="row"><h2>The cluster's last day</h2>
        <label>Show <select value=${range ?? defaultRange} onChange=${(event) =>
          setRange(event.target.value)}>${options(Object.keys(RANGES))}</select></label>
        <button type="button" disabled=${chosenMs === null} onClick=${() =>
          choose(null)}>Now</button>
        <span class="small soft">Click the timeline, or use the arrow keys. Its times are in ${zoneAt(
          nowMs,
        )}.</span></div>
      <${Timeline} states=${states} acts=${actions} fromMs=${untilMs - lengthMs} untilMs=${untilMs}
        chosenMs=${chosenMs} choose=${choose} />
      <${Legend} mark="sample" labels=${MARK_LABELS} />
      ${actions === null &&
        html`<p class="small soft">Seeing the operations needs the admin permission for the cluster.</p>`}
      <${Outages} states=${states} nowMs=${nowMs} choose=${choose} />
    </section>
    <${ClusterAtTime} state=${chosenMs === null
      ? states.at(-1)
      : stateAt(states, chosenMs)} figures=${metricsAt(
        states,
        displayedMs,
      )}
      atMs=${chosenMs} acts=${nearbyActions} />
  `;
}

/** Lists the outages, because a short one is narrower than a pixel in the timeline of a day. */
function Outages({ states, nowMs, choose }) {
  const outages = gapsOf(states, nowMs).filter(({ value }) => value !== "unknown");
  const button = ({ value, fromMs, untilMs }) =>
    html`<button type="button" key=${fromMs} onClick=${() => choose((fromMs + untilMs) / 2)}>${`${
      time(fromMs)
    }, ${value === "outage" ? "for" : "up to"} ${duration(untilMs - fromMs)}`}</button>`;
  return outages.length > 0 &&
    html`<p class="row small outages"><strong>Outages</strong>${outages.map(button)}</p>`;
}

const MARK_LABELS = {
  leads: "leader",
  down: "down",
  cut: "slow, disk full or unreachable",
  repairs: "repairing replicas",
  act: "operation",
  "act refused": "refused or failed operation",
  outage: "no majority of managers",
  blank: "unknown",
};

/**
 * Shows the state of the cluster at the selected time. The state's `said` holds the severity and
 * the text of the most severe finding, and `acts` holds the audited operations near that time.
 */
function ClusterAtTime({ state, figures, atMs, acts: actions }) {
  const when = atMs === null ? "Now" : time(atMs);
  if (state === undefined || state.gap) {
    const { level, label, text } = GAPS[state?.gap ?? "unknown"];
    return html`
      <section class="card headline ${level}" aria-live="polite">
        <h2>${when}: <${Badge} state=${level}>${label}<//> ${text}.</h2>
        <${Operations} actions=${actions} />
      </section>
    `;
  }
  const { said: [level, text], servers, topics } = state;
  const bars = Object.entries(topics).map(([id, [partitions, weak, stopped]]) => {
    return { id, partitions, weak, stopped };
  });
  return html`
    <section class="card headline ${level}" aria-live="polite">
      <h2>${when}: <${Badge} state=${level}>${SEVERITY_LABELS[level]}<//> ${text}.</h2>
            ${bars.length === 0
              ? html`<p class="small soft">All topics accept writes.</p>`
              : html`<${Bars} topics=${bars} />`}
    ${bars.length === MAX_RECORDED_TOPICS &&
      html`<p class="small soft">A record names only the worst topics, so there may be more.</p>`}
            <p class="row">${Object.entries(servers).map(([id, moment]) =>
              html`<${ServerAtTime} key=${id} id=${id} moment=${moment} />`
            )}</p>
            <${Figures} ...${figures} />
            <${Operations} actions=${actions} />
          </section>
  `;
}

function Operations({ actions }) {
  return actions.length > 0 &&
    html`<ul class="small operations">${
      actions.map((action) => html`<li>${describeOperation(action)}</li>`)
    }</ul>`;
}

function ServerAtTime({ id, moment: [state, leaderCount, repairCount, leadsManagers] }) {
  const activities = [
    leadsManagers && "leads the managers",
    leaderCount > 0 && `leads ${counted(leaderCount, "partition")}`,
    repairCount > 0 && `repairs ${formatInteger(repairCount)}`,
  ];
  return html`<span><a href=${linkTo("servers", id)}>${id}</a> <${Badge} state=${state} />
    <span class="small soft"> ${activities.filter((part) => part).join(", ")}</span></span>`;
}

function Figures({ rate, groups }) {
  return html`<p class="small soft">${
    rate !== null && `${formatCompact(rate)} messages/s on average over about a minute.`
  }${
    groups.map(({ group, topic, forMs }) =>
      html`<span key=${`${group} ${topic}`}>${" "}<a href=${linkTo("groups", group)}>${
        groupLabel(group)
      }</a>${` was ${duration(forMs)} behind in ${topic}.`}</span>`
    )
  }</p>`;
}
