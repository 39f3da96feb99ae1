// This module shows the keys of a queue that have the most waiting jobs, and the key by which the
// lists of jobs are filtered.

import { html } from "../preact.js";

import { Note, Waiting } from "../shared/components.js";
import { formatInteger, linkTo, withQuery } from "../shared/formatters.js";
import { useResponse } from "../shared/requests.js";
import { printable } from "../jobs/job_text.js";
import { groupPath } from "./queues.js";
import { PlainTable } from "../shared/table.js";

/** A group without limits for each key reads up to 20,000 messages to count its keys. */
const POLL_INTERVAL_MS = 10_000;
const MAX_KEYS = 20;

/** Without a state, the link leads to a search in all states. */
const jobsLink = (group, state, key) =>
  state === null
    ? withQuery("#/search", { group, key })
    : withQuery(linkTo("jobs", group, state), { key });

/** Shows a text as a link to a key's jobs in a state. */
function KeyLink({ group, state, jobKey, text }) {
  // The filter is text, so it cannot select an empty key, or one that is not valid UTF-8.
  if (!jobKey || jobKey.includes("\ufffd")) return text;
  return html`<a href=${jobsLink(group, state, jobKey)}>${text}</a>`;
}

export function QueueKeys({ queue: { group } }) {
  const path = `${groupPath(group)}/keys?limit=${MAX_KEYS}`;
  const { answer, failure } = useResponse(path, POLL_INTERVAL_MS);
  const details = useResponse(groupPath(group), POLL_INTERVAL_MS);
  if (answer === null) return html`<${Waiting} failure=${failure} text="Counting the keys …" />`;
  const { keys, key_count: keyCount, complete } = answer;
  const link = (key, state, text) =>
    html`<${KeyLink} group=${group} state=${state} jobKey=${key} text=${text} />`;
  // The waiting jobs of an ordered queue may also be blocked, or delayed by a quiet time.
  const waitingState = details.answer?.settings.ordered ? null : "ready";
  const name = ({ key, waiting }) =>
    link(key, waiting > 0 ? waitingState : "running", key === null ? "(no key)" : printable(key));
  const columns = [
    ["Key", name, "mono job-key"],
    ["Waiting", ({ key, waiting }) => link(key, waitingState, formatInteger(waiting)), "number"],
    ["Running", ({ key, running }) => link(key, "running", formatInteger(running)), "number"],
  ];
  const submit = (event) => {
    event.preventDefault();
    location.hash = jobsLink(group, "ready", event.target.elements.key.value);
  };
  const summary = [
    keys.length < keyCount &&
    `These are the ${keys.length} busiest of ${formatInteger(keyCount)} keys.`,
    !complete &&
    "Not all jobs were counted, so the numbers may be too low, and keys may be missing.",
  ];
  return html`
    <div class="row toolbar">
      <form class="row" role="search" aria-label="Filter by key" onSubmit=${submit}>
        <input type="search" name="key" class="long" required aria-label="Key" placeholder="Key" />
        <button>Show its jobs</button>
      </form>
      <span class="small soft">${summary.filter(Boolean).join(" ")}</span>
    </div>

    ${keys.length === 0
      ? html`<${Note} kind="empty">No job is waiting or running.<//>`
      : html`<${PlainTable} columns=${columns} rows=${keys} keyOf=${({ key }) =>
        JSON.stringify(key)} />`}
  `;
}

/** Says that a list has only the jobs of one key. */
export function KeyFilter({ group, state, jobKey }) {
  return html`
    <p class="row small key-filter">
      <span>Only the key <strong class="mono">${printable(jobKey)}</strong></span>
      <a href=${linkTo("jobs", group, state)}>Show all keys</a>
      <a href=${jobsLink(group, null, jobKey)}>Search it in all states</a>
    </p>
  `;
}
