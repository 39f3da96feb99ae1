// The form that sends a job shares its fields with the form of a schedule.

import { html, useRef } from "../preact.js";
import { callApi, groupLabel } from "../store.js";
import { options } from "../shared/components.js";
import { linkTo } from "../shared/formatters.js";
import { Dialog, Field } from "../shared/dialog.js";
import { jsonError, parseHeaders, parseSeconds } from "./job_text.js";
import { newRequestId } from "../shared/request_ids.js";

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

export function SendDialog({ group, topics }) {
  const isReserved = topics.every((topic) => reservationFor(group, topic) !== null);
  const note = `Only ${groupLabel(group)} runs this job. Its id counts for the whole topic.`;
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
    <${Dialog} title="Send a job" action="Send" submit=${send}>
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
