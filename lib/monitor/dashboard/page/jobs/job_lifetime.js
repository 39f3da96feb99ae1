// This module shows what a job of a workflow keeps across releases and restarts, and why its workers
// cannot continue it. Reasons and states are users' text.

import { html } from "../preact.js";
import { Body } from "../shared/components.js";
import { formatInteger } from "../shared/formatters.js";
import { printable } from "./job_text.js";

export const OBSTACLE_TITLES = { held: "Held", stopped: "Stopped", postponed: "Postponed" };

/** Returns the classes that colour an unfinished job. One with an obstacle is never green. */
export const stateClassOf = ({ state, obstacle }) => obstacle ? `${state} obstructed` : state;

export function ObstacleNote({ obstacle }) {
  if (!obstacle) return null;
  const title = `${OBSTACLE_TITLES[obstacle.kind]}:`;
  return html`<p class="obstacle small"><strong>${title}</strong>${` ${
    printable(obstacle.reason)
  }.`}</p>`;
}

function versionText({ version, highest_version: highest }) {
  if (highest === 0) return null;
  if (version === highest) return `${version}`;
  return `${version ?? "That of its next worker"}; it needs a worker with ${highest} or higher`;
}

function endMessagesText(messages) {
  const byReceiver = Map.groupBy(
    messages,
    ({ topic, if_dead: ifDead }) => ifDead ? `${topic} (or at its death)` : topic,
  );
  return [...byReceiver].map(([receiver, { length }]) => `${formatInteger(length)} to ${receiver}`)
    .join(", ");
}

export function Lifetime({ lifetime }) {
  if (!lifetime) return null;
  const { restarts, state } = lifetime;
  const facts = Object.entries({
    "Version": versionText(lifetime),
    "Restarts": restarts > 0 && formatInteger(restarts),
    "Messages at the end": endMessagesText(lifetime.end_messages),
    "Cancelling": lifetime.cancelling && "It ends once its handler and its children have ended.",
    "Cleaned up": lifetime.cleaned_up &&
      "It has sent its clean-up messages, so it cannot be retried.",
  }).filter(([, text]) => text);
  if (facts.length === 0) return null;
  const fact = ([title, text]) =>
    html`
      <div key=${title}>
        <dt>${title}</dt>
        <dd>${text}</dd>
      </div>
    `;
  return html`
    <div class="job-lifetime">
      <dl class="small">${facts.map(fact)}</dl>
      ${restarts > 0 &&
        html`<${Body} title="State since the last restart" text=${JSON.stringify(state)} />`}
    </div>
  `;
}
