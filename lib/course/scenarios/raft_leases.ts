/**
 * This module defines the leader lease scenarios. A leader must answer reads locally, but never
 * with stale data.
 */

import { assert } from "@std/assert";
import { TIME_UNIT_MS } from "./fleet.ts";
import { RaftCluster } from "./raft_cluster.ts";
import type { Scenario, World } from "./world.ts";

const LEASE_MS = 300;
/** The interval between reads. */
const READ_INTERVAL_MS = 20;
const ROUNDS = 15;

async function localReads(world: World): Promise<void> {
  const cluster = new RaftCluster(world, 3, { leaseMs: LEASE_MS });
  await cluster.commitCommand("x", 3);
  const leader = await cluster.checkOneLeader();
  for (let elapsedMs = 0; elapsedMs < TIME_UNIT_MS; elapsedMs += READ_INTERVAL_MS) {
    for (const id of cluster.ids) {
      const mayRead = cluster.mayRead(id);
      assert(!mayRead || id === leader, `server ${id} may read without a lease`);
      assert(
        mayRead || id !== leader,
        "the leader does not allow local reads although all servers follow it",
      );
    }
    await world.sleep(READ_INTERVAL_MS);
  }
  cluster.disconnect(leader);
  await world.sleep(LEASE_MS + READ_INTERVAL_MS);
  assert(!cluster.mayRead(leader), "a leader without followers keeps its lease");
}

/**
 * Disconnects leaders while commands are committed, and checks after every event that no server
 * could serve a stale read.
 */
async function noStaleReads(world: World): Promise<void> {
  const cluster = new RaftCluster(world, 5, { leaseMs: LEASE_MS });
  world.watch(() => cluster.checkReaders());
  for (let round = 0; round < ROUNDS; round += 1) {
    const leader = await cluster.checkOneLeader();
    await cluster.commitCommand(`before ${round}`, 5, true);
    cluster.disconnect(leader);
    await cluster.commitCommand(`after ${round}`, 4, true);
    if (world.random.chance(0.3)) cluster.start(leader);
    cluster.connect(leader);
  }
}

export const raftLeases: readonly Scenario[] = [
  { name: "leases: a leader reads alone", run: localReads },
  { name: "leases: no read is outdated", run: noStaleReads },
];
