// The messages of a partition, and those of a key.

import { html, useEffect, useState } from "./preact.js";
import { ask } from "./store.js";
import { bytes, Failure, momentOf, Note, options, stamp, useAnswer, whole } from "./parts.js";
import { PlainTable } from "./table.js";

export function Messages({ topic, partition }) {
  const [place, setPlace] = useState("last=50");
  const [form, setForm] = useState("text");
  const [follow, setFollow] = useState(false);
  const [mistake, setMistake] = useState(null);
  const query = `topic=${encodeURIComponent(topic)}&partition=${partition}&${
    follow ? "last=50" : place
  }`;
  const { answer, failure } = useAnswer(`/dashboard/messages?${query}`, follow ? 1_000 : null);
  const go = (event) => {
    event.preventDefault();
    const { kind, value } = event.target.elements;
    const at = kind.value === "time" ? momentOf(value.value) : Number(value.value || 0);
    const isRight = Number.isFinite(at) && at >= 0;
    setMistake(
      isRight ? null : `Not ${kind.value === "time" ? "a time" : "a number"}: ${value.value}`,
    );
    if (!isRight) return;
    setFollow(false);
    setPlace(`${kind.value}=${Math.floor(at)}`);
  };
  return html`<section class="card"><h2>Messages of ${topic}/${partition}</h2>
    <form class="row" onSubmit=${go}>
      <label>From <select name="kind"><option value="from">offset</option><option value="time">time</option>
        <option value="last">last</option></select></label>
      <label><span class="hidden">Offset, time or number</span>
        <input name="value" placeholder="0 or 2030-01-31 12:00" /></label>
      <button>Show</button>
      <button type="button" disabled=${
    answer === null || answer.next >= answer.end
  } onClick=${() => {
    setFollow(false);
    setPlace(`from=${answer.next}`);
  }}>Next</button>
      <label><input type="checkbox" checked=${follow} onChange=${(event) =>
    setFollow(event.target.checked)} /> Follow</label>
      <label class="push">Values as <select value=${form} onChange=${(event) =>
    setForm(event.target.value)}>
        ${options(["text", "JSON", "hex"])}</select></label>
    </form>
    <${Failure} text=${mistake ?? failure} />
    ${
    answer === null
      ? failure === null && html`<${Note} kind="loading">Reading messages …<//>`
      : answer.messages.length === 0
      ? html`<${Note} kind="empty">${
        answer.end === answer.start
          ? "This partition has no messages."
          : `No message from ${answer.offset} on.`
      }<//>`
      : html`
        <${MessageTable} messages=${follow ? answer.messages.toReversed() : answer.messages}
          form=${form} />
        <p
          class="small soft">Offsets ${whole(answer.offset)} to ${whole(
            answer.next - 1,
          )} of ${whole(answer.start)} to ${whole(
            answer.end - 1,
          )}, read from the partition's leader.</p>
      `
  }</section>`;
}

function MessageTable({ messages, form }) {
  const header = ([name, content]) =>
    html`<div class="small soft mono">${name}: ${shown(content, "text")}</div>`;
  const columns = [
    ["Offset", ({ offset }) => whole(offset), "number"],
    ["Time", ({ timeMs }) => stamp(timeMs), "mono"],
    ["Key", ({ key }) => shown(key, form), "mono"],
    ["Value", ({ value, headers }) => html`<pre>${shown(value, form)}</pre>${headers.map(header)}`],
  ];
  return html`<${PlainTable} kind="messages" columns=${columns} rows=${messages} keyOf=${(
    { offset },
  ) => offset} isTall />`;
}

/** Messages that are looked for at a time. */
const MOST_FOUND = 100;

/**
 * Looks for a key from part to part of the partition that producers send it to. `wanted`: the key, and
 * what an earlier search of it found.
 */
function useSearch(topic) {
  const [wanted, setWanted] = useState(null);
  const [found, setFound] = useState(null);
  useEffect(() => {
    if (wanted === null) return;
    let ended = false;
    const run = async () => {
      const query = `topic=${encodeURIComponent(topic)}&key=${encodeURIComponent(wanted.key)}`;
      const before = wanted.found?.messages.length ?? 0;
      for (let last = wanted.found; !ended;) {
        const rest = last === null ? "" : `&partition=${last.partition}&from=${last.next}`;
        const answer = await ask(`/dashboard/search?${query}${rest}`);
        if (ended) return;
        const messages = [...last?.messages ?? [], ...answer.messages];
        const isRunning = answer.next < answer.end && messages.length < before + MOST_FOUND;
        last = { ...answer, messages, isRunning, failure: null };
        setFound(last);
        if (!isRunning) return;
      }
    };
    run().catch((error) => ended || setFound({ failure: error.message }));
    return () => {
      ended = true;
    };
  }, [topic, wanted]);
  const search = (key, earlier = null) => {
    setFound(earlier && { ...earlier, isRunning: true });
    setWanted({ key, found: earlier });
  };
  return { key: wanted?.key ?? null, found, search };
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
    return html`<${Found} ...${found} goOn=${() => search(key, found)} />`;
  };
  return html`<section class="card"><h2>Messages with a key</h2>
    <form class="row" onSubmit=${submit}>
      <label>Key <input name="key" required autocomplete="off" /></label><button>Find</button>
    </form>
    ${result()}
  </section>`;
}

function Found({ messages, partition, next, start, end, isRunning, goOn }) {
  const share = end > start ? Math.floor(100 * (next - start) / (end - start)) : 100;
  const part = next < end ? `in ${share} % of partition` : "in partition";
  return html`
    <p class="small soft" role="status">${whole(messages.length)} found ${part} ${partition}, where
      producers send this key.</p>
    ${messages.length > 0 && html`<${MessageTable} messages=${messages} form="text" />`}
    ${!isRunning && next < end && html`<button type="button" onClick=${goOn}>Search on</button>`}
  `;
}

function shown(content, form) {
  if (content === null) return "–";
  const { size, text, base64 } = content;
  const cut = (shownBytes) => shownBytes < size ? ` … (${bytes(size)})` : "";
  if (form === "hex" || text === undefined) {
    const raw = text === undefined
      ? Uint8Array.from(atob(base64), (char) => char.charCodeAt(0))
      : new TextEncoder().encode(text);
    const hex = Array.from(raw.subarray(0, 512), (byte) => byte.toString(16).padStart(2, "0"));
    return hex.join(" ") + cut(Math.min(raw.length, 512));
  }
  if (form === "JSON") {
    try {
      return JSON.stringify(JSON.parse(text), null, 2);
    } catch {
      // Shown as text: it is not JSON, or too long to be all here.
    }
  }
  return text + cut(new TextEncoder().encode(text).length);
}
