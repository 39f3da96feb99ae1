// This module shows a queue's settings, the command that changes them, and the button that deletes it.

import { html } from "../preact.js";
import { openDialog } from "../shared/actions.js";
import { Waiting } from "../shared/components.js";
import { bytes, formatInteger, linkTo } from "../shared/formatters.js";
import { useResponse } from "../shared/requests.js";
import { ClientCommand } from "../cluster/findings.js";
import { formatSeconds } from "../jobs/job_text.js";
import { DeleteQueueDialog } from "./queue_forms.js";
import { groupPath } from "./queues.js";

const POLL_INTERVAL_MS = 5_000;

const topicLink = (topic) => topic ? html`<a href=${linkTo("topics", topic)}>${topic}</a>` : "none";

const formatRate = (rate) =>
  rate ? `${formatInteger(rate.limit)} per ${formatSeconds(rate.period_seconds)}` : "unlimited";

function keyRows({ per_key: perKey, debounce }) {
  const debouncing = debounce &&
    `${formatSeconds(debounce.quiet_seconds)} quiet, at most ${
      formatSeconds(debounce.longest_seconds)
    }`;
  return [
    ["Keys take turns", perKey ? "yes" : "no"],
    ["Concurrency of a key", perKey?.concurrency ? formatInteger(perKey.concurrency) : "unlimited"],
    ["Rate of a key", formatRate(perKey?.rate)],
    ["Debouncing", debouncing ?? "no"],
  ];
}

function historyRows({ history }) {
  if (!history) return [["Job history", "none"]];
  const { keep_seconds: seconds, keep_bytes: size } = history;
  const limits = [seconds && formatSeconds(seconds), size && bytes(size)].filter(Boolean);
  return [
    ["Job history", topicLink(history.topic)],
    ["Topic of log lines", topicLink(history.log_topic)],
    ["History keeps inputs", history.inputs ? "yes" : "no"],
    ["History is limited to", limits.join(" or ") || "its topic's retention"],
  ];
}

function rowsOf(settings, isPaused) {
  const { retries, rate, concurrency, dead_letters: deadLetters } = settings;
  const time = (name) => formatSeconds(settings[`${name}_seconds`]);
  return [
    ["Retries", formatInteger(retries)],
    ["Backoff", `${time("backoff")} to ${time("longest_backoff")}`],
    ["Lease", time("lease")],
    ["Timeout", settings.timeout_seconds ? time("timeout") : "none"],
    [
      "Concurrency",
      isPaused ? "paused" : concurrency === null ? "unlimited" : formatInteger(concurrency),
    ],
    ["Rate", formatRate(rate)],
    ["Ordered by key", settings.ordered ? "yes" : "no"],
    ...keyRows(settings),
    ["Dead-letter topic", topicLink(deadLetters)],
    [
      "Dead jobs stay listed",
      deadLetters ? `for ${time("keep_dead")}` : "until retried or cancelled",
    ],
    ["Results are kept", settings.keep_results_seconds ? `for ${time("keep_results")}` : "no"],
    ...historyRows(settings),
    ["Steps", settings.steps ? "yes" : "no"],
    ["Topic of outcomes", topicLink(settings.outcomes)],
  ];
}

function Overrides({ group, overrides }) {
  if (overrides.length === 0) return null;
  return html`
    <h3 class="overrides-title">Overrides</h3>
    <p class="small">An operator has changed these settings. Each lasts until the code changes it.</p>
    <dl class="queue-settings overrides">${overrides.map(({ setting, value, declared }) =>
      html`
        <div key=${setting}>
          <dt class="small soft">${setting}</dt>
          <dd>${value} <span class="soft">(the code has ${declared})</span></dd>
        </div>
      `
    )}</dl>
    <p class="small">To return to the code's settings: <${ClientCommand}
      words="group set --reset-omitted" group=${group} /></p>
  `;
}

export function QueueSettings({ queue, queues, abilities }) {
  const { group, paused } = queue;
  const path = groupPath(group);
  const { answer, failure } = useResponse(path, POLL_INTERVAL_MS);
  if (answer === null) return html`<${Waiting} failure=${failure} text="Loading the settings …" />`;
  return html`
    <dl class="queue-settings">${rowsOf(answer.settings, paused).map(([name, value]) =>
      html`
        <div key=${name}>
          <dt class="small soft">${name}</dt>
          <dd>${value}</dd>
        </div>
      `
    )}</dl>
    <p
      class="small">To change them: <${ClientCommand} words="group set --timeout 5m" group=${group} /></p>
    <${Overrides} group=${group} overrides=${answer.overrides ?? []} />
    ${abilities.ownTopics !== null && html`<p class="row buttons"><button type="button"
      onClick=${() =>
      openDialog(
        DeleteQueueDialog,
        deletionOf(queue, queues, abilities.ownTopics),
      )}>Delete queue</button></p>`}
  `;
}

/** A topic remains if another queue takes jobs from it. The server refuses that for a queue's own. */
function deletionOf({ group, topics }, queues, ownTopics) {
  const shared = queues.flatMap((other) => other.group === group ? [] : other.topics);
  const deletedTopics = ownTopics.filter((topic) => !shared.includes(topic));
  return { group, deletedTopics, keptTopics: topics.filter((one) => !deletedTopics.includes(one)) };
}
