// This module shows the forms for operations. Each previews the effect and the equivalent command
// before it runs.

import { html, useState } from "../preact.js";
import { callApi, entriesOf, store } from "../store.js";
import { Command, Note, options } from "../shared/components.js";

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
    fields: { topic: "topic", partition: "number", to: "b1,b2,b3" },
  },
  {
    operation: "reset_group",
    title: "Reset a group",
    fields: { group: "group", topic: "topic", to: "position" },
  },
];

export function Operations() {
  if (!store.entries.get("cluster").operations) {
    return html`
      <${Note}
        kind="empty">Operations on the cluster are turned off. Start the manager with <code>--dashboard-operations</code> to
            drain brokers, move partitions and reset groups from here. These operations are always available on the command line.<//>
    `;
  }
  return html`<div class="forms">${
    FORMS.map((form) => html`<${Form} key=${form.operation} ...${form} />`)
  }</div>`;
}

function choicesOf(kind) {
  if (kind === "broker") {
    return entriesOf("server").filter((server) => server.kind === "broker").map(({ id }) => id);
  }
  if (kind === "topic") return [...new Set(entriesOf("partition").map(({ topic }) => topic))];
  if (kind === "group") return entriesOf("group").map(({ id }) => id);
  return kind === "position" ? ["earliest", "latest"] : null;
}

function Form({ operation, title, fields }) {
  const [plan, setPlan] = useState(null);
  const [result, setResult] = useState(null);
  const submit = async (event) => {
    event.preventDefault();
    const values = Object.fromEntries(new FormData(event.target));
    setResult(null);
    try {
      const body = { operation, ...values };
      setPlan({ body, ...await callApi("/dashboard/operation", { ...body, preview: true }) });
    } catch (error) {
      setPlan(null);
      setResult({ kind: "failed", text: error.message });
    }
  };
  const run = async () => {
    const { body } = plan;
    setPlan(null);
    setResult(
      await callApi("/dashboard/operation", body).then(
        ({ message }) => ({ kind: "done", text: message }),
        (error) => ({ kind: "failed", text: error.message }),
      ),
    );
  };
  return html`<section class="card"><h2>${title}</h2>
    <form onSubmit=${submit} onInput=${() => setPlan(null)}>${
    Object.entries(fields).map(([name, kind]) => {
      const choices = choicesOf(kind);
      return html`<label class="field"><span>${name}</span>${
        choices === null
          ? html`<input name=${name} required inputmode=${
            kind === "number" ? "numeric" : "text"
          } placeholder=${kind} />`
          : html`<select name=${name} required>${options(choices)}</select>`
      }</label>`;
    })
  }<button>Preview</button></form>
    ${
    plan !== null &&
    html`<div class="plan"><p>${plan.effect}</p><p><${Command} text=${plan.command} /></p>
      ${
      !plan.isRefused && html`<button type="button" class="main" onClick=${run}>Run</button>`
    }</div>`
  }${result !== null && html`<${Note} kind=${result.kind}>${result.text}.<//>`}</section>`;
}
