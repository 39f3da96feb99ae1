// This module shows the lines that a job's handler has logged, by attempt. They are users' text.

import { html, useMemo, useState } from "../preact.js";
import { formatInteger } from "../shared/formatters.js";
import { formatTimestamp, localParts, time, zoneAt } from "../shared/times.js";
import { hasRestartedCount } from "./attempts.js";
import { useResponse } from "../shared/requests.js";
import { readHistory } from "./job_lookup.js";
import { printable } from "./job_text.js";

/** The number of the newest lines that are shown until the user asks for all of them. */
const INITIAL_LINES = 500;

/** `history` is the response of `readHistory`, or null while it is loading. */
export function JobLog({ history, failure = null, children }) {
  const [showsAll, setShowsAll] = useState(false);
  const { lines = [], lines_hidden: isHidden = false } = history ?? {};
  const isCut = !showsAll && lines.length > INITIAL_LINES;
  const attempts = useMemo(() => {
    const shown = isCut ? lines.slice(-INITIAL_LINES) : lines;
    // A line has the servers' number of its attempt, which would contradict the page's.
    if (history === null || hasRestartedCount(history.job.errors, history.steps)) {
      return lineList(shown);
    }
    return byAttempt(shown).map((group) =>
      html`<h4 class="small soft">Attempt ${group[0].attempt}</h4>${lineList(group)}`
    );
  }, [history, isCut]);
  const absence = history === null
    ? failure ?? "Loading the log …"
    : isHidden
    ? "Reading the log needs the consume permission for its topic."
    : "The job has no stored line.";
  return html`
    <div class="job-log">
          <div class="row"><h3>Log</h3>
    ${lines.length > 0 &&
      html`<span class="small soft">in ${
        zoneAt(Date.parse(lines[0].time))
      }</span>`}${children}</div>
          ${isCut &&
            html`<button type="button" onClick=${() => setShowsAll(true)}>${`Show all ${
              formatInteger(lines.length)
            } lines`}</button>`}
          ${lines.length > 0
            ? html`<div class="lines" tabindex="0">${attempts}</div>`
            : html`<p class="small soft">${absence}</p>`}
        </div>
  `;
}

/** Only adjacent lines are grouped, because the numbers restart after a step or a manual retry. */
function byAttempt(lines) {
  const groups = [];
  for (const line of lines) {
    if (groups.at(-1)?.[0].attempt === line.attempt) groups.at(-1).push(line);
    else groups.push([line]);
  }
  return groups;
}

function lineList(lines) {
  const line = ({ time, text }) => {
    const atMs = Date.parse(time);
    const { clock, fraction } = localParts(atMs);
    return html`
      <li>
        <time class="soft" datetime=${time} title=${formatTimestamp(
          atMs,
        )}>${clock}.${fraction}</time>
        <span>${printable(text)}</span>
      </li>
    `;
  };
  return html`<ol class="mono">${lines.map(line)}</ol>`;
}

/** Each reading is a search, so the log is read again only when the job changes or the user asks. */
export function UnfinishedJobLog({ job: { group, address, state, attempts } }) {
  const options = { read: () => readHistory(group, { address }), version: `${state} ${attempts}` };
  const { answer, atMs, failure, reload } = useResponse(address, null, options);
  return html`
    <${JobLog} history=${answer} failure=${failure}>
      <span class="row push job-actions">
        ${atMs !== null && html`<span class="small soft">Read at ${time(atMs)}</span>`}
        <button type="button" onClick=${reload}>Refresh</button></span>
      <//>
  `;
}
