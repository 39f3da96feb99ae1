// This module holds the dialogs that give a queue a history, and that delete a queue.

import { html } from "../preact.js";
import { callApi, groupLabel } from "../store.js";
import { Waiting } from "../shared/components.js";
import { counted } from "../shared/formatters.js";
import { useResponse } from "../shared/requests.js";
import { jobsIn } from "./queue_health.js";
import { STATES } from "./queue_list.js";
import { Dialog, Field } from "../shared/dialog.js";
import { nullIf } from "../jobs/job_lookup.js";
import { formatSeconds, parseSeconds } from "../jobs/job_text.js";
import { groupPath } from "./queues.js";

/** The server refuses a history unless the group keeps its results for this long. */
const MIN_RESULTS_SECONDS = 600;
const DEFAULT_RESULTS_SECONDS = 3_600;
const POLL_INTERVAL_MS = 2_000;

const unfinishedJobs = (counts) =>
  Object.keys(STATES).reduce((sum, state) => sum + jobsIn(state, counts), 0);

export function KeepHistoryDialog({ group, keepResultsSeconds }) {
  const needsResults = keepResultsSeconds < MIN_RESULTS_SECONDS;
  const save = async ({ keep, inputs }) => {
    // The topics of an earlier history may remain, and a default must not shorten their retention.
    const seconds = keep.trim() === "" ? null : parseSeconds(keep, "retention time");
    const { warnings = [] } = await callApi(groupPath(group), {
      history: { keep_seconds: seconds, inputs: Boolean(inputs) },
      ...needsResults && { keep_results_seconds: DEFAULT_RESULTS_SECONDS },
    }, "PUT");
    return [`${group} keeps a history of the jobs that finish from now on`, ...warnings]
      .map((sentence) => `${sentence}.`).join(" ");
  };
  const text = [
    "A history keeps the input, result, errors, steps and log lines of each finished job on disk.",
    "That may include personal data, and a single job cannot be erased from it.",
    needsResults &&
    `The queue will also keep results for ${
      formatSeconds(DEFAULT_RESULTS_SECONDS)
    }, because the history is copied from them.`,
  ];
  return html`
    <${Dialog} title=${`Keep a history of the jobs of ${group}?`} action="Keep history"
      submit=${save}>
      <div class="controls-grid">
        <p class="whole">${text.filter(Boolean).join(" ")}</p>
        <${Field} label="Keep each job for" hint="(at most 1 GiB in all)">
          <input name="keep" autocomplete="off" placeholder="7d, or as before" /><//>
        <label class="whole"><input type="checkbox" name="inputs"
          defaultChecked /> Keep the inputs, without which a job cannot be run again</label>
      </div>
    <//>
  `;
}

/** A subscription or another group has no topic of its own, so only its history goes with it. */
async function deleteQueue(group, topics) {
  const isQueue = topics.includes(group);
  const path = isQueue ? `/queues/${encodeURIComponent(group)}` : groupPath(group);
  const response = await callApi(path, {}, "DELETE").catch(nullIf("no_such_group"));
  for (const name of isQueue ? [] : topics) {
    await callApi("/topics", { name, accept_loss: true }, "DELETE").catch(nullIf("no_such_topic"));
  }
  return [`Queue ${groupLabel(group)} was deleted`, ...response?.warnings ?? []]
    .map((sentence) => `${sentence}.`).join(" ");
}

/** `deletedTopics` are deleted with the group, and `keptTopics` are those that it reads besides. */
export function DeleteQueueDialog({ group, deletedTopics, keptTopics }) {
  const label = groupLabel(group);
  const { answer, failure } = useResponse(groupPath(group), POLL_INTERVAL_MS);
  const submit = ({ name }) => {
    if (name.trim() === label) return deleteQueue(group, deletedTopics);
    throw new Error(`Cannot delete queue ${label}: the name that you typed is different`);
  };
  const text = [
    answer !== null &&
    `This cancels ${
      counted(unfinishedJobs(answer.counts), "unfinished job")
    }, deletes the queue's settings and results, and cannot be undone.`,
    deletedTopics.length > 0 &&
    `These topics are deleted with all their messages: ${deletedTopics.join(", ")}.`,
    keptTopics.length > 0 &&
    `These topics remain, so a new queue could run their jobs again: ${keptTopics.join(", ")}.`,
  ];
  return html`
    <${Dialog} title=${`Delete queue ${label}?`} action="Delete the queue" isDestructive
      submit=${submit} isReady=${answer !== null}>
      <div class="controls-grid">
        ${answer === null && html`
          <div class="whole">
            <${Waiting} failure=${failure} text="Counting the jobs …" />
          </div>
        `}
        <p class="whole">${text.filter(Boolean).join(" ")}</p>
        <${Field} label="Type the name of the queue to confirm" isWide>
          <input name="name" required autocomplete="off" /><//>
      </div>
    <//>
  `;
}
