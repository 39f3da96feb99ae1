/** These stages of the snapshot scenarios direct what happens after a follower gets a snapshot. */

import { check } from "./course_rules.ts";
import type { DirectedCluster } from "./directed_cluster.ts";
import { dropping } from "./directed_links.ts";
import { SNAPSHOT_INTERVAL } from "./raft_cluster.ts";

/** A candidate that is this many terms ahead stays ahead until it has asked for votes again. */
const HEAD_START_TERMS = 4;

/** Commits commands on two servers until their logs end with a snapshot, and returns its index. */
export async function commitUntilSnapshot(cluster: DirectedCluster): Promise<number> {
  for (;;) {
    const index = await cluster.commitCommand(cluster.randomCommand(), 2, true);
    if (index % SNAPSHOT_INTERVAL === 0) return index;
  }
}

/**
 * A deposed leader gets a snapshot that ends in the middle of its stale entries, and no entry
 * follows that would replace them. If it keeps them, its log ends in an earlier term, and it cannot
 * be elected when only its own requests arrive.
 */
export async function conflictingSnapshot(cluster: DirectedCluster): Promise<void> {
  const { links, members, world } = cluster;
  await cluster.commitCommand(cluster.randomCommand(), 3, true);
  const old = await cluster.establishedLeader();
  const others = cluster.others(old);
  cluster.disconnect(old);
  for (let count = 0; count < 2 * SNAPSHOT_INTERVAL; count += 1) cluster.submit(old, "stale");
  await world.sleep(50);
  // A server that is down does not raise its term, so its return causes no election.
  cluster.crash(old);
  const leader = await cluster.establishedLeader(others);
  const term = cluster.termOf(leader);
  const index = await commitUntilSnapshot(cluster);
  cluster.restart(old);
  const hasCaughtUp = await world.until(3_000, () => members[old].applied.length >= index);
  // A later leader may have added a no-op, and a correct server that lacks it loses the election.
  if (!hasCaughtUp || cluster.ids.some((id) => cluster.termOf(id) !== term)) return;
  // The others would otherwise vote for themselves in nearly every term in which it asks them.
  for (const id of others) cluster.crash(id);
  await world.until(5_000, () => cluster.termOf(old) >= term + HEAD_START_TERMS);
  links.gate = dropping(({ from }) => from !== old);
  cluster.restart(...others);
  check(
    await world.until(10_000, () => cluster.leads(old)),
    "snapshotLog",
    `server ${old} has every entry and alone can ask for votes, but is not elected within 10 s; ` +
      `it got a snapshot at index ${index} that conflicts with its log, and if it has kept its ` +
      "later entries, their old term makes its log look out of date",
  );
  links.open();
}

/** The response to a snapshot arrives when its sender is already in a later term. */
export async function lateSnapshotResponse(cluster: DirectedCluster): Promise<void> {
  const { links, members, world } = cluster;
  await cluster.commitCommand(cluster.randomCommand(), 3, true);
  const [lagging] = cluster.others(await cluster.establishedLeader());
  cluster.crash(lagging);
  await commitUntilSnapshot(cluster);
  const leader = await cluster.establishedLeader(cluster.others(lagging));
  const [term, { snapshotBytes }] = [cluster.termOf(leader), cluster];
  cluster.restart(lagging);
  const installedBefore = members[lagging].installedSnapshots;
  const isInstalled = () => members[lagging].installedSnapshots > installedBefore;
  // Responses to probes and to chunks must pass, and a server may respond before it applies.
  links.gate = ({ to, request }, leg) =>
    to === lagging && leg === "response" && (isInstalled() || request.length >= snapshotBytes)
      ? "hold"
      : "pass";
  await world.until(2_000, isInstalled);
  await world.sleep(50);
  links.gate = dropping(({ from }) => from === leader);
  await world.until(4_000, () => cluster.termOf(leader) > term);
  links.open();
  await cluster.commitCommand(cluster.randomCommand(), 3, true);
}
