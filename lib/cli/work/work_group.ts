/** Before `trilog work` takes a job, a missing queue is created and `--timeout` is applied. */

import { unlessAborted } from "../../base/async/abort.ts";
import { toTrilogError } from "../../base/errors.ts";
import { sleep } from "../../base/time/clock.ts";
import type { Client } from "../../client/client.ts";
import { isOutage } from "../../client/connection/outage_errors.ts";
import { findWorkGroup } from "../../client/jobs/work_group_lookup.ts";
import { prepareWorkerGroup, type WorkerGroup } from "../../client/queues/worker_groups.ts";

const RETRY_DELAY_MS = 500;

/** Like the worker itself, it waits during an outage. It returns early once `signal` has aborted. */
export async function prepareGroup(
  client: Client,
  target: Omit<WorkerGroup, "fromName">,
  signal: AbortSignal,
  warn: (warning: string) => void,
): Promise<void> {
  const prepare = async () => {
    await prepareWorkerGroup(client, { ...target, fromName: "--from" }, warn);
    await applyTimeout(client, target);
  };
  while (!signal.aborted) {
    try {
      return void await unlessAborted(prepare(), signal);
    } catch (thrown) {
      if (!isOutage(toTrilogError(thrown))) throw thrown;
      await sleep(client.clock, RETRY_DELAY_MS);
    }
  }
}

/** A worker's requests carry its other settings, but have no field for this one. */
async function applyTimeout(
  client: Client,
  { topic, group, settings: { timeoutMs, from } }: Omit<WorkerGroup, "fromName">,
): Promise<void> {
  if (timeoutMs === undefined) return;
  const found = await findWorkGroup(client, group);
  const options = { topics: [topic], from, timeoutMs };
  // As a declaration, an unchanged flag leaves an operator's timeout alone.
  if (found?.kind && found.topics.includes(topic)) {
    await client.jobs(group).declare({ ...options, resetOmitted: false }, { ifMissing: false });
  } else await client.jobs(group).configure(options);
}
