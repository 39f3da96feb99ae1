// This module shows the lines that a job's handler has logged, by attempt. They are users' text.

import { html, useMemo, useState } from "../preact.js";
import { Failure } from "../shared/components.js";
import { formatInteger, formatTimestamp } from "../shared/formatters.js";
import { useResponse } from "../shared/requests.js";
import { readHistory } from "./job_lookup.js";
import { printable } from "./job_text.js";

/** The number of the newest lines that are shown until the user asks for all of them. */
const INITIAL_LINES = 500;

/** `history` is the response of `readHistory`, or null while it is loading. */
export function JobLog({ history, children }) {
  const [showsAll, setShowsAll] = useState(false);
  const { lines = [], lines_hidden: isHidden = false } = history ?? {};
  const isCut = !showsAll && lines.length > INITIAL_LINES;
  const attempts = useMemo(() => {
    const shown = isCut ? lines.slice(-INITIAL_LINES) : lines;
    return byAttempt(shown).map(attemptLines);
  }, [history, isCut]);
  const absence = history === null
    ? "Loading the log …"
    : isHidden
    ? "Reading the log needs the consume permission for its topic."
    : "The job has no stored line.";
  return html`
    <div class="job-log">
      <div class="row"><h3>Log</h3>${children}</div>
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

function attemptLines(lines) {
  const line = ({ time, text }) => {
    const timestamp = formatTimestamp(Date.parse(time));
    return html`
      <li>
        <time class="soft" datetime=${time} title=${timestamp}>${timestamp.slice(11)}</time>
        <span>${printable(text)}</span>
      </li>
    `;
  };
  return html`
    <h4 class="small soft">Attempt ${lines[0].attempt}</h4>
    <ol class="mono">${lines.map(line)}</ol>
  `;
}

/** Each reading is a search, so the log is read again only when the job changes or the user asks. */
export function UnfinishedJobLog({ group, job: { address, state, attempts } }) {
  const [refreshes, setRefreshes] = useState(0);
  const read = () => readHistory(group, { address });
  const { answer, failure } = useResponse(address, null, read, `${state} ${attempts} ${refreshes}`);
  return html`
    <${JobLog} history=${answer}>
      <span class="push job-actions"><button type="button"
        onClick=${() => setRefreshes(refreshes + 1)}>Refresh</button></span>
      <//>
      <${Failure} text=${failure} />
  `;
}
