/** This module lets the tests of backups hold back requests, and read the state of coordinators. */

import { sleep } from "../../../lib/base/time/clock.ts";
import { readBackup } from "../../../lib/cli/backup/backup_file.ts";
import { coordinatorPartitionOf } from "../../../lib/client/connection/coordinators.ts";
import { COORDINATOR_TOPIC } from "../../../lib/protocol/mod.ts";
import type { World } from "../../support/backup_world.ts";

export const wait = (world: World, ms: number) => sleep(world.client.clock, ms);

/** Returns the server that leads the coordinator partition of a group, and what it has there. */
export function leaderOf(world: World, group: string) {
  for (const server of world.cluster.deployment.brokers) {
    const served = server.broker?.servedReplica(COORDINATOR_TOPIC, coordinatorPartitionOf(group));
    if (!server.running || !served?.replica.isLeader) continue;
    const { work } = server.broker.coordinators.leaderships.all.get(served) ?? {};
    return { server, machine: served.machine, transport: work?.outbox.options.transport };
  }
}

/** Passes each request that a program sends to a partition through `around`. */
export function aroundRequests({ client }, around): void {
  const send = client.partitionRequest.bind(client);
  client.partitionRequest = (topic, partition, method, request, options) =>
    around(
      { method: method.name, partition, request },
      () => send(topic, partition, method, request, options),
    );
}

export function stepPagesOf(file: string) {
  return readBackup(file).filter(({ kind }) => kind === "work_steps").map(({ page }) => page)
    .toArray();
}
