/** This module defines the directed scenarios on log replication. */

import { check, testing } from "./course_rules.ts";
import { DirectedCluster } from "./directed_cluster.ts";
import { dropping, isBetween, touches } from "./directed_links.ts";
import type { Scenario, World } from "./world.ts";

const CONFLICTING_ENTRIES = 500;
/** This exceeds the usual limits on the entries of one request. */
const SHARED_ENTRIES = 130;
/** No heartbeat is this long, in any format. */
const LONG_REQUEST_BYTES = 1_000;

function submitMany(cluster: DirectedCluster, id: number, count: number): void {
  for (let number = 0; number < count; number += 1) cluster.submit(id, cluster.randomCommand());
}

/** Gives a leader that sends one entry with each heartbeat the time to replicate a long log. */
async function awaitBacklog(cluster: DirectedCluster, ids: readonly number[]): Promise<void> {
  const { index } = cluster.submit(await cluster.establishedLeader(ids), "after the backlog");
  await cluster.world.until(60_000, () => cluster.committed(index).count >= ids.length);
}

/** The first command reaches no follower, so a conflict begins at the very start of a log. */
async function replaceFirstEntry(cluster: DirectedCluster): Promise<void> {
  const old = await cluster.establishedLeader();
  cluster.disconnect(old);
  cluster.submit(old, "lost");
  await cluster.commitCommand("replacement", 2, true);
  const next = await cluster.establishedLeader(cluster.others(old));
  cluster.disconnect(next);
  cluster.connect(old);
  await cluster.commitCommand("after the replacement", 2, true);
  cluster.connect(next);
}

/** A follower must delete the entries after a conflict, or its log later looks out of date. */
async function conflictingSuffix(world: World): Promise<void> {
  const cluster = new DirectedCluster(world, 3);
  await replaceFirstEntry(cluster);
  await cluster.commitCommand("first", 3, true);
  const old = await cluster.establishedLeader();
  cluster.disconnect(old);
  submitMany(cluster, old, 20);
  await cluster.commitCommand("second", 2, true);
  const next = await cluster.establishedLeader(cluster.others(old));
  const [third] = cluster.others(old, next);
  cluster.disconnect(third);
  cluster.connect(old);
  await cluster.commitCommand("third", 2, true);
  cluster.disconnect(next);
  cluster.connect(third);
  await cluster.commitCommand("fourth", 2, true);
}

/**
 * A new leader's first request is a heartbeat, and reaches a follower whose log is long enough but
 * has other entries.
 */
async function divergedFollower(world: World): Promise<void> {
  const cluster = new DirectedCluster(world, 3);
  await cluster.commitCommand("first", 3, true);
  const old = await cluster.establishedLeader();
  cluster.disconnect(old);
  submitMany(cluster, old, 10);
  await cluster.commitCommand("second", 2, true);
  await cluster.commitCommand("third", 2, true);
  const next = await cluster.establishedLeader(cluster.others(old));
  cluster.disconnect(next);
  cluster.connect(old);
  await cluster.establishedLeader(cluster.others(next));
  await cluster.commitCommand("fourth", 2, true);
  cluster.connect(next);
  await testing("followerCommit", () => commitBeyondRequest(cluster));
}

/**
 * A follower accepts a request that ends before its stale entry, with a commit index beyond it. The
 * request is either an empty heartbeat, which arrives while long requests are lost, or a limited
 * batch of entries that the follower has, but does not know to be committed.
 */
async function commitBeyondRequest(cluster: DirectedCluster): Promise<void> {
  const { links, world } = cluster;
  await cluster.commitCommand("fifth", 3, true);
  const old = await cluster.establishedLeader();
  links.gate = ({ from }, leg) => from === old && leg === "response" ? "drop" : "pass";
  submitMany(cluster, old, SHARED_ENTRIES);
  await world.sleep(300);
  cluster.disconnect(old);
  cluster.submit(old, "stale");
  links.gate = dropping(({ from, to, request }) =>
    from === old || (to === old && request.length >= LONG_REQUEST_BYTES)
  );
  // Random digits stay long even if a server compresses them.
  const long = Array.from({ length: LONG_REQUEST_BYTES / 2 }, () => cluster.randomCommand());
  cluster.submit(await cluster.establishedLeader(cluster.others(old)), long.join(""));
  await awaitBacklog(cluster, cluster.others(old));
  const next = await cluster.establishedLeader(cluster.others(old));
  cluster.connect(old);
  await world.sleep(500);
  // Only a later leader has to search for the conflict, and may go back further than it must.
  cluster.disconnect(next);
  await world.until(3_000, () => cluster.leader() !== null && cluster.leader() !== old);
  await world.sleep(500);
  links.open();
  await awaitBacklog(cluster, cluster.others(next));
}

/**
 * A follower misses entries of the current term, and then only it may ask for votes. With
 * `isCandidate` false, the other follower leads instead, and its first request leaves a gap.
 */
async function laggingServer(world: World, isCandidate: boolean): Promise<void> {
  const cluster = new DirectedCluster(world, 3);
  await cluster.commitCommand("first", 3, true);
  const old = await cluster.establishedLeader();
  const [lagging] = cluster.others(old);
  cluster.disconnect(lagging);
  await cluster.commitCommand("second", 2, true);
  cluster.disconnect(await cluster.establishedLeader(cluster.others(lagging)));
  cluster.connect(lagging);
  if (isCandidate) await cluster.favour(lagging);
  await cluster.commitCommand("third", 2, true);
}

/** The responses to one command arrive after the leader has appended another, which is lost. */
async function lateAcknowledgements(world: World): Promise<void> {
  const cluster = new DirectedCluster(world, 3);
  const { links } = cluster;
  await cluster.commitCommand("first", 3, true);
  const leader = await cluster.establishedLeader();
  links.gate = ({ from }, leg) => from === leader && leg === "response" ? "hold" : "pass";
  cluster.submit(leader, "second");
  await world.sleep(150);
  links.gate = dropping((call) => touches(call, leader));
  cluster.submit(leader, "third");
  links.release();
  await world.sleep(200);
  links.open();
  await cluster.commitCommand("last", 3, true);
}

/**
 * Figure 8 with three servers. An entry of an earlier term is acknowledged when the leader's log
 * already ends with one of its own term, which reaches no follower.
 */
async function oldEntryBeforeNew(world: World): Promise<void> {
  const cluster = new DirectedCluster(world, 3);
  const { links } = cluster;
  await cluster.commitCommand("first", 3, true);
  const old = await cluster.establishedLeader();
  cluster.disconnect(old);
  cluster.submit(old, "old");
  const rival = await cluster.establishedLeader(cluster.others(old));
  cluster.disconnect(rival);
  cluster.submit(rival, "other");
  cluster.connect(old);
  const leader = await cluster.establishedLeader(cluster.others(rival));
  links.gate = ({ from }, leg) => from === leader && leg === "response" ? "hold" : "pass";
  await world.sleep(150);
  cluster.disconnect(leader);
  cluster.submit(leader, "new");
  links.open();
  await world.sleep(50);
  cluster.connect(rival);
  await cluster.commitCommand("last", 2, true);
}

/**
 * One follower acknowledges entries that are then overwritten, and their leader is elected again.
 * In the second round, the acknowledgements arrive only after that election.
 */
async function electedAgain(world: World): Promise<void> {
  const cluster = new DirectedCluster(world, 5);
  const { links } = cluster;
  for (const isResponseLate of [false, true]) {
    await cluster.commitCommand(cluster.randomCommand(), 5, true);
    const old = await cluster.establishedLeader();
    const [follower, witness] = cluster.others(old);
    links.gate = (call, leg) => {
      if (!isBetween(call, old, follower)) return touches(call, old) ? "drop" : "pass";
      return isResponseLate && leg === "response" ? "hold" : "pass";
    };
    submitMany(cluster, old, 20);
    await world.sleep(200);
    cluster.disconnect(old, follower);
    links.gate = () => "pass";
    await cluster.commitCommand(cluster.randomCommand(), 3, true);
    cluster.connect(old, follower);
    await cluster.commitCommand(cluster.randomCommand(), 5, true);
    links.gate = dropping(({ from }) => from !== old);
    if (await world.until(10_000, () => cluster.leads(old))) {
      await world.sleep(150);
      links.gate = dropping((call) => !isBetween(call, old, witness));
      links.release();
      await world.sleep(5);
      cluster.submit(old, cluster.randomCommand());
      await world.sleep(500);
    }
    links.open();
  }
}

/** Links drop, hold and repeat messages in one direction, while every leader gets commands. */
async function hostileLinks(world: World): Promise<void> {
  const { random } = world;
  const cluster = new DirectedCluster(world, random.pick([3, 5]));
  const { ids, links } = cluster;
  // A link of the kind `request` or `response` holds those messages.
  const kinds = ["pass", "pass", "pass", "drop", "request", "response"];
  for (let round = 0; round < 40; round += 1) {
    const table = ids.map(() => ids.map(() => random.pick(kinds)));
    const muted = random.chance(0.4) ? cluster.leader() : null;
    links.gate = ({ from, to }, leg) => {
      const kind = from === muted ? random.pick(["drop", "drop", "request"]) : table[from][to];
      return kind === "drop" ? "drop" : kind === leg ? "hold" : "pass";
    };
    for (let step = random.between(1, 12); step > 0; step -= 1) {
      for (const id of ids) if (cluster.leads(id)) cluster.submit(id, cluster.randomCommand());
      if (random.chance(0.3)) links.release(() => random.chance(0.3));
      if (links.delivered.length > 0) cluster.repeat(random.pick(links.delivered.slice(-200)));
      await world.sleep(random.below(200));
    }
  }
  links.open();
  await awaitBacklog(cluster, ids);
  await cluster.commitCommand("last", ids.length, true);
}

/**
 * A new leader has to find where a follower's long conflicting suffix begins. Only the requests
 * until the follower applies its first new entry count, so that small batches are no disadvantage.
 */
async function longConflict(world: World): Promise<void> {
  const cluster = new DirectedCluster(world, 3);
  const { links, members } = cluster;
  await cluster.commitCommand("first", 3, true);
  const old = await cluster.establishedLeader();
  cluster.disconnect(old);
  submitMany(cluster, old, CONFLICTING_ENTRIES);
  const next = await cluster.establishedLeader(cluster.others(old));
  for (let count = 0; count < CONFLICTING_ENTRIES; count += 10) {
    submitMany(cluster, next, 10);
    await world.sleep(20);
  }
  await awaitBacklog(cluster, cluster.others(old));
  await cluster.commitCommand("second", 2, true);
  cluster.disconnect(await cluster.establishedLeader(cluster.others(old)));
  cluster.connect(old);
  links.latencyMs = 20;
  const [callsBefore, appliedBefore] = [links.delivered.length, members[old].applied.length];
  const requests = () => links.delivered.slice(callsBefore).filter(({ to }) => to === old).length;
  const isRepaired = () => members[old].applied.length > appliedBefore;
  let commandTerm = cluster.termOf(old);
  await world.until(20_000, () => {
    // Figure 2 lets a leader put off the repair until it has an entry to send.
    const leader = cluster.leader();
    if (leader !== null && cluster.termOf(leader) > commandTerm) {
      commandTerm = cluster.termOf(leader);
      submitMany(cluster, leader, 1);
    }
    return isRepaired() || requests() >= CONFLICTING_ENTRIES / 2;
  });
  check(
    isRepaired(),
    "fastBacktracking",
    `server ${old} has ${CONFLICTING_ENTRIES} conflicting entries of one term, and has applied ` +
      `none of the leader's after ${requests()} requests`,
  );
}

export const directedLogs: readonly Scenario[] = [
  { name: "a lagging candidate", rule: "upToDate", run: (world) => laggingServer(world, true) },
  {
    name: "a lagging follower",
    rule: "consistencyCheck",
    run: (world) => laggingServer(world, false),
  },
  { name: "a diverged follower", rule: "consistencyCheck", run: divergedFollower },
  { name: "a conflicting suffix", rule: "conflicts", run: conflictingSuffix },
  { name: "late acknowledgements", rule: "matchIndex", run: lateAcknowledgements },
  { name: "an old entry before a new one", rule: "oldTermCommit", run: oldEntryBeforeNew },
  { name: "elected again", rule: "leaderState", run: electedAgain },
  { name: "hostile links", rule: "keepMatching", run: hostileLinks },
  { name: "a long conflict", rule: "fastBacktracking", run: longConflict },
];
