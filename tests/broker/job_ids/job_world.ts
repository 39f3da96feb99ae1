/** This module has helpers for the tests of job ids and schedules on a virtual cluster. */

import { textOf } from "../../../lib/base/encoding/bytes.ts";
import { toTrilogError } from "../../../lib/base/errors.ts";
import { coordinatorPartitionOf } from "../../../lib/client/connection/coordinators.ts";
import { CoordinatorPartition } from "../../../lib/coordinator/coordinator_partition.ts";
import * as protocol from "../../../lib/protocol/mod.ts";
import type { World } from "../../support/backup_world.ts";

export interface ReadJob {
  readonly value: string;
  readonly headers: Readonly<Record<string, string>>;
}

/** Returns all messages of a partition. */
export async function jobsIn(world: World, topic: string, partition = 0): Promise<ReadJob[]> {
  const end = await world.settle(world.client.offset(topic, partition, "latest"));
  const reader = world.client.reader(topic, partition, { from: 0 });
  const jobs: ReadJob[] = [];
  while (reader.offset < end) {
    for (const { value, headers } of (await world.settle(reader.next())).records) {
      const texts = headers.map(({ key, value }) => [key, textOf(value!)]);
      jobs.push({ value: textOf(value!), headers: Object.fromEntries(texts) });
    }
  }
  return jobs;
}

/** Returns the code and the message with which a call is refused. */
export function refusalOf(world: World, call: Promise<unknown>): Promise<string> {
  return world.settle(call.then(() => "accepted", (thrown) => {
    const { code, message } = toTrilogError(thrown);
    return `${code}: ${message}`;
  }));
}

/** Returns the running coordinator of a group, or of the schedules of a topic. */
export function coordinatorOf(world: World, name: string) {
  for (const machine of world.cluster.deployment.brokers.filter(({ running }) => running)) {
    const served = machine.broker?.servedReplica(
      protocol.COORDINATOR_TOPIC,
      coordinatorPartitionOf(name),
    );
    if (served instanceof CoordinatorPartition && served.replica.isLeader) {
      return { machine, served };
    }
  }
  return null;
}

export function deleteTopic(world: World, name: string): Promise<unknown> {
  return world.ask(protocol.deleteTopicMethod, { requestId: world.client.newRequestId(), name });
}

export function alterTopic(
  world: World,
  name: string,
  change: { readonly partitions?: number; readonly retentionMs?: number },
): Promise<unknown> {
  const unchanged = { partitions: null, retentionBytes: null, retentionMs: null };
  const requestId = world.client.newRequestId();
  return world.ask(protocol.alterTopicMethod, { requestId, name, ...unchanged, ...change });
}
