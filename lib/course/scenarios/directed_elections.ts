/** This module defines the directed scenarios on votes and terms, with and without restarts. */

import type { Timer } from "../../base/time/clock.ts";
import { check } from "./course_rules.ts";
import { DirectedCluster } from "./directed_cluster.ts";
import { dropping, isBetween, touches } from "./directed_links.ts";
import { twoCandidates, twoCandidatesAndRestart } from "./rival_candidates.ts";
import type { Call } from "./tap.ts";
import type { Scenario, World } from "./world.ts";

/** Four servers are isolated and then split in half, so that their first elections all fail. */
async function evenSplit(world: World): Promise<void> {
  const cluster = new DirectedCluster(world, 4);
  cluster.links.gate = () => "drop";
  await world.sleep(2_000);
  cluster.links.gate = dropping(({ from, to }) => from % 2 !== to % 2);
  await world.sleep(3_000);
  cluster.links.open();
  await cluster.establishedLeader();
}

/** A candidate receives the votes of one term only when it is a candidate of the next. */
async function lateVotes(world: World): Promise<void> {
  const cluster = new DirectedCluster(world, 3);
  const { links } = cluster;
  for (let round = 0; round < 2; round += 1) {
    const old = await cluster.establishedLeader();
    const oldTerm = cluster.termOf(old);
    let first: Call | null = null;
    links.gate = (call, leg) => {
      if (call.term === oldTerm) return call.from === old ? "drop" : "pass";
      first ??= call;
      if (call.from !== first.from || call.term !== first.term) return "drop";
      return leg === "response" ? "hold" : "pass";
    };
    await world.until(4_000, () => first !== null && cluster.termOf(first.from) > first.term);
    links.release();
    await world.sleep(20);
    links.open();
  }
  await voteAfterLaterTerm(cluster);
}

/** A candidate receives the deciding vote just after another server has told it of a later term. */
async function voteAfterLaterTerm(cluster: DirectedCluster): Promise<void> {
  const { links, world } = cluster;
  const voter = await cluster.establishedLeader();
  const term = cluster.termOf(voter) + 1;
  const [candidate, ahead] = cluster.others(voter);
  links.gate = ({ from, to }) => from === ahead ? "hold" : to === ahead ? "drop" : "pass";
  await world.until(5_000, () => cluster.termOf(ahead) > term);
  links.gate = ({ from }, leg) => from === voter ? "drop" : leg === "request" ? "hold" : "pass";
  await world.until(3_000, () => cluster.termOf(candidate) >= term);
  links.release(({ from, to }) => from === ahead && to === candidate);
  await world.sleep(5);
  links.release(({ from, to }) => from === candidate && to === voter);
  await world.sleep(20);
}

/** Repeats the first few requests of each link and term, if the receiver has left that term. */
function repeatOldRequests(cluster: DirectedCluster): void {
  const old = cluster.links.delivered.filter(({ to, term }) => term < cluster.termOf(to));
  const groups = Map.groupBy(old, ({ from, to, term }) => `${from} ${to} ${term}`);
  for (const calls of groups.values()) calls.slice(0, 2).forEach((call) => cluster.repeat(call));
}

/** Requests of earlier terms arrive again. They neither depose a leader nor delay an election. */
async function oldMessages(world: World): Promise<void> {
  const cluster = new DirectedCluster(world, 3);
  for (let round = 0; round < 5; round += 1) {
    const leader = await cluster.establishedLeader();
    const term = cluster.termOf(leader);
    repeatOldRequests(cluster);
    await world.sleep(1);
    check(
      cluster.leads(leader) || cluster.ids.some((id) => cluster.termOf(id) > term),
      "staleRequests",
      `server ${leader} stops leading term ${term} because of a request of an earlier term`,
    );
    cluster.links.gate = dropping((call) => touches(call, leader));
    const repeatLater = (): Timer =>
      world.clock.after(140, () => {
        repeatOldRequests(cluster);
        timer = repeatLater();
      });
    let timer = repeatLater();
    const circumstance = ", while requests of earlier terms kept arriving";
    await cluster.establishedLeader(cluster.others(leader), "staleRequests", circumstance);
    timer.cancel();
    cluster.links.open();
  }
}

/** A deposed leader reaches no server, but receives the heartbeats of its successor. */
async function missedTerm(world: World): Promise<void> {
  const cluster = new DirectedCluster(world, 3);
  const old = await cluster.establishedLeader();
  cluster.links.gate = dropping((call) => touches(call, old));
  const term = cluster.termOf(await cluster.establishedLeader(cluster.others(old)));
  cluster.links.gate = dropping(({ from }) => from === old);
  check(
    await world.until(5_000, () => cluster.termOf(old) >= term),
    "higherTerm",
    `server ${old} has not adopted term ${term} after 5 s of heartbeats of that term`,
  );
}

/** A deposed leader reaches only a follower, whose responses carry the new term. */
async function deposedLeader(world: World): Promise<void> {
  const cluster = new DirectedCluster(world, 3);
  const { links } = cluster;
  const old = await cluster.establishedLeader();
  const term = cluster.termOf(old);
  links.gate = dropping((call) => touches(call, old));
  const next = await cluster.establishedLeader(cluster.others(old));
  links.gate = dropping((call) => isBetween(call, old, next));
  check(
    await world.until(5_000, () => !cluster.leads(old) || cluster.termOf(old) > term),
    "higherTerm",
    `server ${old} still leads term ${term} after 5 s of responses from a server of a later term`,
  );
  links.gate = dropping((call) => touches(call, old));
  await world.sleep(5);
  let hasAsked = false;
  links.gate = (call) => {
    hasAsked ||= call.from === old;
    return touches(call, old) ? "drop" : "pass";
  };
  check(
    await world.until(5_000, () => hasAsked),
    "electionTimer",
    `server ${old} has stepped down and hears from no leader, but starts no election within 5 s`,
  );
}

/** A server learns a term only from heartbeats, crashes, and is asked again. */
async function learnedTerm(world: World): Promise<void> {
  const cluster = new DirectedCluster(world, 5);
  const old = await cluster.establishedLeader();
  const [absent] = cluster.others(old);
  cluster.crash(absent);
  cluster.disconnect(old);
  await cluster.establishedLeader(cluster.others(old, absent));
  for (let count = 0; count < 2; count += 1) {
    cluster.restart(absent);
    await world.sleep(400);
  }
}

export const directedElections: readonly Scenario[] = [
  { name: "an even split", rule: "majorityVotes", run: evenSplit },
  { name: "late votes", rule: "staleResponses", run: lateVotes },
  { name: "two candidates", rule: "oneVote", run: twoCandidates },
  { name: "old messages", rule: "staleRequests", run: oldMessages },
  { name: "a missed term", rule: "higherTerm", run: missedTerm },
  { name: "a deposed leader", rule: "higherTerm", run: deposedLeader },
];

export const directedRestarts: readonly Scenario[] = [
  { name: "two candidates and a restart", rule: "durable", run: twoCandidatesAndRestart },
  { name: "a learned term", rule: "durable", run: learnedTerm },
];
