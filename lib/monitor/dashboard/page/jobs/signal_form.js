// This module holds the dialog that sends a signal to a job.

import { html, useRef, useState } from "../preact.js";
import { callApi } from "../store.js";
import { useResponse } from "../shared/requests.js";
import { Dialog, Field } from "../shared/dialog.js";
import { requestIdFor } from "./job_forms.js";
import { jsonError, parseExactly, printable } from "./job_text.js";
import { timelinePath } from "./job_timeline.js";
import { groupPath } from "../queues/queues.js";
import { awaitedSignals } from "./timeline_entries.js";

export function SignalDialog({ group, job: { address }, perform, close }) {
  const { answer } = useResponse(timelinePath(group, address));
  const awaited = answer === null ? [] : awaitedSignals(answer);
  const [typed, setTyped] = useState(null);
  // One of several names is never chosen for the user, who might approve what they meant to refuse.
  const name = typed ?? (awaited.length === 1 ? awaited[0] : "");
  const last = useRef(null);
  const send = async ({ value, signalId }) => {
    const hasValue = value.trim() !== "";
    const problem = hasValue ? jsonError(value) : null;
    if (problem !== null) throw new Error(`Cannot read the value as JSON: ${problem}`);
    const signal = {
      address,
      name,
      ...hasValue && { value: parseExactly(value) },
      ...signalId && { signal_id: signalId },
    };
    const path = `${groupPath(group)}/job/signal`;
    const { stored } = await callApi(path, { ...signal, request_id: requestIdFor(last, signal) });
    return stored
      ? `The signal ${printable(name)} was sent to job ${address}.`
      : `Nothing was sent, because job ${address} has not consumed its earlier signal ${
        printable(name)
      }.`;
  };
  const choice = (one) =>
    html`<button type="button" aria-pressed=${one === name} onClick=${() => setTyped(one)}>${
      printable(one)
    }</button>`;
  return html`
    <${Dialog} title=${`Send a signal to ${address}`} action="Send the signal" close=${close}
      submit=${(values) => perform(() => send(values))}>
      ${awaited.length > 0 &&
        html`<p class="row awaited">The job waits for ${awaited.map(choice)}</p>`}
      <div class="controls-grid">
        <${Field} label="Name" isWide><input name="name" required autocomplete="off" value=${name}
          onInput=${(event) => setTyped(event.target.value)} /><//>
        <${Field} label="Value" hint="(optional; JSON)" isWide>
          <textarea name="value" class="mono" rows="4" spellcheck=${false}></textarea><//>
        <${Field} label="Signal id" hint="(optional; queues the signal, and ignores repetitions)" isWide>
          <input name="signalId" autocomplete="off" /><//>
      </div>
      ${answer !== null && name !== "" && !awaited.includes(name) &&
        html`
          <p
            class="small soft">The job is not waiting for this signal, so it is stored until a wait accepts it.</p>
        `}
    <//>
  `;
}
