// This module shows a finished job: its outcome, its durations, and its value or last error. An open
// card adds what the queue's history has: the input, the timeline, all errors and the log.

import { html, useMemo } from "../preact.js";
import { serverNowMs } from "../store.js";
import { openDialog } from "../shared/actions.js";
import { Body, Failure } from "../shared/components.js";
import { bodyOf, formatInteger, previewOf } from "../shared/formatters.js";
import { formatTimestamp } from "../shared/times.js";
import { failuresOf, failuresText } from "./attempts.js";
import { useResponse } from "../shared/requests.js";
import { Attempts, Facts, Identity, KeyAndHeaders, moment } from "./job_card.js";
import { JobLog } from "./job_log.js";
import { asFinished, optionalHistory } from "./job_lookup.js";
import { formatElapsed, printable, textOf } from "./job_text.js";
import { JobLink, TimelineView } from "./job_timeline.js";
import { RerunDialog } from "./rerun_forms.js";

/** The outcomes of stored results. `meaning` is shown where a result has no value. */
export const OUTCOMES = {
  done: { title: "Done", meaning: "The worker returned no value, or the queue keeps none." },
  cancelled: { title: "Cancelled", meaning: "The job was cancelled." },
  expired: { title: "Expired", meaning: "The job expired before it was done." },
  lost: { title: "Lost", meaning: "The message was deleted before the job finished." },
  dead: { title: "Dead", meaning: "The job died, and has left the list of dead jobs." },
};

const FORGOTTEN = {
  title: "Finished",
  meaning: "Its outcome is unknown, because the queue keeps no results or no longer has this one.",
};

const SUPERSEDED = { title: "Superseded", meaning: "The job never ran." };

export const outcomeOf = (job) => job.superseded ? SUPERSEDED : OUTCOMES[job.state] ?? FORGOTTEN;

const ABSENT_INPUTS = {
  omitted: "(the history of this queue keeps no inputs)",
  never_ran: "(the history has no input, because the job never ran)",
  missing: "(the input is no longer stored)",
};

/** Like `bodyOf`, for a job from a search or a history. */
export const inputOf = (job) =>
  job.input in ABSENT_INPUTS ? { absence: ABSENT_INPUTS[job.input] } : bodyOf(job);

const INCOMPLETE_DETAILS = {
  shortened: "Some errors or steps were too large or too many to keep.",
  missing: "The steps and the earlier errors of this job were not kept.",
};

export function Successor({ job: { group, successor } }) {
  if (!successor) return null;
  const link = html`<${JobLink} group=${group} address=${successor} />`;
  return html`<p class="small successor">The newer job ${link} has replaced it.</p>`;
}

/** A job's entry follows its result, normally within this time. */
const ENTRY_DELAY_MS = 60_000;
const ENTRY_POLL_INTERVAL_MS = 2_000;

/** Reads the history of a job if `isNeeded`, until it has its entry. That does not change. */
function useJobHistory({ group, address, ended_at: endedAt, history = null }, isNeeded) {
  const isRecent = serverNowMs() - Date.parse(endedAt) < ENTRY_DELAY_MS;
  const read = (previous) =>
    previous && previous.details !== "missing" ? previous : optionalHistory(group, { address });
  const everyMs = isRecent ? ENTRY_POLL_INTERVAL_MS : null;
  const { answer, failure } = useResponse(isNeeded && !history ? address : null, everyMs, { read });
  return { history: isNeeded ? history ?? answer : null, failure };
}

/** Shows a finished job. `toggle` expands or collapses it, and is omitted if it is always expanded. */
export function ResultCard({ job, abilities, isOpen, toggle }) {
  const { group, address, state, result, error, count = 1 } = job;
  const { title, meaning } = outcomeOf(job);
  const text = useMemo(() => result === null ? null : textOf(result), [result]);
  const hasDetails = state in OUTCOMES;
  const { history, failure } = useJobHistory(job, isOpen && hasDetails && abilities.mayConsume);
  const mayRerun = history?.job.input === "kept" &&
    abilities.sendableTopics.includes(address.split("/")[0]);
  const facts = [
    count > 1 && `${formatInteger(count)} adjacent jobs`,
    moment("finished", job.ended_at),
    job.run_seconds !== null && `ran ${formatElapsed(job.run_seconds)}`,
    failuresText(history?.job ?? job),
  ];
  const rerun = () => openDialog(RerunDialog, { group, address, ...state === "dead" && { state } });
  return html`
    <li class="job finished outcome-${state}">
      <div class="row">
        <${Identity} job=${{
          group,
          address,
          id: job.id ?? history?.job.id ?? null,
          key: job.key ?? history?.job.key,
        }} stateTitle=${title} />
        <${Facts} facts=${facts} />
        <span class="row push job-actions">
          ${mayRerun && html`<button type="button" onClick=${rerun}>Run again</button>`}
          ${toggle && hasDetails &&
            html`<button type="button" aria-expanded=${isOpen} onClick=${toggle}>Details</button>`}
        </span>
      </div>
      <${Successor} job=${job} />
      <${Failure} text=${failure} />
      ${isOpen && hasDetails
        ? html`<${Details} job=${job} history=${history} text=${text} ...${abilities} />`
        : text !== null
        ? html`<p class="preview mono">${previewOf({ text })}</p>`
        : error !== null
        ? html`<p class="preview error">${previewOf({ text: error.message })}</p>`
        : !job.superseded && html`<p class="small soft">${meaning}</p>`}
    </li>
  `;
}

function Details({ job, history, text, hasLogs, denial }) {
  const title = typeof job.result === "string" ? "Result (text)" : "Result";
  const attempts = history?.job ?? { ...job, errors: job.error === null ? [] : [job.error] };
  const gap = denial ?? (hasLogs && INCOMPLETE_DETAILS[history?.details]);
  const hasTimeline = history !== null && history.job.ended_at !== null &&
    history.details !== "missing";
  return html`
    ${hasTimeline && html`<${TimelineView} timeline=${history} job=${asFinished(history.job)} />`}
    <${DroppedSignals} names=${history?.dropped_signals} />
    <div class="job-details">
      <div>
        ${history !== null && !(denial && history.job.input === "missing") &&
          html`<${Input} job=${history.job} />`}
        <div class="result">${text === null
          ? html`
            <h3>Result</h3>
            <p class="small soft">${outcomeOf(job).meaning}</p>
          `
          : html`<${Body} title=${title} text=${text} />`}</div>
      </div>
      <div>
        <${Times} job=${job} />
        ${failuresOf(attempts) > 0 &&
          html`<${Attempts} job=${attempts} isHidden=${denial !== null} />`}
      </div>
    </div>
    ${gap && html`<p class="small soft gap">${gap}</p>`}
    ${history !== null && (hasLogs || history.lines.length > 0) &&
      html`<${JobLog} history=${history} />`}
  `;
}

function DroppedSignals({ names = [] }) {
  if (names.length === 0) return null;
  const text = [...Map.groupBy(names, (name) => name)]
    .map(([name, { length }]) => length > 1 ? `${name} (${formatInteger(length)} times)` : name)
    .join(", ");
  const title = "Signals that were accepted, but never consumed:";
  return html`<p class="obstacle small"><strong>${title}</strong>${` ${printable(text)}`}</p>`;
}

function Input({ job }) {
  const title = job.input === "shortened" ? "Input (its first 256 KiB)" : "Input";
  return html`
    <div class="input">
      <${Body} title=${title} ...${inputOf(job)} />
      <${KeyAndHeaders} job=${job} />
    </div>
  `;
}

function Times({ job }) {
  const [sentMs, endedMs] = [job.enqueued_at, job.ended_at].map(Date.parse);
  const rows = [
    ["Sent", job.enqueued_at !== null && formatTimestamp(sentMs)],
    ["Finished", job.ended_at !== null && formatTimestamp(endedMs)],
    // The producer's clock may be ahead of the cluster's.
    ["Total time", endedMs >= sentMs && formatElapsed((endedMs - sentMs) / 1_000)],
    ["Running time", job.run_seconds !== null && formatElapsed(job.run_seconds)],
  ];
  return html`
    <div>
      <h3>Times</h3>
      <dl class="headers small">${rows.filter(([, value]) => value).map(([name, value]) =>
        html`
          <dt>${name}</dt>
          <dd>${value}</dd>
        `
      )}</dl>
    </div>
  `;
}
