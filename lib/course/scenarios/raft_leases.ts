/**
 * This module defines the leader lease scenarios. A leader must answer reads locally, but never
 * with stale data.
 */

import { check } from "./course_rules.ts";
import { TIME_UNIT_MS } from "./fleet.ts";
import { RaftCluster } from "./raft_cluster.ts";
import { DirectedCluster } from "./directed_cluster.ts";
import { dropping, isBetween, touches } from "./directed_links.ts";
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
      check(!mayRead || id === leader, "leaseReads", `server ${id} may read without a lease`);
      check(
        mayRead || id !== leader,
        "leaseReads",
        "the leader does not allow local reads although all servers follow it",
      );
    }
    await world.sleep(READ_INTERVAL_MS);
  }
  cluster.disconnect(leader);
  await world.sleep(LEASE_MS + READ_INTERVAL_MS);
  check(!cluster.mayRead(leader), "leaseExpiry", "a leader without followers keeps its lease");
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

/** Returns a cluster with one committed command, in which no server may ever read stale state. */
async function leasedCluster(world: World, size: number): Promise<DirectedCluster> {
  const cluster = new DirectedCluster(world, size, { leaseMs: LEASE_MS });
  world.watch(() => cluster.checkReaders());
  await cluster.commitCommand("first", size, true);
  return cluster;
}

/** One follower loses the leader and asks the other, which in every other round has restarted. */
async function oneCutLink(world: World): Promise<void> {
  const cluster = await leasedCluster(world, 3);
  for (let round = 0; round < 4; round += 1) {
    const old = await cluster.establishedLeader();
    const [rival, voter] = world.random.shuffled(cluster.others(old));
    let hasAsked = false;
    cluster.links.gate = (call) => {
      if (isBetween(call, old, rival)) return "drop";
      if (call.from === rival && !hasAsked && round % 2 === 1) cluster.restart(voter);
      hasAsked ||= call.from === rival;
      return hasAsked && touches(call, old) ? "drop" : "pass";
    };
    if (await world.until(3_000, () => cluster.leads(rival) || cluster.leads(voter))) {
      for (const id of [rival, voter]) cluster.submit(id, cluster.randomCommand());
      await world.sleep(LEASE_MS + 100);
    }
    cluster.links.open();
    await cluster.commitCommand(cluster.randomCommand(), 3, true);
  }
}

/** The leader keeps one of four followers, while the other three go on without it. */
async function leaderOfMinority(world: World): Promise<void> {
  const cluster = await leasedCluster(world, 5);
  const old = await cluster.establishedLeader();
  const [follower, ...majority] = cluster.others(old);
  for (const id of [old, follower]) cluster.join(id, 1);
  cluster.submit(await cluster.establishedLeader(majority), "second");
  await world.sleep(TIME_UNIT_MS);
}

/** The leader receives its followers' responses only after they have elected another. */
async function lateResponses(world: World): Promise<void> {
  const cluster = await leasedCluster(world, 3);
  const { links } = cluster;
  const old = await cluster.establishedLeader();
  links.gate = ({ from }, leg) => from === old && leg === "response" ? "hold" : "pass";
  await world.until(TIME_UNIT_MS, () => links.heldCalls.length >= 2);
  cluster.disconnect(old);
  await cluster.commitCommand("second", 2, true);
  links.release();
  await world.sleep(100);
}

/** The leader applies a command, and is cut off before any follower hears of the commit. */
async function unannouncedCommit(world: World): Promise<void> {
  const cluster = await leasedCluster(world, 3);
  const old = await cluster.establishedLeader();
  const { index } = cluster.submit(old, "second");
  cluster.links.gate = dropping((call) => touches(call, old) && cluster.committed(index).count > 0);
  await world.sleep(4 * TIME_UNIT_MS);
}

export const raftLeases: readonly Scenario[] = [
  { name: "leases: a leader reads alone", run: localReads },
  { name: "leases: no read is outdated", run: noStaleReads },
  { name: "leases: one cut link", rule: "leasePromise", run: oneCutLink },
  { name: "leases: a leader of a minority", rule: "leaseExpiry", run: leaderOfMinority },
  { name: "leases: late responses", rule: "leaseExpiry", run: lateResponses },
  { name: "leases: an unannounced commit", rule: "leaseCommit", run: unannouncedCommit },
];
