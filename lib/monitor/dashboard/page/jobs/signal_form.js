// This module holds the dialog that sends a signal to a job.

import { html, useRef, useState } from "../preact.js";
import { callApi } from "../store.js";
import { useResponse } from "../shared/requests.js";
import { Dialog, Field } from "../shared/dialog.js";
import { requestIdFor } from "./job_forms.js";
import { jsonError, parseExactly, printable } from "./job_text.js";
import { timelinePath } from "./job_timeline.js";
import { groupPath } from "../queues/queues.js";
import { openWaitOf } from "./wait_reasons.js";

const awaitedSignals = (timeline) => openWaitOf(timeline)?.signals ?? [];

/** A signal that no wait accepts is stored, which must not look as if the job continued. */
async function sendSignal(group, signal) {
  const { address, name } = signal;
  const awaited = awaitedSignals(await callApi(timelinePath(group, address)));
  const { stored } = await callApi(`${groupPath(group)}/job/signal`, signal);
  const [job, shown] = [`job ${address}`, printable(name)];
  if (!stored) {
    return `Nothing was sent, because ${job} has not consumed its earlier signal ${shown}.`;
  }
  if (awaited.includes(name) || name === "trilog-wake") {
    return `The signal ${shown} was sent to ${job}.`;
  }
  const wait = awaited.length === 0 ? "for no signal" : `for ${printable(awaited.join(" or "))}`;
  return `The signal ${shown} was stored for later, because ${job} waits ${wait}.`;
}

export function SignalDialog({ job: { group, address } }) {
  const { answer } = useResponse(timelinePath(group, address));
  const awaited = answer === null ? [] : awaitedSignals(answer);
  const [typed, setTyped] = useState(null);
  // One of several names is never chosen for the user, who might approve what they meant to refuse.
  const text = typed ?? (awaited.length === 1 ? awaited[0] : "");
  const name = awaited.includes(text) ? text : text.trim();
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
    return await sendSignal(group, { ...signal, request_id: requestIdFor(last, signal) });
  };
  const choice = (one) =>
    html`<button type="button" aria-pressed=${one === name} onClick=${() => setTyped(one)}>${
      printable(one)
    }</button>`;
  return html`
    <${Dialog} title=${`Send a signal to ${address}`} action="Send the signal" submit=${send}>
        ${awaited.length > 0 &&
          html`<p class="row awaited">The job waits for ${awaited.map(choice)}</p>`}
        <div class="controls-grid">
          <${Field} label="Name" isWide><input name="name" required autocomplete="off" value=${text}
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
