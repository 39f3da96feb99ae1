// This module shows a finished job: its outcome, its durations, and its value or last error.

import { html, useMemo } from "./preact.js";
import { Body, formatInteger, formatTimestamp, previewOf } from "./parts.js";
import { Attempt, countAttempts, Facts, Identity, moment } from "./job_card.js";
import { formatElapsed, textOf } from "./job_text.js";

/** The outcomes of stored results. `meaning` is shown where a result has no value. */
export const OUTCOMES = {
  done: { title: "Done", meaning: "The worker returned no value." },
  cancelled: { title: "Cancelled", meaning: "The job was cancelled." },
  expired: { title: "Expired", meaning: "The job expired before it was done." },
  lost: { title: "Lost", meaning: "The message was deleted before the job finished." },
  dead: { title: "Dead", meaning: "The job died, and has left the list of dead jobs." },
};

const FORGOTTEN = {
  title: "Finished",
  meaning: "Its outcome is unknown, because the queue keeps no results or no longer has this one.",
};

/** Shows a finished job. `toggle` expands or collapses it, and is omitted if it is always expanded. */
export function ResultCard({ job, group, isOpen, toggle }) {
  const { state, result, error, count = 1 } = job;
  const { title, meaning } = OUTCOMES[state] ?? FORGOTTEN;
  const text = useMemo(() => result === null ? null : textOf(result), [result]);
  const hasDetails = state in OUTCOMES;
  const facts = [
    count > 1 && `${formatInteger(count)} adjacent jobs`,
    moment("finished", job.ended_at),
    job.run_seconds !== null && `ran ${formatElapsed(job.run_seconds)}`,
    job.attempts > 1 && countAttempts(job.attempts),
  ];
  return html`
    <li class="job finished outcome-${state}">
      <div class="row">
        <${Identity} job=${job} group=${group} stateTitle=${title} />
        <${Facts} facts=${facts} />
        ${toggle && hasDetails && html`<span class="row push job-actions">
          <button type="button" aria-expanded=${isOpen} onClick=${toggle}>Details</button></span>`}
      </div>
      ${isOpen && hasDetails
        ? html`<${Details} job=${job} text=${text} meaning=${meaning} />`
        : text !== null
        ? html`<p class="preview mono">${previewOf({ text })}</p>`
        : error !== null
        ? html`<p class="preview error">${previewOf({ text: error.message })}</p>`
        : html`<p class="small soft">${meaning}</p>`}
    </li>
  `;
}

function Details({ job, text, meaning }) {
  const title = typeof job.result === "string" ? "Result (text)" : "Result";
  return html`
    <div class="job-details">
      <div>
        ${text === null
          ? html`
            <h3>Result</h3>
            <p class="small soft">${meaning}</p>
          `
          : html`<${Body} title=${title} text=${text} />`}
        ${job.error !== null && html`
          <h3>Last failed attempt</h3>
          <ol class="attempts">
            <${Attempt} ...${job.error} isOpen />
          </ol>
        `}
      </div>
      <${Times} job=${job} />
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
    ["Attempts", formatInteger(job.attempts)],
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
