// This module finds one job by its address (`TOPIC/PARTITION/OFFSET`) or its id, in any state. The
// API describes a finished job by its result, which this module marks with `isFinished`.

import { readExactly } from "./store.js";
import { groupPath } from "./queues.js";

const ADDRESS = /^[\w.-]+\/\d+\/\d+$/;

export const asFinished = (result) => ({ ...result, isFinished: true });

/** Returns a handler that turns the errors with these codes into null. */
const nullIf = (...codes) => (error) => {
  if (codes.includes(error.code)) return null;
  throw error;
};

async function readUnfinished(group, address) {
  const path = `${groupPath(group)}/jobs/${address.split("/").map(encodeURIComponent).join("/")}`;
  return (await readExactly(path).catch(nullIf("no_such_job")))?.job ?? null;
}

async function readStatus(group, reference) {
  const path = `${groupPath(group)}/job?${new URLSearchParams(reference)}`;
  return (await readExactly(path).catch(nullIf("no_such_job")))?.job ?? null;
}

/** Throws `unsupported_version` below feature level 4. */
async function readInAnyState(group, reference) {
  let status = await readStatus(group, reference);
  // A dead job has ended, but has details for as long as it can be retried.
  if (status !== null && (!status.ended || status.state === "dead")) {
    const job = await readUnfinished(group, status.address);
    if (job !== null) return { ...job, id: job.id ?? status.id };
    if (!status.ended) status = await readStatus(group, { address: status.address });
  }
  return status?.ended ? asFinished(status) : null;
}

/** Returns the job at an address, or null. */
export function findByAddress(group, address) {
  return readInAnyState(group, { address }).catch((error) => {
    if (error.code !== "unsupported_version") throw error;
    return readUnfinished(group, address);
  });
}

/** Several topics of a queue can each have a job with the id. An unfinished one is preferred. */
async function findById(group, id) {
  const { jobs: [job] } = await readExactly(
    `${groupPath(group)}/jobs?${new URLSearchParams({ id })}`,
  );
  if (job !== undefined) return { ...job, id };
  return await readInAnyState(group, { id }).catch(nullIf("unsupported_version"));
}

/** Returns the job that has `text` as its address or else as its id, or null. */
export async function findJob(group, text) {
  const job = ADDRESS.test(text)
    ? await findByAddress(group, text).catch(nullIf("invalid_argument"))
    : null;
  return job ?? await findById(group, text);
}
