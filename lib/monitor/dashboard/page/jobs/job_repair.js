// A dead job is repaired by a retry or a rerun, and a parent by a retry of its dead children.

import { html } from "../preact.js";
import { attempt } from "../shared/actions.js";
import { counted } from "../shared/formatters.js";
import { changeJob } from "./job_changes.js";
import { Children } from "./job_timeline.js";

/** A browser opens six connections to a server, and the page's polls need some of them. */
const PARALLEL_RETRIES = 3;

const countJobs = (count) => counted(count, "job");

/** Returns what each button of a dead job repeats, by its label. */
export function repairEffects({ hasSteps, isChild }) {
  return {
    "Retry": hasSteps
      ? "continues this job with the same idempotency keys, and repeats no stored step."
      : "repeats the handler of this job, with the same idempotency key.",
    "Run again": `adds a new job with a new idempotency key, which repeats ${
      hasSteps ? "every step" : "all effects"
    }${isChild ? " and does not report to the parent" : ""}.`,
  };
}

/**
 * Returns a sentence on the outcome. Each job has its `group` and `address`. A failure skips the
 * remaining jobs of its group, and does not stop the other groups.
 */
export async function retryEach(jobs, fields = {}, change = changeJob) {
  const pending = jobs.values();
  const failures = new Map();
  let [retried, skipped, cleanedUp, remaining] = [0, 0, 0, jobs.length];
  const retryPending = async () => {
    for (const { group, address } of pending) {
      if (failures.has(group)) continue;
      try {
        const job = { group, address, state: "dead" };
        const { count, reported = 0, cleaned_up: refused = 0 } = await change("retry", job, fields);
        cleanedUp += refused;
        retried += count;
        if (count === 0) skipped += reported;
        remaining -= 1;
      } catch (error) {
        failures.set(group, error.message);
      }
    }
  };
  await Promise.all(Array.from({ length: PARALLEL_RETRIES }, retryPending));
  const text = `Retried ${countJobs(retried)}.` +
    (skipped === 0
      ? ""
      : ` Left out ${countJobs(skipped)} whose parents already know that they failed.`) +
    (cleanedUp === 0
      ? ""
      : ` Left out ${countJobs(cleanedUp)} whose clean-up messages were already sent.`);
  if (remaining > 0) {
    const rest = `${countJobs(remaining)} of ${[...failures.keys()].join(", ")} may still be dead`;
    throw new Error(`${[...new Set(failures.values())].join(". ")}. ${text} ${rest}.`);
  }
  const others = jobs.length - retried - skipped - cleanedUp;
  return others === 0
    ? text
    : `${text} ${countJobs(others)} had been run again, or had left the list of dead jobs.`;
}

/** Shows the dead children in a timeline. It lists them unless the timeline is shown too. */
export function DeadChildren({ job, timeline, isListed, mayRetry }) {
  const dead = timeline.steps.flatMap(({ children }) => children)
    .filter(({ state }) => state === "dead");
  if (dead.length === 0) return null;
  const awaited = dead.filter((child) => child.awaits_retry);
  const shown = awaited.length > 0 ? awaited : dead;
  const [subject, them] = shown.length === 1
    ? ["1 child has", "it"]
    : [`${counted(shown.length, "child", "children")} have`, "them"];
  const effect = awaited.length > 0
    ? `Retrying ${them} continues this job${job.state === "dead" ? ", if you retry that too" : ""}.`
    : `This job has received that outcome, which retrying ${them} does not change.`;
  const retry = () => attempt(() => retryEach(awaited));
  return html`
    <div class="dead-children small">
      <p class="row job-actions">
        <span><strong>${`${subject} died.`}</strong>${` ${effect}`}</span>
        ${awaited.length > 0 && mayRetry &&
          html`<button type="button" onClick=${retry}>Retry dead children</button>`}
      </p>
      ${isListed && html`<${Children} jobs=${shown} />`}
    </div>
  `;
}
