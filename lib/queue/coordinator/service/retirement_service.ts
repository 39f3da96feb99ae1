/**
 * This module cancels the dead originals of reruns. It decides within a dispatch round, so that no
 * retry and no signal can arrive between a check and its cancellation.
 */

import { TrilogError } from "../../../base/errors.ts";
import {
  type DeadJob,
  MAX_RETIRED_JOBS,
  retireJobsMethod,
  type Retirement,
} from "../../protocol/jobs/reruns.ts";
import type { GroupMachine, SharePartition } from "../machine.ts";
import { noticesForChildren } from "../work_groups/steps/children.ts";
import { openChildSteps } from "../work_groups/steps/job_record.ts";
import { groupJobOf, isUnfinished } from "../work_groups/steps/step_context.ts";
import type { JobChanges } from "../work_groups/table/changes.ts";
import { readChildStates } from "./child_states.ts";
import { groupHandler, type JobServiceOptions } from "./group_call.ts";

export function serveRetirements(options: JobServiceOptions): void {
  groupHandler(options)(retireJobsMethod, async (group, { jobs }) => {
    const { partition: { machine }, coordinator, name } = group;
    group.requireToConsume();
    if (jobs.length > MAX_RETIRED_JOBS) {
      const reason = `one request changes at most ${MAX_RETIRED_JOBS} jobs`;
      throw new TrilogError("invalid_argument", `Cannot cancel the originals of reruns: ${reason}`);
    }
    await coordinator.confirmLeadership();
    const ownerOf = (job: DeadJob) => machine.group(name)?.sharePartitions.get(job.partitionId);
    const children = jobs.map((job) => affectedChildren(machine, ownerOf(job), job.offset));
    const states = await readChildStates(options.queue, children.flat());
    let outcomes: Retirement[] = [];
    await coordinator.changeInRound((changes) => {
      outcomes = jobs.map((job, at) => {
        const owner = ownerOf(job);
        const hasChildren = children[at].some((one) => states.get(one)?.state !== "finished");
        return owner ? retire(machine, owner, job, hasChildren, changes) : "changed";
      });
    }, group.checkOf(() => group.requireToConsume()));
    return { outcomes };
  });
}

/** Returns the children that the cancellation of a job would reach. */
function affectedChildren(
  machine: GroupMachine,
  owner: SharePartition | undefined,
  offset: number,
) {
  const record = owner && machine.records.get(owner.number, offset);
  return record ? noticesForChildren("check", groupJobOf(owner, offset), record.steps, true) : [];
}

function retire(
  machine: GroupMachine,
  owner: SharePartition,
  { offset, stamp }: DeadJob,
  hasChildren: boolean,
  changes: JobChanges,
): Retirement {
  const { group, number, table } = owner;
  if (!isUnfinished(owner, offset)) {
    const { outcome = "cancelled" } = machine.results.of(group)?.resultOf(number, offset) ?? {};
    return outcome === "cancelled" ? "retired" : "changed";
  }
  const { state, diedAtMs } = table.at(offset)!;
  if ((state !== "dead" && state !== "copied") || diedAtMs !== stamp) return "changed";
  const record = machine.records.get(number, offset);
  if (record?.link) return "parent";
  if (hasChildren || (record && openChildSteps(record).length > 0)) return "children";
  const getsSignal = changes.steps.encode()?.signals
    .some((signal) => signal.sharePartition === number && signal.offset === offset);
  if (record?.signals.length || getsSignal) return "signals";
  if (state === "dead" && machine.group(group)!.settings.deadLetters !== null) return "dead_letter";
  changes.add(number, "cancel", offset, offset + 1);
  return "retired";
}
