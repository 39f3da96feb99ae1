// This module holds the dialogs that give a queue a history, and that delete a queue.

import { html } from "../preact.js";
import { callApi } from "../store.js";
import { Dialog, Field } from "../shared/dialog.js";
import { nullIf } from "../jobs/job_lookup.js";
import { formatSeconds, parseSeconds } from "../jobs/job_text.js";
import { groupPath } from "./queues.js";

/** The server refuses a history unless the group keeps its results for this long. */
const MIN_RESULTS_SECONDS = 600;
const DEFAULT_RESULTS_SECONDS = 3_600;

export function KeepHistoryDialog({ group, keepResultsSeconds, perform, close }) {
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
      submit=${(values) => perform(() => save(values))} close=${close}>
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
    await callApi("/topics", { name }, "DELETE").catch(nullIf("no_such_topic"));
  }
  return [`Queue ${group} was deleted`, ...response?.warnings ?? []]
    .map((sentence) => `${sentence}.`).join(" ");
}

/** `deletedTopics` are deleted with the group, and `keptTopics` are those that it reads besides. */
export function DeleteQueueDialog({ group, deletedTopics, keptTopics, perform, close }) {
  const submit = ({ name }) => {
    if (name.trim() === group) return perform(() => deleteQueue(group, deletedTopics));
    throw new Error(`Cannot delete queue ${group}: the name that you typed is different`);
  };
  const text = [
    "This cancels its jobs, deletes its settings and its results, and cannot be undone.",
    deletedTopics.length > 0 &&
    `These topics are deleted with all their messages: ${deletedTopics.join(", ")}.`,
    keptTopics.length > 0 &&
    `These topics remain, so a new queue could run their jobs again: ${keptTopics.join(", ")}.`,
  ];
  return html`
    <${Dialog} title=${`Delete queue ${group}?`} action="Delete the queue" isDestructive
      submit=${submit} close=${close}>
      <div class="controls-grid">
        <p class="whole">${text.filter(Boolean).join(" ")}</p>
        <${Field} label="Type the name of the queue to confirm" isWide>
          <input name="name" required autocomplete="off" /><//>
      </div>
    <//>
  `;
}
