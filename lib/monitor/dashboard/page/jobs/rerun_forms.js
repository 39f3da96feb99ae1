// This module holds the dialogs that run one finished job again, or all that a search matches. Each
// dialog keeps one tag, so that a second try after a failure adds no job twice.

import { html, useState } from "../preact.js";
import { callApi } from "../store.js";
import { linkTo } from "../shared/formatters.js";
import { Dialog } from "../shared/dialog.js";
import { countJobs, queuesAndFieldsOf, SkipReportedChoice } from "./job_forms.js";
import { groupPath } from "../queues/queues.js";

const useTag = () =>
  useState(() =>
    [...crypto.getRandomValues(new Uint32Array(2))].map((n) => n.toString(36)).join("")
  )[0];

/** A dead original that stayed would be retried by the next repair. */
const rerun = (group, fields) =>
  callApi(`${groupPath(group)}/rerun`, { ...fields, cancel_originals: true });

const FINISHED_EFFECT =
  "adds a new job with the same input, which repeats all the work and its effects.";

const ORIGINAL_EFFECT =
  "A dead job is cancelled with its children, and the new job gets its unconsumed signals.";

/** Returns what a response says about dead originals. */
function originalsOf({ retired = 0, still_dead: stillDead = [], warnings = [] }) {
  return [
    ...retired > 0 ? [`Removed ${countJobs(retired)} from the dead ones.`] : [],
    ...stillDead.map(({ message }) => message),
    ...warnings.map((warning) => `${warning}.`),
  ];
}

/** With `state`, the server refuses a job that has been repaired since the page showed it. */
export function RerunDialog({ group, address, state, effect = FINISHED_EFFECT, perform, close }) {
  const tag = useTag();
  const run = async () => {
    const { address: added, ...report } = await rerun(group, { address, state, tag });
    const link = html`<a href=${linkTo("jobs", group, "job", ...added.split("/"))}>${added}</a>`;
    return html`The job runs again as ${link}. ${originalsOf(report).join(" ")}`;
  };
  return html`
    <${Dialog} title=${`Run job ${address} again?`} action="Run again"
      submit=${() => perform(run)} close=${close}>
      <p>This ${effect}${state === "dead" && ` ${ORIGINAL_EFFECT}`}</p>
      <//>
  `;
}

/** Runs the matching jobs of each group. A refusal for one group does not stop the others. */
async function rerunAll(groups, fields) {
  if (groups.length === 0) throw new Error("Cannot run jobs again: choose at least one queue");
  const sentences = [];
  let hasFailed = false;
  for (const group of groups) {
    try {
      const { added, existing, left_out: leftOut, omissions, ...report } = await rerun(
        group,
        fields,
      );
      sentences.push(
        `Added ${countJobs(added + existing)} to ${group}.`,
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

/**
 * `counts` maps each group to the number of its finished and dead jobs that the search has found.
 * Unless `isComplete`, older jobs may match too.
 */
export function BulkRerunDialog({ counts, filter, isComplete, perform, close }) {
  const tag = useTag();
  const choice = ([group, count]) =>
    html`
      <p
        key=${group}><label><input type="checkbox" name=${group} defaultChecked />${` ${group}: ${
          isComplete ? "" : "at least "
        }${countJobs(count)}`}</label></p>
    `;
  const text = "This adds a new job for each finished or dead job that matches the search in " +
    `these queues${isComplete ? "" : ", including older ones that are not listed yet"}. ` +
    `The new jobs repeat all the work and its effects. ${ORIGINAL_EFFECT}`;
  const run = (groups, fields) => rerunAll(groups, { ...filter, ...fields, tag });
  return html`
    <${Dialog} title="Run the matching jobs again?" action="Run them again" close=${close}
      submit=${(chosen) => perform(() => run(...queuesAndFieldsOf(chosen)))}>
      <p>${text}</p>
      ${[...counts].map(choice)}
      <${SkipReportedChoice} />
    <//>
  `;
}
