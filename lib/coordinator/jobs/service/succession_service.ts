/**
 * The leader of a partition asks the queue's coordinator about the job that holds an id, and tells it
 * when a singleton job has taken that id. See "Singleton jobs" in `../DESIGN.md`.
 */

import { levelTooLowError, SINGLETON_JOBS_LEVEL } from "../../../base/levels.ts";
import { rerunsOfId } from "../../../client/rerun/rerun_ids.ts";
import type { PartitionRef } from "../../../protocol/coordinators.ts";
import { idHolderMethod, succeedJobMethod } from "../../../protocol/mod.ts";
import type { CoordinatorPartition } from "../../coordinator_partition.ts";
import type { GroupMachine } from "../../machine.ts";
import { lifetimeOf } from "../../workflows/job_record.ts";
import { hasSteps, isUnfinished } from "../../workflows/step_context.ts";
import { isDead } from "../table/job_states.ts";
import type { SharePartition } from "../table/work_group.ts";
import type { JobServiceOptions } from "./group_call.ts";

/** Each entry examines all pending cancellations, so the scan finds further unscanned ones itself. */
const MAX_PENDING_CANCELLATIONS = 1_000;

export function serveSuccessions({ handle, coordinatorOf }: JobServiceOptions): void {
  handle(idHolderMethod, async (partition, { partitionRef, offset, id }) => {
    // The caller may just have seen the job's result.
    await (await coordinatorOf(partition)).confirmLeadership();
    requireLevel(partition);
    const { machine } = partition;
    if (!hasSteps(machine, partitionRef.topic)) return { state: null };
    const owner = ownerOf(machine, partitionRef);
    return { state: owner === undefined ? "active" : stateOf(machine, owner, offset, id) };
  }, "peers");
  handle(succeedJobMethod, async (partition, { partitionRef, offset, id, kind }) => {
    const coordinator = await coordinatorOf(partition);
    requireLevel(partition);
    const { machine } = partition;
    const found = ownerOf(machine, partitionRef);
    if (found !== undefined) await coordinator.settleStart(found, offset);
    await coordinator.changeInRound((changes) => {
      const owner = ownerOf(machine, partitionRef);
      if (owner === undefined) return;
      const pending = machine.records.of(owner.number)?.cancelled.size ?? 0;
      if (offset >= owner.table.next && pending >= MAX_PENDING_CANCELLATIONS) return;
      changes.steps.add("successions", { sharePartition: owner.number, offset, id, kind });
    });
    coordinator.wake();
    return {};
  }, "peers");
}

function requireLevel({ replica: { level } }: CoordinatorPartition): void {
  if (level >= SINGLETON_JOBS_LEVEL) return;
  throw levelTooLowError("add a singleton job", SINGLETON_JOBS_LEVEL, level);
}

function ownerOf(machine: GroupMachine, { topic, raftGroupId }: PartitionRef) {
  return machine.group(topic)?.sharePartitions.get(raftGroupId);
}

function stateOf(machine: GroupMachine, owner: SharePartition, offset: number, id: string) {
  const { group, number, table } = owner;
  const results = machine.results.of(group);
  const hasActiveRerun = results !== undefined &&
    rerunsOfId(id, group, (stem) => results.rerunsWith(stem, () => false)).some((rerun) =>
      !isDead(machine.sharePartition(rerun.sharePartition)!.table.at(rerun.offset)!)
    );
  if (hasActiveRerun) return "active" as const;
  if (lifetimeOf(machine.records.get(number, offset)).isCancelling) return "ended" as const;
  if (offset >= table.next) return "active" as const;
  if (!isUnfinished(owner, offset)) return "ended" as const;
  return isDead(table.at(offset)!) ? "dead" as const : "active" as const;
}
