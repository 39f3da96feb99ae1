// This module holds what repairs dead jobs: the choice between a retry and a rerun, the dead children
// of a parent, and the retry of all dead jobs that a search matches.

import { html } from "../preact.js";
import { callApi } from "../store.js";
import { formatInteger } from "../shared/formatters.js";
import { Dialog } from "../shared/dialog.js";
import { changeJobs, countJobs, queuesAndFieldsOf, SkipReportedChoice } from "./job_forms.js";
import { Children } from "./job_timeline.js";

/** A browser opens six connections to a server, and the page's polls need some of them. */
const PARALLEL_RETRIES = 3;
const SEARCH_PAGE_SIZE = 100;

/** Returns what each button of a dead job repeats, by its label. */
export function repairEffects({ hasSteps, isChild }) {
  return {
    "Retry": hasSteps
      ? "continues this job with the same idempotency keys, and repeats no stored step."
      : "repeats the handler of this job, with the same idempotency key.",
    "Run again": `adds a new job with a new idempotency key, which repeats ${
      hasSteps ? "every step" : "all effects"
    }${isChild ? " and does not report to the parent" : ""}.`,
  };
}

/**
 * Returns a sentence on the outcome. Each job has its `group` and `address`. A failure skips the
 * remaining jobs of its group, and does not stop the other groups.
 */
export async function retryEach(jobs, change = changeJobs, fields = {}) {
  const pending = jobs.values();
  const failures = new Map();
  let [retried, skipped, cleanedUp, remaining] = [0, 0, 0, jobs.length];
  const retryPending = async () => {
    for (const { group, address } of pending) {
      if (failures.has(group)) continue;
      try {
        const request = { address, state: "dead", ...fields };
        const { count, reported = 0, cleaned_up: refused = 0 } = await change(
          group,
          "retry",
          request,
        );
        cleanedUp += refused;
        retried += count;
        if (count === 0) skipped += reported;
        remaining -= 1;
      } catch (error) {
        failures.set(group, error.message);
      }
    }
  };
  await Promise.all(Array.from({ length: PARALLEL_RETRIES }, retryPending));
  const text = `Retried ${countJobs(retried)}.` +
    (skipped === 0
      ? ""
      : ` Left out ${countJobs(skipped)} whose parents already know that they failed.`) +
    (cleanedUp === 0
      ? ""
      : ` Left out ${countJobs(cleanedUp)} whose clean-up messages were already sent.`);
  if (remaining > 0) {
    const rest = `${countJobs(remaining)} of ${[...failures.keys()].join(", ")} may still be dead`;
    throw new Error(`${[...new Set(failures.values())].join(". ")}. ${text} ${rest}.`);
  }
  const others = jobs.length - retried - skipped - cleanedUp;
  return others === 0
    ? text
    : `${text} ${countJobs(others)} had been run again, or had left the list of dead jobs.`;
}

/** Shows the dead children in a timeline. It lists them unless the timeline is shown too. */
export function DeadChildren({ job, timeline, isListed, actions }) {
  const dead = timeline.steps.flatMap(({ children }) => children)
    .filter(({ state }) => state === "dead");
  if (dead.length === 0) return null;
  const awaited = dead.filter((child) => child.awaits_retry);
  const shown = awaited.length > 0 ? awaited : dead;
  const [subject, them] = shown.length === 1
    ? ["1 child has", "it"]
    : [`${formatInteger(shown.length)} children have`, "them"];
  const effect = awaited.length > 0
    ? `Retrying ${them} continues this job${job.state === "dead" ? ", if you retry that too" : ""}.`
    : `This job has received that outcome, which retrying ${them} does not change.`;
  const retry = () => actions.attempt(() => retryEach(awaited));
  return html`
    <div class="dead-children small">
      <p class="row job-actions">
        <span><strong>${`${subject} died.`}</strong>${` ${effect}`}</span>
        ${awaited.length > 0 && actions.mayConsume &&
          html`<button type="button" onClick=${retry}>Retry dead children</button>`}
      </p>
      ${isListed && html`<${Children} jobs=${shown} />`}
    </div>
  `;
}

/** The search ends before the first retry, so that a job that dies again is retried only once. */
async function retryMatching(conditions, groups, fields) {
  if (groups.length === 0) throw new Error("Cannot retry jobs: choose at least one queue");
  const [jobs, omissions] = [[], new Set()];
  for (const group of groups) {
    const request = { ...conditions, group, state: "dead", limit: SEARCH_PAGE_SIZE };
    let after;
    while (after !== null) {
      const page = await callApi("/jobs/search", { ...request, after });
      jobs.push(...page.jobs.map(({ address }) => ({ group, address })));
      // A job that can be retried is not in the history yet.
      for (const { kind, message } of page.omissions) {
        if (kind !== "no_history") omissions.add(message);
      }
      after = page.next;
    }
  }
  return [await retryEach(jobs, changeJobs, fields), ...omissions].join(" ");
}

/** `groups` are the queues that the user can choose from. */
export function BulkRetryDialog({ groups, conditions, perform, close }) {
  const text = "This retries every dead job that matches the search in these queues, listed or " +
    "not. Each keeps its idempotency keys, and repeats no stored step.";
  const choice = (group) =>
    html`
      <p
        key=${group}><label><input type="checkbox" name=${group} defaultChecked />${` ${group}`}</label></p>
    `;
  return html`
    <${Dialog} title="Retry the matching dead jobs?" action="Retry them" close=${close}
      submit=${(chosen) => perform(() => retryMatching(conditions, ...queuesAndFieldsOf(chosen)))}>
      <p>${text}</p>
      ${groups.map(choice)}
      <${SkipReportedChoice} />
    <//>
  `;
}
