// A change of one job names the state in which the page has shown it, so the server refuses it if
// another user has acted since. Each action returns the message that tells the user what happened.

import { html } from "../preact.js";
import { callApi, groupLabel } from "../store.js";
import { counted } from "../shared/formatters.js";
import { Choice, Dialog } from "../shared/dialog.js";
import { readStatus } from "./job_lookup.js";
import { printable } from "./job_text.js";
import { groupPath } from "../queues/queues.js";

/** Retries or cancels a job that is still in its `state`, and returns the response. */
export const changeJob = (verb, { group, address, state }, fields = {}) =>
  callApi(`${groupPath(group)}/jobs/${verb}`, { address, state, ...fields });

export const withWarnings = (text, { warnings = [] }) =>
  [text, ...warnings.map((warning) => `${warning}.`)].join(" ");

/** Returns the error for a change that has selected no job. */
async function refusalOf(verb, { group, address, state }) {
  const now = (await readStatus(group, { address }))?.state ?? "forgotten";
  const reason = now === state
    ? "it has changed meanwhile"
    : `it is no longer ${state}, but ${now === "forgotten" ? "finished" : now}`;
  return new Error(`Cannot ${verb} job ${address}: ${reason}. Nothing was changed`);
}

export async function retryJob(job) {
  const { address, state } = job;
  const response = await changeJob("retry", job);
  if (response.count > 0) {
    const effect = state === "suspended"
      ? "runs its handler again, and goes on waiting unless the code has changed"
      : "is ready to run";
    return withWarnings(`Job ${address} ${effect}.`, response);
  }
  if (!response.warnings) throw await refusalOf("retry", job);
  throw new Error(withWarnings(`Cannot retry job ${address}:`, response));
}

/** The states in which a cancelled job may have to wait for its handler or its children. */
export const MAY_WAIT = ["running", "suspended"];

export function ForceChoice() {
  const text = "Cancel with force: do not wait for handlers and children. Messages at the end " +
    "may then overtake them.";
  return html`<${Choice} name="force">${text}<//>`;
}

/** `openChildren` is the number of the job's unfinished children, or null if it is unknown. */
export function CancelDialog({ job, hasSteps, openChildren }) {
  const { group, address, state, id } = job;
  const cancel = async ({ freeId, force }) => {
    const fields = { ...!freeId && { free_id: false }, ...force && { force: true } };
    const response = await changeJob("cancel", job, fields);
    if (response.count === 0) throw await refusalOf("cancel", job);
    const freed = response.freed_ids > 0 ? " A new job can use its id." : "";
    const outcome = response.cancelling
      ? "is cancelled once its handler and its children have ended"
      : "was cancelled";
    return withWarnings(`Job ${address} ${outcome}.${freed}`, response);
  };
  const text = [
    `The ${state} job is removed from ${groupLabel(group)} and cannot be retried.`,
    state === "running" && "Its worker is told to stop, but may already have done the work.",
    state === "suspended" && "Its steps are deleted.",
    hasSteps && openChildren === null && "Any open children are cancelled too.",
    openChildren > 0 && `This also cancels ${counted(openChildren, "child", "children")}.`,
  ];
  const freeing = id !== null &&
    `Free the id ${printable(id)} if this job still holds it. Otherwise a new job with this id ` +
      "is dropped as a duplicate.";
  return html`
    <${Dialog} title=${`Cancel job ${address}?`} action="Cancel the job" isDestructive
      submit=${cancel}>
      <p>${text.filter(Boolean).join(" ")}</p>
      ${hasSteps && MAY_WAIT.includes(state) && html`<${ForceChoice} />`}
      ${freeing && html`<${Choice} name="freeId" isChosen>${freeing}<//>`}
    <//>
  `;
}
