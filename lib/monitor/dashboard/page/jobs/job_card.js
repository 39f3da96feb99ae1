// This module shows an unfinished job: a summary with its progress and actions, and its body,
// headers and failed attempts. It also holds the parts that the card of a finished job shares.
// Text from a producer or a worker is always inserted as a DOM text node, never as HTML.

import { html } from "../preact.js";
import { attempt, openDialog } from "../shared/actions.js";
import { Body, RelativeTime } from "../shared/components.js";
import { bodyOf, counted, formatInteger, linkTo, previewOf } from "../shared/formatters.js";
import { failuresOf, failuresText, renumbered } from "./attempts.js";
import { CancelDialog, retryJob } from "./job_changes.js";
import { Lifetime, ObstacleNote, stateClassOf } from "./job_lifetime.js";
import { UnfinishedJobLog } from "./job_log.js";
import { printable, progressParts } from "./job_text.js";
import { DeadChildren, repairEffects } from "./job_repair.js";
import { TimelineView, useTimeline } from "./job_timeline.js";
import { STATES } from "../queues/queue_list.js";
import { RerunDialog } from "./rerun_forms.js";
import { SignalDialog } from "./signal_form.js";
import { WakeDialog } from "./wake_form.js";
import { openChildrenOf, suspensionReason } from "./wait_reasons.js";

/** The timeline shows the link in this header. */
const PARENT_HEADER = "trilog-parent";

/** The label of the retry button, for each state in which a job can be retried. */
const RETRY_LABELS = { dead: "Retry", delayed: "Run now", suspended: "Run now" };

/** Shows a job. `toggle` expands or collapses it, and is omitted if the job is always expanded. */
export function JobCard({ job, abilities, showsState, isOpen, toggle }) {
  const { group, state, priority, progress = null, errors } = job;
  const { hasSteps, hasLogs, mayConsume, sendableTopics, limits } = abilities;
  const { answer: timeline, failure } = useTimeline(job, isOpen, hasSteps);
  const wait = state === "suspended"
    ? timeline && suspensionReason(timeline)
    : abilities.waitOf(job);
  const maySend = sendableTopics.includes(job.address.split("/")[0]);
  const mayRepair = state === "dead" && mayConsume;
  const { lifetime = null } = timeline ?? {};
  const mayRetry = mayConsume && state in RETRY_LABELS && !lifetime?.cleaned_up &&
    !job.obstacle?.awaits;
  const mayRerun = mayRepair && maySend && !limits?.isDebounced && !lifetime?.restarts;
  const effects = repairEffects({ hasSteps, isChild: PARENT_HEADER in (job.headers ?? {}) });
  const sentenceOn = (label) => label in effects ? `${label} ${effects[label]}` : undefined;
  const button = (label, act) =>
    html`<button type="button" title=${sentenceOn(label)} onClick=${act}>${label}</button>`;
  const effect = (label) =>
    html`<p class="small soft effect-of"><strong>${label}</strong>${` ${effects[label]}`}</p>`;
  const rerun = () =>
    openDialog(RerunDialog, { group, address: job.address, state, effect: effects["Run again"] });
  const retry = () =>
    state === "suspended"
      ? openDialog(WakeDialog, { job, timeline, mayWake: maySend })
      : attempt(() => retryJob(job));
  const openChildren = timeline && openChildrenOf(timeline);
  return html`
    <li class="job ${stateClassOf(job)}">
      <div class="row">
        <${Identity} job=${job} stateTitle=${showsState && STATES[state]} />
        ${priority !== "normal" && html`<span class="tag">${priority} priority</span>`}
        <${Facts} facts=${[wait, ...factsOf(job)]} />
        <span class="row push job-actions">
          ${toggle &&
            html`<button type="button" aria-expanded=${isOpen} onClick=${toggle}>Details</button>`}
          ${hasSteps && maySend &&
            button("Signal", () => openDialog(SignalDialog, { job }))}
          ${mayRetry &&
            button(RETRY_LABELS[state], retry)}
          ${mayRerun && button("Run again", rerun)}
          ${mayConsume &&
            button("Cancel", () => openDialog(CancelDialog, { job, hasSteps, openChildren }))}
        </span>
      </div>
      <${ObstacleNote} obstacle=${job.obstacle} />
      ${isOpen && html`<${Lifetime} lifetime=${lifetime} />`}
      ${isOpen && mayRepair && mayRetry && effect("Retry")}
      ${isOpen && mayRerun && effect("Run again")}
      ${timeline !== null &&
        html`<${DeadChildren} job=${job} timeline=${timeline} isListed=${!isOpen} mayRetry=${mayConsume} />`}
      ${timeline !== null && html`<${ChildProgress} timeline=${timeline} address=${job.address} />`}
      ${progress !== null &&
        html`<${Progress} progress=${progress} address=${job.address} isOpen=${isOpen} />`}
      ${isOpen && hasSteps &&
        html`<${TimelineView} timeline=${timeline} job=${job} failure=${failure} />`}
      ${isOpen ? html`<${Details} job=${job} />` : html`
        <p class="preview mono">${previewOf(bodyOf(job))}</p>
        ${errors.length > 0 && job.obstacle?.kind !== "held" &&
          errors.at(-1).message !== job.obstacle?.reason &&
          html`<p class="preview error">${previewOf({ text: errors.at(-1).message })}</p>`}
      `}
      ${isOpen && hasLogs && mayConsume && html`<${UnfinishedJobLog} job=${job} />`}
    </li>
  `;
}

/** Shows a job's address, id and key, and its state if `stateTitle` is given. */
export function Identity({ job: { group, address, id, key = null }, stateTitle }) {
  const link = linkTo("jobs", group, "job", ...address.split("/"));
  return html`
    <a class="mono address" href=${link}>${address}</a>
    ${stateTitle && html`<span class="badge"><i class="dot"></i> ${stateTitle}</span>`}
    ${id !== null && html`<span class="tag">id ${printable(id)}</span>`}
    ${key !== null && html`<span class="tag key-tag">key ${previewOf({ text: key })}</span>`}
  `;
}

export const moment = (label, time) =>
  time !== null && html`${label} <${RelativeTime} time=${time} />`;

function factsOf(job) {
  const { state } = job;
  return [
    moment("sent", job.time),
    failuresText(job),
    state === "delayed" && moment("runs", job.ready_at),
    state === "suspended" && moment("deadline", job.ready_at),
    state === "dead" && moment("died", job.died_at),
    job.dead_lettered && "copied to the dead-letter topic",
  ];
}

/** Shows those of `facts` that are not false. */
export function Facts({ facts }) {
  return html`<span class="small soft facts">${
    facts.filter(Boolean).map((fact, at) => html`${at > 0 && " · "}${fact}`)
  }</span>`;
}

function ChildProgress({ timeline, address }) {
  const { children = [] } = timeline.steps.findLast(({ kind }) => kind === "children") ?? {};
  if (children.length === 0) return null;
  const ended = children.filter(({ state }) => state !== null);
  const { done: { length: done } = [], dead = [], ...others } = Object.groupBy(
    ended,
    ({ state }) => state,
  );
  const failures = Object.entries({ dead, ...others })
    .map(([state, { length }]) => `, ${formatInteger(length)} ${state}`).join("");
  return html`
    <div class="job-progress child-progress small">
      <progress max=${children
        .length} value=${done} aria-label=${`Children of ${address}`}></progress>
      <span>${`${formatInteger(done)} of ${
        counted(children.length, "child", "children")
      } done${failures}`}</span>
    </div>
  `;
}

function Progress({ progress, address, isOpen }) {
  const { percent, text } = progressParts(progress);
  return html`
    <div class="job-progress small">
      ${percent === null ? html`<span class="soft">Progress</span>` : html`
        <progress max="100" value=${percent} aria-label=${`Progress of ${address}`}></progress>
        <strong>${Math.floor(percent)} %</strong>
      `}
      ${text !== null &&
        html`<span class="mono ${isOpen ? "" : "preview"}">${printable(text)}</span>`}
    </div>
  `;
}

function Details({ job }) {
  return html`
    <div class="job-details">
      <div>
        <${Body} ...${bodyOf(job)} />
        <${KeyAndHeaders} job=${job} />
      </div>
      <${Attempts} job=${job} />
    </div>
  `;
}

export function KeyAndHeaders({ job }) {
  const fields = [
    ...(job.key === null ? [] : [["Key", job.key]]),
    ...Object.entries(job.headers ?? {}).filter(([name]) => name !== PARENT_HEADER),
  ];
  return fields.length > 0 && html`<dl class="headers small">${
    fields.map(([name, value]) =>
      html`
        <dt>${printable(name)}</dt>
        <dd class="mono">${printable(value)}</dd>
      `
    )
  }</dl>`;
}

/** Shows a failed attempt, with its stack expanded if `isOpen`. */
function Attempt({ attempt, time, worker, message, stack, isOpen }) {
  return html`<li>
    <p class="small soft"><strong>Attempt ${attempt}</strong> · <${RelativeTime} time=${time} />${
    worker && ` · ${printable(worker)}`
  }</p>
    <p class="error">${printable(message)}</p>
    ${
    stack && html`
      <details open=${isOpen}>
        <summary class="small">Stack trace</summary>
        <pre tabindex="0">${printable(stack)}</pre>
      </details>
    `
  }
  </li>`;
}

/**
 * Shows the errors of the failed attempts, newest first. Only the newest has its stack expanded.
 * With `isHidden`, the user may not read the errors that are missing.
 */
export function Attempts({ job, isHidden = false }) {
  const [errors, failures] = [renumbered(job.errors), failuresOf(job)];
  const item = (error, at) =>
    html`<${Attempt} key=${`${error.attempt} ${error.time}`} ...${error} isOpen=${at === 0} />`;
  const note = failures === 0 ? "No attempt has failed." : errors.length < failures &&
    `The ${errors.length === 0 ? "" : "other "}errors ${
      isHidden ? "are hidden" : "were not kept"
    }.`;
  return html`
    <div>
      <h3>Failed attempts</h3>
      ${errors.length > 0 && html`<ol class="attempts">${errors.toReversed().map(item)}</ol>`}
      ${note && html`<p class="small soft">${note}</p>`}
    </div>
  `;
}
