/** This module reads from the leaders' state what a work group has not finished yet. */

import type { GroupMachine } from "../../../../../coordinator/machine.ts";
import type { Deployment } from "../../../deployment/deployment.ts";

const OPEN_STATES = ["waiting", "leased", "blocked", "dead"] as const;

/** No front end shows the outbox, or a record that has outlived its job. */
export function backlogOf(
  deployment: Deployment,
  queue: string,
  topic = queue,
): string[] {
  const { metadata } = deployment;
  const [running, machine] = [deployment.runningBrokers, machineOf(deployment, queue)];
  if (machine === undefined) return [`${queue} has no coordinator`];
  const reasons = machine.outbox.groupBytes.has(queue)
    ? [`the outbox of ${queue} is not empty`]
    : [];
  const owners = machine.sharePartitionsOf(queue);
  for (const { raftGroupId } of metadata?.topics.get(topic)?.partitions ?? []) {
    const next = owners.find((owner) => owner.raftGroupId === raftGroupId)?.table.next ?? 0;
    const leader = running.map(({ hosting }) => hosting.get(raftGroupId)?.partition)
      .find((partition) => partition?.replica.isLeader);
    if (next < (leader?.offsetRange.endOffset ?? Infinity)) {
      reasons.push(`${queue} has unread jobs`);
    }
  }
  for (const { table, partition, number } of owners) {
    for (const state of OPEN_STATES.filter((state) => table.count(state) > 0)) {
      reasons.push(`${queue}/${partition} has ${table.count(state)} ${state} jobs`);
    }
    for (const { offset } of machine.records.of(number)?.records.values() ?? []) {
      // A dead job keeps its record for a retry.
      if (["dead", "copied"].includes(table.at(offset)?.state ?? "")) continue;
      reasons.push(`job ${queue}/${partition}/${offset} has a record`);
    }
  }
  return reasons;
}

/** Returns for each partition the children that wait without a step in the queue of retries. */
export function promotedOffsets(deployment: Deployment, queue: string): [number, number[]][] {
  const machine = machineOf(deployment, queue);
  return machine?.sharePartitionsOf(queue).map(({ partition, number, table }) => [
    partition,
    [...machine.records.of(number)?.newChildren ?? []].filter((offset) => {
      const job = table.at(offset);
      return job?.state === "waiting" && job.wasDelivered;
    }),
  ]) ?? [];
}

/** Returns the term of a queue's coordinator and its number of leased jobs, or null without a leader. */
export function dispatchStateOf(
  deployment: Deployment,
  queue: string,
): { readonly term: number; readonly leased: number } | null {
  const leader = deployment.coordinatorsOf(queue).find(({ replica }) => replica.isLeader);
  if (leader === undefined) return null;
  const leased = leader.machine.sharePartitionsOf(queue)
    .reduce((sum, { table }) => sum + table.count("leased"), 0);
  return { term: leader.replica.raft.term, leased };
}

export function machineOf(deployment: Deployment, queue: string): GroupMachine | undefined {
  return deployment.coordinatorsOf(queue).find(({ replica }) => replica.isLeader)?.machine;
}
