// This module shows an unfinished job: a summary with its progress and actions, and its body,
// headers and failed attempts. It also holds the parts that the card of a finished job shares.
// Text from a producer or a worker is always inserted as a DOM text node, never as HTML.

import { html } from "../preact.js";
import { Body, RelativeTime } from "../shared/components.js";
import { bodyOf, formatInteger, linkTo, previewOf } from "../shared/formatters.js";
import { CancelDialog, RETRY_LABELS, retryJob } from "./job_forms.js";
import { Lifetime, ObstacleNote, stateClassOf } from "./job_lifetime.js";
import { UnfinishedJobLog } from "./job_log.js";
import { printable, progressParts } from "./job_text.js";
import { DeadChildren, repairEffects } from "./job_repair.js";
import { TimelineView, useTimeline } from "./job_timeline.js";
import { STATES } from "../queues/queue_list.js";
import { RerunDialog } from "./rerun_forms.js";
import { SignalDialog } from "./signal_form.js";
import { suspensionReason } from "./wait_reasons.js";

/** The timeline shows the link in this header. */
const PARENT_HEADER = "trilog-parent";

/** Shows a job. `toggle` expands or collapses it, and is omitted if the job is always expanded. */
export function JobCard({ job, group, actions, showsState, isOpen, toggle }) {
  const { state, priority, progress = null, errors } = job;
  const { hasSteps, hasLogs, mayConsume, sendableTopics, limits } = actions;
  const { answer: timeline, failure } = useTimeline(group, job, isOpen, actions);
  const wait = state === "suspended" ? timeline && suspensionReason(timeline) : actions.waitOf(job);
  const maySend = sendableTopics.includes(job.address.split("/")[0]);
  const mayRepair = state === "dead" && mayConsume;
  const { lifetime = null } = timeline ?? {};
  const mayRetry = mayConsume && state in RETRY_LABELS && !lifetime?.cleaned_up;
  const mayRerun = mayRepair && maySend && !limits?.isDebounced && !lifetime?.restarts;
  const effects = repairEffects({ hasSteps, isChild: PARENT_HEADER in (job.headers ?? {}) });
  const sentenceOn = (label) => label in effects ? `${label} ${effects[label]}` : undefined;
  const button = (label, act) =>
    html`<button type="button" title=${sentenceOn(label)} onClick=${act}>${label}</button>`;
  const effect = (label) =>
    html`<p class="small soft effect-of"><strong>${label}</strong>${` ${effects[label]}`}</p>`;
  const rerun = () =>
    actions.open(RerunDialog, { group, address: job.address, state, effect: effects["Run again"] });
  return html`
    <li class="job ${stateClassOf(job)}">
      <div class="row">
        <${Identity} job=${job} group=${group} stateTitle=${showsState && STATES[state]} />
        ${priority !== "normal" && html`<span class="tag">${priority} priority</span>`}
        <${Facts} facts=${[wait, ...factsOf(job)]} />
        <span class="row push job-actions">
          ${toggle &&
            html`<button type="button" aria-expanded=${isOpen} onClick=${toggle}>Details</button>`}
          ${hasSteps && maySend &&
            button("Signal", () => actions.open(SignalDialog, { group, job }))}
          ${mayRetry &&
            button(RETRY_LABELS[state], () => actions.attempt(() => retryJob(group, job)))}
          ${mayRerun && button("Run again", rerun)}
          ${mayConsume &&
            button("Cancel", () => actions.open(CancelDialog, { group, job, hasSteps }))}
        </span>
      </div>
      <${ObstacleNote} obstacle=${job.obstacle} />
      ${isOpen && html`<${Lifetime} lifetime=${lifetime} />`}
      ${isOpen && mayRepair && mayRetry && effect("Retry")}
      ${isOpen && mayRerun && effect("Run again")}
      ${timeline !== null &&
        html`<${DeadChildren} job=${job} timeline=${timeline} isListed=${!isOpen} actions=${actions} />`}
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
      ${isOpen && hasLogs && mayConsume && html`<${UnfinishedJobLog} group=${group} job=${job} />`}
    </li>
  `;
}

/** Shows a job's address, id and key, and its state if `stateTitle` is given. */
export function Identity({ job: { address, id, key = null }, group, stateTitle }) {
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

export const countAttempts = (count) => `${formatInteger(count)} attempt${count === 1 ? "" : "s"}`;

function factsOf(job) {
  const { state, attempts } = job;
  return [
    moment("sent", job.time),
    attempts > 0 && countAttempts(attempts),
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
  const { length: done } = ended.filter(({ state }) => state === "done");
  const [total, dead] = [children.length, ended.length - done].map(formatInteger);
  return html`
    <div class="job-progress child-progress small">
      <progress max=${children
        .length} value=${done} aria-label=${`Children of ${address}`}></progress>
      <span>${`${formatInteger(done)} of ${total} children done, ${dead} dead`}</span>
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
      <${Attempts} errors=${job.errors} failures=${job.attempts -
        Number(job.state === "running")} />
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
 * `failures` is the number of attempts that are known to have failed.
 */
export function Attempts({ errors, failures }) {
  const attempt = (error, at) =>
    html`<${Attempt} key=${`${error.attempt} ${error.time}`} ...${error} isOpen=${at === 0} />`;
  return html`
    <div>
      <h3>Failed attempts</h3>
      ${errors.length === 0
        ? html`<p class="small soft">${
          failures > 0 ? "No error was kept." : "No attempt has failed."
        }</p>`
        : html`<ol class="attempts">${errors.toReversed().map(attempt)}</ol>`}
      ${errors.length > 0 && errors.length < failures &&
        html`<p class="small soft">The errors of the other attempts were not kept.</p>`}
    </div>
  `;
}
