// The last day: what happened when, and the cluster as it was at any moment of it.

import { html, useState } from "./preact.js";
import { store } from "./store.js";
import {
  Badge,
  brief,
  duration,
  Failure,
  linkTo,
  Note,
  options,
  stamp,
  Waiting,
  whole,
} from "./parts.js";
import { figuresAt, stateAt, usePast } from "./past.js";
import { Timeline } from "./timeline.js";
import { Bars } from "./topic_bars.js";
import { WORDS } from "./findings.js";

const RANGES = {
  "24 hours": 86_400_000,
  "6 hours": 21_600_000,
  "1 hour": 3_600_000,
  "10 minutes": 600_000,
};

export function History() {
  const { states, acts, isRead, failure } = usePast();
  const [range, setRange] = useState(null);
  const [chosenMs, choose] = useState(null);
  const nowMs = Date.now() + store.offsetMs;
  if (states.length === 0) {
    return isRead && failure === null
      ? html`<${Note} kind="empty">Nothing is kept yet. It begins within a minute.<//>`
      : html`<${Waiting} failure=${failure} text="Reading the last day …" />`;
  }
  // A young cluster fills its timeline.
  const ageMs = nowMs - states[0].timeMs;
  const usual = Object.keys(RANGES).findLast((name) => RANGES[name] >= ageMs) ?? "24 hours";
  const lengthMs = RANGES[range ?? usual];
  const shownMs = chosenMs ?? nowMs;
  const near = (acts ?? []).filter(({ timeMs }) => Math.abs(timeMs - shownMs) < lengthMs / 100);
  const isInside = chosenMs === null || chosenMs > nowMs - lengthMs;
  const untilMs = isInside ? nowMs : Math.min(nowMs, chosenMs + lengthMs / 2);
  return html`
    <section class="card">
      <div class="row"><h2>The last day</h2>
        <label>Show <select value=${range ?? usual} onChange=${(event) =>
          setRange(event.target.value)}>${options(Object.keys(RANGES))}</select></label>
        <button type="button" disabled=${chosenMs === null} onClick=${() =>
          choose(null)}>Now</button>
        <span class="small soft">Click a moment, or use the arrow keys.</span></div>
      <${Timeline} states=${states} acts=${acts} fromMs=${untilMs - lengthMs} untilMs=${untilMs}
        chosenMs=${chosenMs} choose=${choose} />
      <${Legend} />
      <${Failure} text=${failure} />
    </section>
    <${Then} state=${stateAt(states, shownMs)} figures=${figuresAt(states, shownMs)}
      atMs=${chosenMs} acts=${near} />
  `;
}

function Legend() {
  const kinds = {
    leads: "leads",
    down: "gone",
    cut: "slow, full or cut off",
    repairs: "repairs replicas",
    act: "an operation",
    blank: "no manager led",
  };
  return html`<p class="legend small soft">${
    Object.entries(kinds).map(([kind, words]) =>
      html`<span key=${kind}><i class=${`sample ${kind}`}></i> ${words}</span>`
    )
  }</p>`;
}

/** The cluster as it was. */
function Then({ state, figures, atMs, acts }) {
  const when = atMs === null ? "Now" : stamp(Math.round(atMs / 1_000) * 1_000).slice(0, 19);
  if (state === undefined || state.isUnknown) {
    return html`
      <section class="card" aria-live="polite">
        <h2>${when}</h2>
        <${Note} kind="empty">${state === undefined
          ? "Nothing is kept of this time."
          : "No manager led, or none ran."}<//></section>
    `;
  }
  const { said: [level, text], servers, topics } = state;
  const bars = Object.entries(topics).map(([id, [partitions, weak, stopped]]) => {
    return { id, partitions, weak, stopped };
  });
  return html`
    <section class="card headline ${level}" aria-live="polite">
      <h2>${when}: <${Badge} state=${level}>${WORDS[level]}<//> ${text}.</h2>
        ${bars.length === 0
          ? html`<p class="small soft">All topics take writes.</p>`
          : html`<${Bars} topics=${bars} />`}
        <p class="row">${Object.entries(servers).map(([id, moment]) =>
          html`<${ServerThen} key=${id} id=${id} moment=${moment} />`
        )}</p>
        <${Figures} ...${figures} />
        ${acts.length > 0 &&
          html`<ul class="small">${
            acts.map((act) =>
              html`<li>${stamp(act.timeMs).slice(11, 19)} ${act.who}: ${act.act}${
                act.outcome === "done" ? "" : `, refused: ${act.outcome}`
              }</li>`
            )
          }</ul>`}
      </section>
  `;
}

function ServerThen({ id, moment: [is, leads, repairs] }) {
  const work = [leads > 0 && `leads ${whole(leads)}`, repairs > 0 && `repairs ${whole(repairs)}`];
  return html`<span><a href=${linkTo("servers", id)}>${id}</a> <${Badge} state=${is} />
    <span class="small soft"> ${work.filter((part) => part).join(", ")}</span></span>`;
}

function Figures({ rate, groups }) {
  return html`<p class="small soft">${rate !== null && `${brief(rate)} messages a second.`}${
    groups.map(({ group, topic, forMs }) =>
      html`<span key=${`${group} ${topic}`}>${" "}<a href=${
        linkTo("groups", group)
      }>${group}</a>${` was ${duration(forMs)} behind in ${topic}.`}</span>`
    )
  }</p>`;
}
