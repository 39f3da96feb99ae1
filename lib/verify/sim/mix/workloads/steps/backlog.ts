/** This module reads from the leaders' state what a queue with steps has not finished yet. */

import { coordinatorPartitionOf } from "../../../../../queue/client/connection/coordinators.ts";
import { GroupMachine } from "../../../../../queue/coordinator/machine.ts";
import { COORDINATOR_TOPIC } from "../../../../../queue/protocol/mod.ts";
import type { Deployment } from "../../../deployment/deployment.ts";

const OPEN_STATES = ["waiting", "leased", "blocked", "dead"] as const;

/** No front end shows the outbox, or a record that has outlived its job. */
export function backlogOf(
  { brokers, metadata }: Deployment,
  queue: string,
  topic = queue,
): string[] {
  const running = brokers.flatMap(({ running, broker }) => running && broker ? [broker] : []);
  const machine = running
    .map((broker) => broker.servedReplica(COORDINATOR_TOPIC, coordinatorPartitionOf(queue)))
    .map((served) => served?.replica.isLeader && "machine" in served && served.machine)
    .find((machine) => machine instanceof GroupMachine);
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
      reasons.push(`job ${queue}/${partition}/${offset} has a record`);
    }
  }
  return reasons;
}
