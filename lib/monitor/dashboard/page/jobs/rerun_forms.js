// A rerun adds a new job for one finished job, or for all that a search matches. Each
// dialog keeps one tag, so that a second try after a failure adds no job twice.

import { html, useState } from "../preact.js";
import { callApi, groupLabel } from "../store.js";
import { counted, linkTo } from "../shared/formatters.js";
import { Dialog } from "../shared/dialog.js";

import { groupPath } from "../queues/queues.js";

export const useTag = () =>
  useState(() =>
    [...crypto.getRandomValues(new Uint32Array(2))].map((n) => n.toString(36)).join("")
  )[0];

/** A dead original that stayed would be retried by the next repair. */
const rerun = (group, fields) =>
  callApi(`${groupPath(group)}/rerun`, { ...fields, cancel_originals: true });

const FINISHED_EFFECT =
  "adds a new job with the same input, which repeats all the work and its effects.";

export const ORIGINAL_EFFECT =
  "A dead job is cancelled with its children, and the new job gets its unconsumed signals.";

/** Returns what a response says about dead originals. */
function originalsOf({ retired = 0, still_dead: stillDead = [], warnings = [] }) {
  return [
    ...retired > 0 ? [`Removed ${counted(retired, "job")} from the dead ones.`] : [],
    ...stillDead.map(({ message }) => message),
    ...warnings.map((warning) => `${warning}.`),
  ];
}

/** With `state`, the server refuses a job that has been repaired since the page showed it. */
export function RerunDialog({ group, address, state, effect = FINISHED_EFFECT }) {
  const tag = useTag();
  const run = async () => {
    const { address: added, ...report } = await rerun(group, { address, state, tag });
    const link = html`<a href=${linkTo("jobs", group, "job", ...added.split("/"))}>${added}</a>`;
    return html`The job runs again as ${link}. ${originalsOf(report).join(" ")}`;
  };
  return html`
    <${Dialog} title=${`Run job ${address} again?`} action="Run again"
      submit=${run}>
      <p>This ${effect}${state === "dead" && ` ${ORIGINAL_EFFECT}`}</p>
      <//>
  `;
}

/** Runs the matching jobs of each group. A refusal for one group does not stop the others. */
export async function rerunAll(groups, fields) {
  const sentences = [];
  let hasFailed = false;
  for (const group of groups) {
    try {
      const { added, existing, left_out: leftOut, omissions, ...report } = await rerun(
        group,
        fields,
      );
      sentences.push(
        `Added ${counted(added + existing, "job")} to ${groupLabel(group)}.`,
        ...originalsOf(report),
        ...[...leftOut, ...omissions].map(({ message }) => message),
      );
    } catch (error) {
      hasFailed = true;
      sentences.push(`${error.message}.`);
    }
  }
  if (hasFailed) throw new Error(sentences.join(" "));
  return sentences.join(" ");
}
