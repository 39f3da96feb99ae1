/** A worker with the callback `onDead` claims the jobs that have died without a worker's report. */

import { claimDeathMethod } from "../../../protocol/jobs/work.ts";
import { asDelivered } from "../../../protocol/jobs/sent_origin.ts";
import { readJob } from "../../workflows/service/sender_keys.ts";
import { jobOf } from "../dispatch/workers.ts";
import { withState } from "../requests/responses.ts";
import { groupHandler, type JobServiceOptions } from "./group_call.ts";

export function serveUnseenDeaths(options: JobServiceOptions): void {
  groupHandler(options)(claimDeathMethod, async (group, { topics, version }) => {
    const { name, coordinator, partition: { machine }, permissions } = group;
    permissions.requireOwnership();
    const death = coordinator.deaths.claim(name, topics);
    if (death === null) return { death: null };
    const owner = machine.sharePartition(death.sharePartition)!;
    const record = await readJob(options.client, owner, death.offset).catch((thrown) => {
      coordinator.deaths.record([death]);
      throw thrown;
    });
    if (record === undefined) return { death: null };
    const { delivery, attempt, message } = death;
    const job = { ...jobOf(owner, record, false), delivery, attempt };
    coordinator.steps.addRecord({ group: name, version }, job);
    // The callback cannot use the steps, which may be large.
    const plain = { ...asDelivered(name, job), steps: null, largeValues: null };
    return { death: { job: withState(machine, name, plain), message } };
  });
}
