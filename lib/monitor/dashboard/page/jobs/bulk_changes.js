// An action on all jobs that match a filter first counts them, and then changes only those.

import { html } from "../preact.js";
import { callApi, groupLabel } from "../store.js";
import { Waiting } from "../shared/components.js";
import { Choice, Dialog } from "../shared/dialog.js";
import { counted } from "../shared/formatters.js";
import { useResponse } from "../shared/requests.js";
import { groupPath } from "../queues/queues.js";
import { ForceChoice, MAY_WAIT, withWarnings } from "./job_changes.js";
import { printable } from "./job_text.js";

/** The button of a retry, in which `%` stands for the selection, and its effect, by state. */
export const BULK_RETRIES = {
  dead: { label: "Retry %", effect: "They become ready at once." },
  delayed: {
    label: "Run % now",
    effect: "They become ready at once, unless they wait for a cancelled job with the same id.",
  },
  suspended: {
    label: "Replay %",
    effect: "Their handlers run again, and they go on waiting unless the code has changed.",
  },
};

/** The name of this choice. It has a space, so that no queue in the same form can have it. */
export const SKIP_REPORTED = "skip reported";

export function SkipReportedChoice() {
  const text = "Leave out any child job whose parent already knows that it failed.";
  return html`<${Choice} name=${SKIP_REPORTED} isChosen>${text}<//>`;
}

export const isFiltered = (filter) => Object.keys(filter).length > 1;

async function changeMatches({ group, verb, filter }, shown, values) {
  const { freeId, force, includeMissingErrors, [SKIP_REPORTED]: skipsReported } = values;
  const isRetry = verb === "retry";
  const response = await callApi(`${groupPath(group)}/jobs/${verb}`, {
    ...filter,
    counted: shown.counted,
    ...isRetry && filter.state === "dead" && { skip_reported: Boolean(skipsReported) },
    ...!isRetry && !freeId && { free_id: false },
    ...force && { force: true },
    ...includeMissingErrors && { include_missing_errors: true },
  });
  const { cancelling = 0 } = response;
  const done = !isRetry ? "Cancelled" : filter.state === "suspended" ? "Replayed" : "Retried";
  const later = cancelling === 0
    ? ""
    : ` ${counted(cancelling, "job")} will be cancelled once the handlers have ended.`;
  return withWarnings(`${done} ${counted(response.count - cancelling, "job")}.${later}`, response);
}

export function BulkDialog({ group, verb, filter, hasSteps }) {
  const { state, topic, error, key } = filter;
  const isRetry = verb === "retry";
  // A failed action must not bring jobs into the next try that the user has not seen counted.
  const read = (previous) =>
    previous ?? callApi(`/dashboard/count?${new URLSearchParams({ group, ...filter })}`);
  const { answer: shown, failure, isLoading } = useResponse("count", null, { read });
  const label = isRetry ? BULK_RETRIES[state].label : "Cancel %";
  const jobs = shown === null ? `the ${state} jobs` : counted(shown.count, `${state} job`);
  const scope = [
    `This applies to every ${state} job of ${groupLabel(group)}`,
    topic && `in ${topic}`,
    key && `for the key "${printable(key)}"`,
    error && `with an error whose name or message contains "${printable(error)}"`,
  ].filter(Boolean).join(" ");
  const effect = isRetry ? BULK_RETRIES[state].effect : "Cancelled jobs cannot be retried.";
  const unsure = shown?.withoutErrors > 0 &&
    `Include ${counted(shown.withoutErrors, "failed job")} whose errors are not all stored.`;
  return html`
    <${Dialog} title=${`${label.replace("%", jobs)}?`} action=${label.replace("%", "the jobs")}
      isDestructive=${!isRetry} isReady=${shown !== null && !isLoading}
      submit=${(values) => changeMatches({ group, verb, filter }, shown, values)}>
      ${shown === null && html`<${Waiting} failure=${failure} text="Counting the jobs …" />`}
      <p>${`${scope}, on all pages, but to none that arrives after this count. ${effect}`}</p>
      ${shown?.isComplete === false &&
        html`<p>The queue has not read all its jobs yet. Further matches are left out.</p>`}
      ${unsure && html`<${Choice} name="includeMissingErrors">${unsure}<//>`}
      ${isRetry && state === "dead" && html`<${SkipReportedChoice} />`}
      ${!isRetry && hasSteps && MAY_WAIT.includes(state) && html`<${ForceChoice} />`}
      ${!isRetry &&
        html`<${Choice} name="freeId" isChosen>Free their ids, so that new jobs can use them.<//>`}
    <//>
  `;
}
