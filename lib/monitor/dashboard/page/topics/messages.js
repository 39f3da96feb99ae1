// This module shows the messages of a partition and searches for messages by key.

import { html, useEffect, useState } from "../preact.js";
import { jsonTokens, printable } from "../jobs/job_text.js";
import { callApi } from "../store.js";
import { Failure, Note, options } from "../shared/components.js";
import { bytes, formatInteger, formatTimestamp, linkTo, parseTime } from "../shared/formatters.js";
import { useResponse } from "../shared/requests.js";
import { PlainTable } from "../shared/table.js";

export function Messages({ topic, partition }) {
  const [range, setRange] = useState("last=50");
  const [form, setFormat] = useState("text");
  const [follow, setFollow] = useState(false);
  const [inputError, setInputError] = useState(null);
  const query = `topic=${encodeURIComponent(topic)}&partition=${partition}&${
    follow ? "last=50" : range
  }`;
  const { answer: response, failure } = useResponse(
    `/dashboard/messages?${query}`,
    follow ? 1_000 : null,
  );
  const submit = (event) => {
    event.preventDefault();
    const { kind, value } = event.target.elements;
    const at = kind.value === "time" ? parseTime(value.value) : Number(value.value || 0);
    const isValid = Number.isFinite(at) && at >= 0;
    setInputError(
      isValid ? null : `Not ${kind.value === "time" ? "a time" : "a number"}: ${value.value}`,
    );
    if (!isValid) return;
    setFollow(false);
    setRange(`${kind.value}=${Math.floor(at)}`);
  };
  return html`<section class="card"><h2>Messages of ${topic}/${partition}</h2>
    <form class="row" onSubmit=${submit}>
      <label>From <select name="kind"><option value="from">offset</option><option value="time">time</option>
        <option value="last">last</option></select></label>
      <label><span class="hidden">Offset, time or number</span>
        <input name="value" placeholder="0 or 2030-01-31 12:00" /></label>
      <button>Show</button>
      <button type="button" disabled=${
    response === null || response.next >= response.end
  } onClick=${() => {
    setFollow(false);
    setRange(`from=${response.next}`);
  }}>Next</button>
      <label><input type="checkbox" checked=${follow} onChange=${(event) =>
    setFollow(event.target.checked)} /> Follow</label>
      <label class="push">Values as <select value=${form} onChange=${(event) =>
    setFormat(event.target.value)}>
        ${options(["text", "JSON", "hex"])}</select></label>
    </form>
    <${Failure} text=${inputError ?? failure} />
    ${
    response === null
      ? failure === null && html`<${Note} kind="loading">Reading messages …<//>`
      : response.messages.length === 0
      ? html`<${Note} kind="empty">${
        response.end === response.start
          ? "This partition has no messages."
          : `There are no messages at or after offset ${response.offset}.`
      }<//>`
      : html`
        <${MessageTable} messages=${follow ? response.messages.toReversed() : response.messages}
          form=${form} />
        <p
          class="small soft">Offsets ${formatInteger(response.offset)} to ${formatInteger(
            response.next - 1,
          )} of ${formatInteger(response.start)} to ${formatInteger(
            response.end - 1,
          )}, read from the partition's leader.</p>
      `
  }</section>`;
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

function MessageTable({ messages, form }) {
  const header = ([name, content]) =>
    html`<div class="small soft mono">${printable(name)}: ${formatContent(content, "text")}</div>`;
  const columns = [
    ["Offset", ({ offset }) => formatInteger(offset), "number"],
    ["Time", ({ timeMs }) => formatTimestamp(timeMs), "mono"],
    ["Key", ({ key }) => formatContent(key, form), "mono"],
    [
      "Value",
      ({ value, headers }) =>
        html`<pre>${formatContent(value, form)}</pre>${headers.map(header)}${deadJobLink(headers)}`,
    ],
  ];
  return html`<${PlainTable} kind="messages" columns=${columns} rows=${messages} keyOf=${(
    { offset },
  ) => offset} isTall />`;
}

/** The number of matches after which a search pauses. */
const MAX_MATCHES = 100;

/**
 * Searches for a key, one request at a time, in the partition to which producers send that key. A
 * search request holds the key and, if it continues an earlier search, that search's result.
 */
function useSearch(topic) {
  const [searchRequest, setSearchRequest] = useState(null);
  const [found, setResult] = useState(null);
  useEffect(() => {
    if (searchRequest === null) return;
    let isCancelled = false;
    const run = async () => {
      const query = `topic=${encodeURIComponent(topic)}&key=${
        encodeURIComponent(searchRequest.key)
      }`;
      const before = searchRequest.found?.messages.length ?? 0;
      for (let last = searchRequest.found; !isCancelled;) {
        const continuation = last === null ? "" : `&partition=${last.partition}&from=${last.next}`;
        const response = await callApi(`/dashboard/search?${query}${continuation}`);
        if (isCancelled) return;
        const messages = [...last?.messages ?? [], ...response.messages];
        const isRunning = response.next < response.end && messages.length < before + MAX_MATCHES;
        last = { ...response, messages, isRunning, failure: null };
        setResult(last);
        if (!isRunning) return;
      }
    };
    run().catch((error) => isCancelled || setResult({ failure: error.message }));
    return () => {
      isCancelled = true;
    };
  }, [topic, searchRequest]);
  const search = (key, earlier = null) => {
    setResult(earlier && { ...earlier, isRunning: true });
    setSearchRequest({ key, found: earlier });
  };
  return { key: searchRequest?.key ?? null, found, search };
}

export function Search({ topic }) {
  const { key, found, search } = useSearch(topic);
  const submit = (event) => {
    event.preventDefault();
    search(event.target.elements.key.value);
  };
  const result = () => {
    if (key === null) return null;
    if (found === null) return html`<${Note} kind="loading">Searching …<//>`;
    if (found.failure !== null) return html`<${Note} kind="failed">${found.failure}<//>`;
    return html`<${SearchResult} ...${found} goOn=${() => search(key, found)} />`;
  };
  return html`<section class="card"><h2>Messages with a key</h2>
    <form class="row" onSubmit=${submit}>
      <label>Key <input name="key" required autocomplete="off" /></label><button>Find</button>
    </form>
    ${result()}
  </section>`;
}

function SearchResult({ messages, partition, next, start, end, isRunning, goOn }) {
  const percent = end > start ? Math.floor(100 * (next - start) / (end - start)) : 100;
  const scopeText = next < end ? `in ${percent} % of partition` : "in partition";
  return html`
    <p class="small soft" role="status">${formatInteger(
      messages.length,
    )} found ${scopeText} ${partition}, where
      producers send this key.</p>
    ${messages.length > 0 && html`<${MessageTable} messages=${messages} form="text" />`}
    ${!isRunning && next < end &&
      html`<button type="button" onClick=${goOn}>Continue search</button>`}
  `;
}

export function formatContent(content, form) {
  if (content === null) return "–";
  const { size, text, base64 } = content;
  const truncationSuffix = (shownBytes) => shownBytes < size ? ` … (${bytes(size)})` : "";
  if (form === "hex" || text === undefined) {
    const raw = text === undefined
      ? Uint8Array.from(atob(base64), (char) => char.charCodeAt(0))
      : new TextEncoder().encode(text);
    const hex = Array.from(raw.subarray(0, 512), (byte) => byte.toString(16).padStart(2, "0"));
    return hex.join(" ") + truncationSuffix(Math.min(raw.length, 512));
  }
  // A value that is not JSON or was truncated is shown as text.
  const tokens = form === "JSON" ? jsonTokens(text) : null;
  if (tokens !== null) return printable(tokens.map(([, token]) => token).join(""));
  return printable(text) + truncationSuffix(new TextEncoder().encode(text).length);
}
