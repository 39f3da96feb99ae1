// PURE. The servers count attempts from 1 again after each step and each manual retry. The page shows
// one count for the whole job, which it derives from the stored errors.

import { counted } from "../shared/formatters.js";

/** The servers keep the first error and the last nine. */
const MAX_ERRORS = 10;
/** In the other states, the last attempt has not failed. */
const FAILED_STATES = ["ready", "delayed", "suspended", "blocked", "dead"];

/** Returns the errors, oldest first, with numbers that do not start again. */
export function renumbered(errors) {
  let total = 0;
  return errors.map((error, at) => {
    const increase = error.attempt - (errors[at - 1]?.attempt ?? 0);
    return { ...error, attempt: total += increase > 0 ? increase : error.attempt };
  });
}

/** Returns the number of a job's failed attempts, as far as they are known. */
export function failuresOf({ state, attempts, errors = [] }) {
  const sinceLastStep = attempts - Number(!FAILED_STATES.includes(state));
  return Math.max(0, sinceLastStep, renumbered(errors).at(-1)?.attempt ?? 0);
}

/** Returns whether the servers' numbers of attempts differ from those of the page. */
export const hasRestartedCount = (errors, steps) =>
  steps.some(({ attempt }) => attempt > 1) ||
  renumbered(errors).at(-1)?.attempt !== errors.at(-1)?.attempt;

/** Returns a phrase for a job's failed attempts, or false if none is known. */
export function failuresText(job) {
  const count = failuresOf(job);
  // The count may have started again among the errors that were dropped.
  const isExact = job.errors?.length < MAX_ERRORS || job.errors?.at(-1).attempt === count;
  const text = counted(count, "failed attempt");
  return count > 0 && (isExact ? text : `at least ${text}`);
}
