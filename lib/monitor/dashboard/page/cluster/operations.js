// Each form runs its operation dry first, and shows the effect and the equivalent command.

import { html, useRef, useState } from "../preact.js";
import { callApi, entriesOf, groupLabel, store } from "../store.js";
import { Command, Note } from "../shared/components.js";

const FORMS = [
  { operation: "drain", title: "Drain a broker", fields: { broker: "broker" } },
  { operation: "cancel_drain", title: "Cancel a drain", fields: { broker: "broker" } },
  { operation: "rebalance", title: "Rebalance the cluster", fields: {} },
  {
    operation: "lead",
    title: "Choose a leader",
    fields: { topic: "topic", partition: "number", broker: "broker" },
  },
  {
    operation: "move",
    title: "Move a partition",
    fields: { topic: "topic", partition: "number", to: "brokers" },
  },
  {
    operation: "reset_group",
    title: "Reset a group",
    fields: { group: "group", topic: "topic of the group", to: "position" },
  },
];

export function Operations() {
  if (!store.entries.get("cluster").operations) {
    return html`
      <${Note}
        kind="empty">Operations on the cluster are turned off. Start the servers with <code>--dashboard-operations</code> to
            drain brokers, move partitions and reset groups from here. These operations are always available on the command line.<//>
    `;
  }
  return html`<div class="forms">${
    FORMS.map((form) => html`<${Form} key=${form.operation} ...${form} />`)
  }</div>`;
}

/** Returns the values of a field, or null if it takes text. `group` is the form's chosen group. */
function choicesOf(kind, group) {
  if (kind === "broker") {
    return entriesOf("server").filter((server) => server.kind === "broker").map(({ id }) => id);
  }
  if (kind === "topic") return [...new Set(entriesOf("partition").map(({ topic }) => topic))];
  if (kind === "topic of the group") return store.entries.get(`group/${group}`)?.topics ?? [];
  if (kind === "group") return entriesOf("group").map(({ id }) => id);
  return kind === "position" ? ["earliest", "latest"] : null;
}

function Field({ name, kind, group }) {
  const choices = choicesOf(kind, group);
  const inputMode = kind === "number" ? "numeric" : "text";
  const option = (value) =>
    html`<option key=${value} value=${value}>${
      kind === "group" ? groupLabel(value) : value
    }</option>`;
  const example = kind === "brokers" ? choicesOf("broker").slice(0, 3).join() : kind;
  const input = choices === null
    ? html`<input name=${name} required inputmode=${inputMode} placeholder=${example} />`
    : html`<select name=${name} required>${choices.map(option)}</select>`;
  return html`<label class="field"><span>${name}</span>${input}</label>`;
}

function Form({ operation, title, fields }) {
  const [plan, setPlan] = useState(null);
  const [result, setResult] = useState(null);
  const [chosenGroup, setGroup] = useState(null);
  const groups = choicesOf("group");
  const group = groups.includes(chosenGroup) ? chosenGroup : groups[0];
  const fail = (error) => setResult({ kind: "failed", text: error.message });
  /** The values that the form shows. A late preview of other values must not be offered. */
  const previewed = useRef(null);
  const reset = (body) => {
    previewed.current = body;
    setPlan(null);
    setResult(null);
  };
  const change = ({ target }) => {
    reset(null);
    if (target.name === "group") setGroup(target.value);
  };
  const preview = (event) => {
    event.preventDefault();
    const body = { operation, ...Object.fromEntries(new FormData(event.target)) };
    const ifCurrent = (show) => (outcome) => previewed.current === body && show(outcome);
    reset(body);
    callApi("/dashboard/operation", { ...body, preview: true }).then(
      ifCurrent(({ pinned, ...text }) => setPlan({ ...text, body: { ...body, ...pinned } })),
      ifCurrent(fail),
    );
  };
  const run = ({ target }) => {
    // The button disappears, and would take the keyboard's focus with it.
    target.closest("section").querySelector("form button").focus();
    setPlan(null);
    callApi("/dashboard/operation", plan.body)
      .then(({ message }) => setResult({ kind: "done", text: message }), fail);
  };
  return html`
    <section class="card">
      <h2>${title}</h2>
      <form onSubmit=${preview} onInput=${change}>
        ${Object.entries(fields).map(([name, kind]) =>
          html`<${Field} key=${name} name=${name} kind=${kind} group=${group} />`
        )}
        <button>Preview</button>
      </form>
      ${plan !== null && html`
        <div class="plan">
          <p>${plan.effect}</p>
          <p>
            <${Command} text=${plan.command} />
          </p>
          <button type="button" class="main" onClick=${run}>Run</button>
        </div>
      `}
      ${result !== null && html`<${Note} kind=${result.kind}>${result.text}.<//>`}
    </section>
  `;
}
