// The message browser shows a range of one partition. Its URL has one of the parameters `from`, `time`
// and `last`, and the last may come with `before`.

import { html, useState } from "../preact.js";
import { Failure, Note, options, Waiting } from "../shared/components.js";
import { formatInteger, parseInteger } from "../shared/formatters.js";
import { useResponse } from "../shared/requests.js";
import { changeQuery, currentQuery } from "../shared/route.js";
import { parseTime, time } from "../shared/times.js";
import { MessageTable } from "./message_table.js";

const FOLLOW_INTERVAL_MS = 1_000;
const NO_RANGE = { from: "", time: "", last: "", before: "" };
const NEWEST = { last: 50 };

export function Messages({ topic, partition }) {
  const [form, setForm] = useState("text");
  const [follows, setFollows] = useState(false);
  const [inputError, setInputError] = useState(null);
  const chosen = [...currentQuery()].filter(([name]) => Object.hasOwn(NO_RANGE, name));
  const range = follows || chosen.length === 0 ? NEWEST : Object.fromEntries(chosen);
  const path = `/dashboard/messages?${new URLSearchParams({ topic, partition, ...range })}`;
  const read = useResponse(path, follows ? FOLLOW_INTERVAL_MS : null);
  const { offset = 0, next = 0, start = 0, end = 0 } = read.answer ?? {};
  const show = (fields) => {
    setFollows(false);
    changeQuery({ ...NO_RANGE, ...fields });
    read.reload();
  };
  const submit = (event) => {
    event.preventDefault();
    const { kind, value } = Object.fromEntries(new FormData(event.target));
    const isTime = kind === "time";
    const at = isTime ? parseTime(value) : parseInteger(value || `${NEWEST[kind] ?? 0}`);
    setInputError(at >= 0 ? null : `Cannot read ${value}: write ${isTime ? A_TIME : A_NUMBER}`);
    if (at >= 0) show({ [kind]: at });
  };
  return html`
    <section class="card browser">
      <h2>Messages of ${topic}/${partition}</h2>
      <form class="row" onSubmit=${submit}>
        <label>From <select name="kind"><option value="from">offset</option>
          ${options(["time", "last"])}</select></label>
        <input name="value" aria-label="Offset, time or number" placeholder="0 or 2030-01-31 12:00" />
        <button>Show</button>
        <span class="row" data-repeats>
          <button type="button" disabled=${offset <= start}
            onClick=${() => show({ ...NEWEST, before: offset })}>Previous</button>
          <button type="button" disabled=${next >= end}
            onClick=${() => show({ from: next })}>Next</button>
        </span>
        <label><input type="checkbox" checked=${follows}
          onChange=${(event) => setFollows(event.target.checked)} /> Follow</label>
        <label class="push">Values as <select value=${form}
          onChange=${(event) => setForm(event.target.value)}>
          ${options(["text", "JSON", "hex"])}</select></label>
      </form>
      <${Failure} text=${inputError} />
      <${Range} topic=${topic} partition=${partition} form=${form} follows=${follows}
        ...${read} />
    </section>
  `;
}

const A_TIME = "a time such as 2030-01-31 12:00";
const A_NUMBER = "a whole number";

function Range({ topic, partition, form, follows, answer, atMs, failure }) {
  if (answer === null) return html`<${Waiting} failure=${failure} text="Reading messages …" />`;
  const { messages, offset, next, start, end } = answer;
  const offsets = (from, until) => `${formatInteger(from)} to ${formatInteger(until - 1)}`;
  const all = offsets(start, end);
  const scope = start === end
    ? "This partition has no messages"
    : offset === next
    ? `No message is there. The partition has the offsets ${all}`
    : `${messages.length === 0 ? "No message is in the offsets" : "Offsets"} ${
      offsets(offset, next)
    } of ${all}`;
  const text = `${scope}. Read at ${time(atMs)} from the partition's leader.`;
  if (messages.length === 0) return html`<${Note} kind="empty">${text}<//>`;
  const rows = messages.map((message) => ({ ...message, topic, partition }));
  return html`
    <${MessageTable} messages=${follows ? rows.toReversed() : rows} form=${form} />
    <p class="small soft">${text}</p>
  `;
}
