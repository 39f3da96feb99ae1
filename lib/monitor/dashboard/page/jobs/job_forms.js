// This module holds the actions that send, retry and cancel jobs, and their dialogs. Each action
// returns the message that tells the user what happened.

import { html, useRef } from "../preact.js";
import { callApi } from "../store.js";
import { options } from "../shared/components.js";
import { formatInteger, linkTo } from "../shared/formatters.js";
import { Dialog, Field } from "../shared/dialog.js";
import { jsonError, parseHeaders, parseSeconds, printable } from "./job_text.js";
import { groupPath } from "../queues/queues.js";
import { newRequestId } from "../shared/request_ids.js";

/** The label of the retry button, for each state in which a job can be retried. */
export const RETRY_LABELS = { dead: "Retry", delayed: "Run now", suspended: "Run now" };

export const countJobs = (count) => `${formatInteger(count)} job${count === 1 ? "" : "s"}`;

/** Retries or cancels the selected jobs, and returns the response. */
export const changeJobs = (group, verb, selection) =>
  callApi(`${groupPath(group)}/jobs/${verb}`, selection);

const withWarnings = (text, { warnings = [] }) =>
  [text, ...warnings.map((warning) => `${warning}.`)].join(" ");

export async function retryJob(group, { address }) {
  const response = await changeJobs(group, "retry", { address });
  if (response.count > 0) return `Job ${address} is ready to run.`;
  if (response.cleaned_up) throw new Error(withWarnings(`Cannot retry job ${address}:`, response));
  throw new Error(`Cannot retry job ${address}: it is no longer dead, delayed or suspended`);
}

function Choice({ name, isChosen = false, children }) {
  return html`<p><label><input type="checkbox" name=${name} defaultChecked=${isChosen} /> ${children}</label></p>`;
}

/** The name of this choice. It has a space, so that no queue in the same form can have it. */
const SKIP_REPORTED = "skip reported";

export function SkipReportedChoice() {
  return html`
    <${Choice} name=${SKIP_REPORTED}
      isChosen>Leave out the children whose parents already know that they failed.<//>
  `;
}

/** Divides the values of a form into the chosen queues and the request fields of its other choice. */
export function queuesAndFieldsOf({ [SKIP_REPORTED]: skipsReported, ...queues }) {
  return [Object.keys(queues), { skip_reported: Boolean(skipsReported) }];
}

/** The states in which a cancelled job may have to wait for its handler or its children. */
const MAY_WAIT = ["running", "suspended"];

function ForceChoice() {
  const text = "Do not wait for handlers and children. Messages at the end may then overtake them.";
  return html`<${Choice} name="force">${text}<//>`;
}

export function CancelDialog({ group, job: { address, state, id }, hasSteps, perform, close }) {
  const cancel = async ({ freeId, force }) => {
    const request = { address, ...!freeId && { free_id: false }, ...force && { force: true } };
    const response = await changeJobs(group, "cancel", request);
    if (response.count === 0) {
      throw new Error(`Cannot cancel job ${address}: it has already finished`);
    }
    const freed = response.freed_ids > 0 ? " A new job can use its id." : "";
    const outcome = response.cancelling
      ? "is cancelled once its handler and its children have ended"
      : "was cancelled";
    return withWarnings(`Job ${address} ${outcome}.${freed}`, response);
  };
  return html`
    <${Dialog} title=${`Cancel job ${address}?`} action="Cancel the job" isDestructive
      submit=${(values) => perform(() => cancel(values))} close=${close}>
      <p>The job is removed from ${group} and cannot be retried.${state === "running" &&
        " Its worker is told to stop, but may already have done the work."}${state ===
          "suspended" && " Its steps are deleted, and any open children are cancelled too."}</p>
      ${hasSteps && MAY_WAIT.includes(state) && html`<${ForceChoice} />`}
      ${id !== null && html`
        <${Choice}
          name="freeId"
          isChosen>Free the id ${printable(
            id,
          )}. Otherwise a new job with this id is dropped as a duplicate.<//>
      `}
      <//>
  `;
}

/** Confirms an action on all jobs that match a filter. `count` is their number, if it is known. */
export function BulkDialog({ group, verb, filter, count, hasSteps, perform, close }) {
  const { state, topic, error, key } = filter;
  const isRetry = verb === "retry";
  const run = async ({ freeId, force, includeMissingErrors, [SKIP_REPORTED]: skipsReported }) => {
    const response = await changeJobs(group, verb, {
      ...filter,
      ...(isRetry && state === "dead" ? { skip_reported: Boolean(skipsReported) } : {}),
      ...(isRetry || freeId ? {} : { free_id: false }),
      ...(force ? { force: true } : {}),
      ...(includeMissingErrors ? { include_missing_errors: true } : {}),
    });
    const { cancelling = 0 } = response;
    const marked = ` ${countJobs(cancelling)} will be cancelled once the handlers have ended.`;
    const done = `${isRetry ? "Retried" : "Cancelled"} ${countJobs(response.count - cancelling)}.`;
    return withWarnings(
      cancelling > 0 ? done + marked : done,
      response,
    );
  };
  const action = isRetry ? RETRY_LABELS[state] : "Cancel the jobs";
  return html`
    <${Dialog} title=${`${isRetry ? "Retry" : "Cancel"} ${
      count === null ? "the matching" : "all"
    } ${state} jobs?`}
      action=${action} isDestructive=${!isRetry} submit=${(values) =>
        perform(() => run(values))} close=${close}>
      <p>This applies to every ${state} job of ${group}${topic && ` in ${topic}`}${key &&
        ` for the key "${printable(key)}"`}${error &&
        ` with an error that contains "${printable(error)}"`}, on all pages${count !== null &&
        ` (${countJobs(count)} at the moment)`}.${" "}
        ${isRetry ? "They become ready at once." : "Cancelled jobs cannot be retried."}${isRetry &&
          state === "suspended" &&
          " They go on waiting, unless a deployment has removed their waits."}</p>
      ${error && html`
        <${Choice}
          name="includeMissingErrors">Include the failed jobs whose errors are not all stored.<//>
      `}
      ${isRetry && state === "dead" && html`<${SkipReportedChoice} />`}
      ${!isRetry && hasSteps && MAY_WAIT.includes(state) && html`<${ForceChoice} />`}
      ${!isRetry &&
        html`<${Choice} name="freeId" isChosen>Free their ids, so that new jobs can use them.<//>`}
      <//>
  `;
}

export function TopicField({ topics, value }) {
  return html`<${Field} label="Topic"><select name="topic">${
    options(value ? [value] : topics)
  }</select><//>`;
}

export function PriorityField({ value = "normal" }) {
  return html`<${Field} label="Priority"><select name="priority">${
    ["high", "normal", "low"].map((name) =>
      html`<option value=${name} defaultSelected=${name === value}>${name}</option>`
    )
  }</select><//>`;
}

/** Shows the fields of a message that jobs and schedules share. `messageOf` reads them. */
export function MessageFields({ text = "{}", messageKey = "", headers = "" }) {
  return html`
    <${Field} label="Body" isWide>
      <textarea name="text" class="mono" rows="6" spellcheck=${false}
        defaultValue=${text}></textarea>
      <//>
      <label class="small whole"><input type="checkbox" name="isJson"
      defaultChecked=${jsonError(text) === null} /> Check that the body is JSON</label>
      <${Field} label="Key"
        hint="(optional)"><input name="key" autocomplete="off" defaultValue=${messageKey} /><//>
    <${Field} label="Headers" hint="(optional)">
      <textarea name="headers" rows="1" placeholder="name: value" defaultValue=${headers}></textarea><//>
  `;
}

/** Returns a message from a form's values. JSON is sent as text, so that it arrives as typed. */
export function messageOf({ text, isJson, key, headers, priority }) {
  const problem = isJson ? jsonError(text) : null;
  if (problem !== null) throw new Error(`Cannot read the body as JSON: ${problem}`);
  return {
    // Browsers submit the line breaks of a text area as CR LF.
    text: text.replaceAll("\r\n", "\n"),
    headers: parseHeaders(headers),
    ...(priority === "normal" ? {} : { priority }),
    ...(key === "" ? {} : { key }),
  };
}

/**
 * Returns the id for a request, and keeps it in the ref `last`. If the user sends the same fields
 * again, the id is reused, so that a retry after a lost response has no second effect.
 */
export function requestIdFor(last, fields) {
  const content = JSON.stringify(fields);
  if (last.current?.content !== content) {
    last.current = { content, id: newRequestId() };
  }
  return last.current.id;
}

/** Returns the header that makes the other groups of a topic, such as subscriptions, skip a job. */
function reservationFor(group, topic) {
  // A receiver of SQS would get the header as an attribute.
  const ownsTopic = group === topic || group === `sqs.${topic}`;
  return ownsTopic ? null : { "trilog-only-group": `${topic}/${group}` };
}

export function SendDialog({ group, topics, perform, close }) {
  const isReserved = topics.every((topic) => reservationFor(group, topic) !== null);
  const note = `Only ${group} runs this job. Its id counts for the whole topic.`;
  const last = useRef(null);
  const send = async ({ topic, id, delay, ...values }) => {
    const { headers, ...content } = messageOf(values);
    const message = {
      ...content,
      headers: { ...headers, ...reservationFor(group, topic) },
      ...(id === "" ? {} : { id }),
      ...(delay.trim() === "" ? {} : { delay_seconds: parseSeconds(delay, "delay") }),
    };
    const requestId = requestIdFor(last, [topic, message]);
    const path = `/topics/${encodeURIComponent(topic)}/messages`;
    const { address, duplicate } = await callApi(path, { ...message, request_id: requestId });
    const link = html`<a href=${
      linkTo("jobs", group, "job", ...address.split("/"))
    }>${address}</a>`;
    return duplicate
      ? html`Nothing was added, because this job was already sent as ${link}.`
      : html`The job was sent as ${link}.`;
  };
  return html`
    <${Dialog} title="Send a job" action="Send" close=${close}
      submit=${(values) => perform(() => send(values))}>
      <div class="controls-grid">
        ${isReserved && html`<p class="whole small">${note}</p>`}
        <${TopicField} topics=${topics} />
        <${PriorityField} />
        <${MessageFields} />
        <${Field} label="Id"
          hint="(optional; prevents duplicates)"><input name="id" autocomplete="off" /><//>
        <${Field} label="Delay" hint="(optional)"><input name="delay" placeholder="30s, 5m, 2h" autocomplete="off" /><//>
      </div>
    <//>
  `;
}
