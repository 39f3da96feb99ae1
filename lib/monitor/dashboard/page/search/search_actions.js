// An action on the jobs of a search first finds all of them, listed or not, and shows their number in
// each queue.

import { html } from "../preact.js";
import { callApi, groupLabel } from "../store.js";
import { Waiting } from "../shared/components.js";
import { Choice, Dialog } from "../shared/dialog.js";
import { counted } from "../shared/formatters.js";
import { useResponse } from "../shared/requests.js";
import { SKIP_REPORTED, SkipReportedChoice } from "../jobs/bulk_changes.js";
import { retryEach } from "../jobs/job_repair.js";
import { printable } from "../jobs/job_text.js";
import { ORIGINAL_EFFECT, rerunAll, useTag } from "../jobs/rerun_forms.js";
import { canRunAgain } from "./search_pages.js";

const PAGE_SIZE = 500;

/** Returns the addresses of the matching jobs that `isAffected` accepts, and what was not searched. */
async function findAll(conditions, isAffected, signal) {
  const [jobs, omissions] = [[], new Set()];
  let after;
  while (after !== null) {
    signal.throwIfAborted();
    const page = await callApi("/jobs/search", { ...conditions, after, limit: PAGE_SIZE });
    jobs.push(...page.jobs.filter(isAffected).map(({ group, address }) => ({ group, address })));
    // No action applies to the jobs that a queue without a history has forgotten.
    for (const { kind, message } of page.omissions) {
      if (kind !== "no_history") omissions.add(message);
    }
    after = page.next;
  }
  return { byGroup: Map.groupBy(jobs, ({ group }) => group), omissions: [...omissions] };
}

/** `run` gets the jobs of the chosen queues, by queue, and the fields of the other choice. */
function MatchesDialog({ conditions, isAffected, run, text, ...dialog }) {
  // A failed action must not bring jobs into the next try that the user has not seen counted.
  const read = (previous, signal) => previous ?? findAll(conditions, isAffected, signal);
  const { answer, failure } = useResponse("matches", null, { read });
  const submit = ({ [SKIP_REPORTED]: skipsReported, ...chosen }) => {
    const groups = [...answer.byGroup].filter(([group]) => Object.hasOwn(chosen, group));
    if (groups.length === 0) throw new Error("Cannot change any job: choose at least one queue");
    return run(new Map(groups), { skip_reported: Boolean(skipsReported) });
  };
  const choice = ([group, { length }]) =>
    html`<${Choice} key=${group} name=${group} isChosen>${`${groupLabel(group)}: ${
      counted(length, "job")
    }`}<//>`;
  return html`
    <${Dialog} ...${dialog} submit=${submit} isReady=${answer?.byGroup.size > 0}>
      <p>${text}</p>
      ${answer === null
        ? html`<${Waiting} failure=${failure} text="Counting the jobs …" />`
        : answer.byGroup.size === 0
        ? html`<p>No such job matches any more.</p>`
        : [...answer.byGroup].map(choice)}
      ${answer?.omissions.map((message) => html`<p class="small soft">${printable(message)}</p>`)}
      <${SkipReportedChoice} />
    <//>
  `;
}

/** The search ends before the first retry, so that a job that dies again is retried only once. */
export function BulkRetryDialog({ conditions }) {
  const text = "This retries these dead jobs, which match the search. Each keeps its idempotency " +
    "keys, and repeats no stored step.";
  const run = (byGroup, fields) => retryEach([...byGroup.values()].flat(), fields);
  return html`
    <${MatchesDialog} title="Retry the matching dead jobs?" action="Retry them" text=${text}
      conditions=${{ ...conditions, state: "dead" }} isAffected=${() => true} run=${run} />
  `;
}

/** `group` is the only queue to search, or undefined. */
export function BulkRerunDialog({ group, filter }) {
  const tag = useTag();
  const text = "This adds a new job for each of these finished or dead jobs, which match the " +
    `search. The new jobs repeat all the work and its effects. ${ORIGINAL_EFFECT}`;
  const run = (byGroup, fields) => rerunAll(byGroup.keys(), { ...filter, ...fields, tag });
  return html`
    <${MatchesDialog} title="Run the matching jobs again?" action="Run them again" text=${text}
      conditions=${{ ...filter, group }} isAffected=${(job) =>
        canRunAgain(job, filter)} run=${run} />
  `;
}
