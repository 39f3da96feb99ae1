// A table of messages shows the beginning of each key, value and header, and opens all of it on request.

import { html, useState } from "../preact.js";
import { jsonTokens, printable } from "../jobs/job_text.js";
import { exactText } from "../keys/key_text.js";
import { callApi } from "../store.js";
import { Body, Waiting } from "../shared/components.js";
import { bytes, bytesOf, formatInteger, hexOf, linkTo } from "../shared/formatters.js";
import { useResponse } from "../shared/requests.js";
import { PlainTable } from "../shared/table.js";
import { formatTimestamp } from "../shared/times.js";

const MAX_HEX_BYTES = 512;

/** Each message has its `topic` and `partition`. `form` is `text`, `JSON` or `hex`. */
export function MessageTable({ messages, form, withPartition = false }) {
  const part = (message, name, content, title, shape = form) =>
    html`
      <${Part} message=${message} name=${name} content=${content} title=${title}
        form=${shape} />
    `;
  const header = (message) => ([name, content], at) =>
    html`<div class="small soft mono">${`${printable(name)}: `}${
      part(message, at, content, "Header", "text")
    }</div>`;
  const value = (message) =>
    html`${part(message, "value", message.value, "Value")}${message.headers.map(header(message))}${
      deadJobLink(message.headers)
    }`;
  const columns = [
    ...withPartition ? [["Partition", ({ partition }) => partition, "number"]] : [],
    ["Offset", ({ offset }) => formatInteger(offset), "number"],
    ["Time", ({ timeMs }) => formatTimestamp(timeMs), "mono time"],
    ["Key", (message) => part(message, "key", message.key, "Key"), "mono message-key"],
    ["Value", value, "value"],
  ];
  const keyOf = ({ partition, offset }) => `${partition} ${offset}`;
  return html`<${PlainTable} kind="messages" columns=${columns} rows=${messages} keyOf=${keyOf} isTall />`;
}

/**
 * Returns a link from a message in a dead-letter topic to the page of the job that failed. That
 * page shows the job's errors and lets the user retry the job.
 */
function deadJobLink(headers) {
  const [group, ...address] = ["group", "topic", "partition", "offset"].map((part) =>
    headers.findLast(([name]) => name === `trilog-dead-${part}`)?.[1]?.text
  );
  if ([group, ...address].includes(undefined)) return null;
  return html`<a class="small" href=${
    linkTo("jobs", group, "job", ...address)
  }>Show or retry this job</a>`;
}

/** Returns the text for the beginning of a value, and the number of bytes that it shows. */
function beginningOf(content, form) {
  const data = bytesOf(content);
  if (form === "hex" || content.text === undefined) {
    return [hexOf(data.subarray(0, MAX_HEX_BYTES)), Math.min(data.length, MAX_HEX_BYTES)];
  }
  // A value that is not JSON or was truncated is shown as text.
  const indented = form === "JSON" ? jsonTokens(content.text)?.map(([, token]) => token) : null;
  return [printable(indented?.join("") ?? content.text), data.length];
}

function Part({ message, name, content, title, form }) {
  const [isOpen, setOpen] = useState(false);
  if (content === null) return "–";
  if (isOpen) return html`<${WholePart} message=${message} part=${name} title=${title} />`;
  const [text, shownBytes] = beginningOf(content, form);
  const isCut = shownBytes < content.size;
  const shown = isCut ? `${text} …` : text;
  return html`${name === "value" ? html`<pre>${shown}</pre>` : shown}${
    (isCut || content.text === undefined) &&
    html`<button type="button" class="small" onClick=${() => setOpen(true)}>Open all ${
      bytes(content.size)
    }</button>`
  }`;
}

async function readPieces(path, signal) {
  let [data, from] = [null, 0];
  do {
    signal.throwIfAborted();
    const { size, base64 } = await callApi(`${path}&from=${from}`);
    const piece = bytesOf({ base64 });
    (data ??= new Uint8Array(size)).set(piece, from);
    from += piece.length;
  } while (from < data.length);
  return { data, text: exactText(data) };
}

function WholePart({ message: { topic, partition, offset }, part, title }) {
  const path = `/dashboard/message?${new URLSearchParams({ topic, partition, offset, part })}`;
  const read = (previous, signal) => previous ?? readPieces(path, signal);
  const { answer, failure } = useResponse(path, null, { read });
  if (answer === null) return html`<${Waiting} failure=${failure} text="Loading all of it …" />`;
  return html`<${Body} title=${title} ...${answer} />`;
}
