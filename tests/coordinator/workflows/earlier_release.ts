/** These functions leave queues and jobs as the workers of release 0.10.0 do, by sending the same requests. */

import { callCoordinatorOf } from "../../../lib/client/connection/coordinators.ts";
import { settingsRequestOf } from "../../../lib/client/jobs/job_group_options.ts";
import { DEFAULTS_CURSOR } from "../../../lib/protocol/jobs/job_steps.ts";
import { requestOf } from "../../../lib/client/workflows/step_requests.ts";
import { WORKFLOW_VERSION } from "../../../lib/client/workers/work_options.ts";
import { configureWorkMethod, storeStepsMethod } from "../../../lib/protocol/mod.ts";

/** Stores exactly the given settings, without the defaults that this release gives a queue. */
export async function storeSettings(
  client,
  group: string,
  settings,
  defaultKeepResultsMs = 3_600_000,
): Promise<void> {
  const fields = settingsRequestOf(group, { ...settings, topics: [group] });
  const request = { group, ...fields, ifMissing: false, defaultKeepResultsMs };
  await callCoordinatorOf(client, group, configureWorkMethod, request, 15_000);
}

/** An operator's request has no default for results, unlike a worker's. */
export function switchStepsOff(client, group: string): Promise<void> {
  return storeSettings(client, group, { steps: false }, 0);
}

/**
 * Takes the next `count` jobs of a queue, and stores the entries that `entriesOf` returns for each.
 * A job is released unless a wait has suspended it.
 */
export async function storeEntries(client, group: string, count: number, entriesOf, version = 0) {
  const worker = client.work(group, { group, prefetch: 0, [WORKFLOW_VERSION]: version });
  const jobs = [];
  while (jobs.length < count) jobs.push(await worker.next());
  for (const job of jobs) {
    const { sharePartition, offset, delivery } = job.delivered;
    for (const entry of entriesOf(job.json())) {
      const steps = [requestOf({ ...entry, sharePartition, offset, delivery, version })];
      const response = await callCoordinatorOf(client, group, storeStepsMethod, {
        group,
        steps,
      }, 5_000);
      const [{ error }] = response.steps;
      if (error !== null) throw new Error(error.message);
    }
  }
  await Promise.all(jobs.map((job) => job.release()));
  await worker.stop();
}

/** Adds jobs of version 0 to a queue that has no worker yet. Their records have no step. */
export async function addWithoutVersion(client, queue, inputs: readonly unknown[]) {
  const jobs = await queue.addMany(inputs.map((data) => ({ data })));
  const cursor = { kind: "cursor", name: DEFAULTS_CURSOR, value: "[]" };
  await storeEntries(client, queue.name, jobs.length, () => [cursor]);
  return jobs;
}
