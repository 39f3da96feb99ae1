/** The tests of large values share these values and observations. */

import { coordinatorPartitionOf } from "../../../lib/client/connection/coordinators.ts";
import { COORDINATOR_TOPIC, valuePartitionOf } from "../../../lib/protocol/mod.ts";
import type { World } from "../../support/backup_world.ts";
import { leaderOf } from "./backup_world.ts";

export const MIB = 1024 * 1024;

/** Returns a text whose JSON has exactly `bytes`. It has characters of four bytes across chunks. */
export function pageOf(number: number, bytes: number): string {
  const unit = `${number}é🙂`;
  const unitBytes = new TextEncoder().encode(unit).length;
  const count = Math.floor((bytes - 2) / unitBytes);
  return unit.repeat(count) + "x".repeat(bytes - 2 - count * unitBytes);
}

/** Returns a handler that stores pages of some sizes, waits for `go`, and then checks the pages. */
export function agentOf(sizes: readonly number[], runs: string[] = []) {
  return async (job) => {
    const pages = [];
    for (const [at, bytes] of sizes.entries()) {
      const name = `page ${at}`;
      pages.push(await job.step(name, () => (runs.push(name), pageOf(at, bytes))));
    }
    await job.waitFor("go");
    return pages.every((page, at) => page === pageOf(at, sizes[at]));
  };
}

export function recordsOf(world: World, group: string) {
  const { machine } = leaderOf(world, group)!;
  return machine.sharePartitionsOf(group)
    .flatMap(({ number }) => [...machine.records.of(number)?.records.values() ?? []]);
}

/** Returns the server that leads the value partition of a group, and its replica. */
export function valueLeaderOf(world: World, group: string) {
  const partition = valuePartitionOf(coordinatorPartitionOf(group));
  for (const server of world.cluster.deployment.brokers) {
    const served = server.broker?.servedReplica(COORDINATOR_TOPIC, partition);
    if (server.running && served?.replica.isLeader) return { server, served };
  }
}
