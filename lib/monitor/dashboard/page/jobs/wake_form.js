// Run now ends the sleep of a suspended job, or lets its wait time out. A wait without a deadline
// cannot be ended like that, and the dialog says so.

import { html } from "../preact.js";
import { callApi } from "../store.js";
import { Waiting } from "../shared/components.js";
import { Dialog } from "../shared/dialog.js";
import { counted } from "../shared/formatters.js";
import { useResponse } from "../shared/requests.js";
import { groupPath } from "../queues/queues.js";
import { retryJob } from "./job_changes.js";
import { printable } from "./job_text.js";
import { timelinePath } from "./job_timeline.js";
import { openChildrenOf, openWaitOf, suspensionReason } from "./wait_reasons.js";

/** A job keeps a wake that comes too late, which would end its next wait. */
async function wake({ group, address }, wait) {
  const current = openWaitOf(await callApi(timelinePath(group, address)));
  const { job: { state } } = await callApi(`${groupPath(group)}/jobs/${address}`);
  if (state !== "suspended" || current?.started_at !== wait.started_at) {
    throw new Error(`Cannot end the wait of job ${address}: it has ended. Nothing was changed`);
  }
  await callApi(`${groupPath(group)}/job/signal`, { address, name: "trilog-wake" });
  return `Job ${address} has left ${printable(wait.name)}, and is ready to run.`;
}

/** Returns the `text`, the `action` and the function (`submit`) that the job's wait allows. */
function offerFor(job, timeline, mayWake) {
  const wait = openWaitOf(timeline);
  const situation = `The job ${suspensionReason(timeline) ?? "has no open wait"}.`;
  if (wait?.until && mayWake) {
    const children = openChildrenOf(timeline);
    const timeout = "It continues as if the timeout had passed" +
      (children > 0 ? `, which cancels ${counted(children, "child", "children")}.` : ".");
    const [effect, action] = wait.kind === "sleep"
      ? ["It continues with its next step.", "End the sleep"]
      : [timeout, "Time out now"];
    return { text: `${situation} ${effect}`, action, submit: () => wake(job, wait) };
  }
  const obstacle = wait?.until
    ? "Ending that wait needs the produce permission too."
    : "Only a wait with a deadline can be ended early.";
  const replay = "A replay runs its handler again, which helps only if the code no longer waits.";
  const text = `${situation} ${obstacle} ${replay}`;
  return { text, action: "Replay the handler", submit: () => retryJob(job) };
}

/** `timeline` is the one that the page has shown, or null. */
export function WakeDialog({ job, timeline, mayWake }) {
  const path = timelinePath(job.group, job.address);
  const read = (previous) => previous ?? timeline ?? callApi(path);
  const { answer, failure } = useResponse(path, null, { read });
  const { text, action = "Run now", submit } = answer ? offerFor(job, answer, mayWake) : {};
  return html`
    <${Dialog} title=${`Run job ${job.address} now?`} action=${action} isReady=${answer !== null}
      submit=${submit}>
      ${answer === null
        ? html`<${Waiting} failure=${failure} text="Loading the job's wait …" />`
        : html`<p>${text}</p>`}
    <//>
  `;
}
