// This module shows a queue's settings, and the command that changes them.

import { html } from "./preact.js";
import { Failure, formatInteger, linkTo, useResponse, Waiting } from "./parts.js";
import { ClientCommand } from "./findings.js";
import { formatSeconds } from "./job_text.js";
import { groupPath } from "./queues.js";

const POLL_INTERVAL_MS = 5_000;

const topicLink = (topic) => topic ? html`<a href=${linkTo("topics", topic)}>${topic}</a>` : "none";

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
    [
      "Rate",
      rate ? `${formatInteger(rate.limit)} per ${formatSeconds(rate.period_seconds)}` : "unlimited",
    ],
    ["Ordered by key", settings.ordered ? "yes" : "no"],
    ["Dead-letter topic", topicLink(deadLetters)],
    [
      "Dead jobs stay listed",
      deadLetters ? `for ${time("keep_dead")}` : "until retried or cancelled",
    ],
    ["Results are kept", settings.keep_results_seconds ? `for ${time("keep_results")}` : "no"],
    ["Steps", settings.steps ? "yes" : "no"],
    ["Topic of outcomes", topicLink(settings.outcomes)],
    ["Early delivery", settings.early_delivery ? "yes" : "no"],
  ];
}

export function QueueSettings({ queue: { group, paused }, actions }) {
  const path = groupPath(group);
  const { answer, failure } = useResponse(path, POLL_INTERVAL_MS, undefined, actions.revision);
  if (answer === null) return html`<${Waiting} failure=${failure} text="Loading the settings …" />`;
  return html`
    <${Failure} text=${failure} />
    <dl class="queue-settings">${rowsOf(answer.settings, paused).map(([name, value]) =>
      html`
        <div key=${name}>
          <dt class="small soft">${name}</dt>
          <dd>${value}</dd>
        </div>
      `
    )}</dl>
    <p class="small">To change them: <${ClientCommand} words=${`group set ${group} --timeout 5m`} /></p>
  `;
}
