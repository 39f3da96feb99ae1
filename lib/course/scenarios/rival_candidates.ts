/** This module defines the directed scenarios in which two servers are candidates of one term. */

import { check, testing } from "./course_rules.ts";
import { DirectedCluster } from "./directed_cluster.ts";
import { dropping } from "./directed_links.ts";
import type { World } from "./world.ts";

/** The time within which every timer of an election is expected to fire. */
const TIMER_LIMIT_MS = 3_000;
/** A heartbeat of this age is younger than the paper's shortest election timeout of 150 ms. */
const RECENT_MS = 120;

interface Rivals {
  readonly first: number;
  readonly second: number;
  readonly voter: number;
}

/**
 * Silences the leader, and holds the requests of its followers until both are candidates of one
 * term. Returns null if that does not happen.
 */
async function holdRivals(cluster: DirectedCluster): Promise<Rivals | null> {
  const { links, world } = cluster;
  const voter = await cluster.establishedLeader();
  const oldTerm = cluster.termOf(voter);
  const [first, second] = world.random.shuffled(cluster.others(voter));
  links.gate = ({ from, term }) => from === voter ? "drop" : term > oldTerm ? "hold" : "pass";
  const isAsking = (id: number) =>
    links.heldCalls.some(({ from, term }) => from === id && term === cluster.termOf(id));
  const areRivals = () =>
    isAsking(first) && isAsking(second) && cluster.termOf(first) === cluster.termOf(second);
  return await world.until(TIMER_LIMIT_MS, areRivals) ? { first, second, voter } : null;
}

/**
 * Two candidates of one term ask in turn, and the second does not hear that the first has won. In
 * every other round, the third server does hear it. With `restarts`, that voter or the first
 * candidate restarts before the second asks.
 */
async function askInTurn(cluster: DirectedCluster, restarts: boolean): Promise<void> {
  const { links, world } = cluster;
  for (let round = 0; round < 4; round += 1) {
    const rivals = await holdRivals(cluster);
    if (rivals !== null) {
      const { first, second, voter } = rivals;
      const isVoterTold = round % 2 === 0;
      links.gate = ({ from, to }, leg) =>
        leg === "response" || (isVoterTold && from === first && to === voter) ? "pass" : "hold";
      links.release(({ from }) => from === first);
      await world.sleep(5);
      if (restarts) cluster.restart(round < 2 ? voter : first);
      links.release(({ from }) => from === second);
      await world.sleep(5);
    }
    links.open();
  }
}

/**
 * A leader loses its majority, and may step down within its term. A server that has not heard of
 * that term then asks for its vote. Both wait for their own timers, so each round uses the times
 * that it has measured to make the second a candidate just when the first steps down.
 */
async function askAfterSteppingDown(cluster: DirectedCluster): Promise<void> {
  const { links, world } = cluster;
  let stepDownMs = 0;
  for (let round = 0; round < 5; round += 1) {
    const voter = await cluster.establishedLeader();
    const [first, second] = world.random.shuffled(cluster.others(voter));
    const heartbeat = links.delivered.findLast(({ from, to }) => from === voter && to === second);
    const silencedMs = world.nowMs;
    links.gate = dropping(({ from, to }) => to === first || (from === first && to === second));
    const hasWon = await world.until(TIMER_LIMIT_MS, () => cluster.leads(first));
    const electedMs = world.nowMs;
    // A server is a candidate of the next term from one to two timeouts after its last heartbeat.
    const lastHeartbeatMs = electedMs + stepDownMs - 1.5 * (electedMs - silencedMs);
    links.gate = ({ from, to, term }) =>
      from === second && to === first && term <= cluster.termOf(first) ? "hold" : "drop";
    while (hasWon && heartbeat !== undefined && world.nowMs < lastHeartbeatMs) {
      cluster.repeat(heartbeat);
      await world.sleep(50);
    }
    const hasSteppedDown = hasWon && await world.until(TIMER_LIMIT_MS, () => !cluster.leads(first));
    stepDownMs = world.nowMs - electedMs;
    if (hasSteppedDown) {
      links.gate = dropping(({ from, to }) => from !== second || to !== first);
      links.release();
      await world.until(1_000, () => cluster.leads(second));
    }
    links.open();
    if (!hasSteppedDown) return;
  }
}

/** A candidate loses, and hears from the winner. If it goes on campaigning, it deposes the winner. */
async function loseElection(cluster: DirectedCluster): Promise<void> {
  const { links, world } = cluster;
  for (let round = 0; round < 2; round += 1) {
    const rivals = await holdRivals(cluster);
    if (rivals !== null) {
      const { first: winner, second: loser } = rivals;
      const term = cluster.termOf(loser);
      const heardMs: number[] = [];
      links.gate = ({ from, to }, leg) => {
        const isHeard = from === winner && to === loser && leg === "response";
        if (isHeard && cluster.termOf(loser) === term) heardMs.push(world.nowMs);
        return "pass";
      };
      links.release(({ from }) => from === winner);
      await world.sleep(5);
      links.release();
      await world.sleep(5);
      // The requests so far may have asked for a vote.
      heardMs.length = 0;
      if (cluster.leads(winner)) await checkFollows(cluster, loser, term, heardMs);
    }
    links.open();
  }
}

/** `heardMs` grows by the time of each request of the leader that `loser` answers in `term`. */
async function checkFollows(
  cluster: DirectedCluster,
  loser: number,
  term: number,
  heardMs: readonly number[],
): Promise<void> {
  const { links, world } = cluster;
  const nextElection = () =>
    links.delivered.find((call) => call.term > term && call.term < Infinity);
  await world.until(TIMER_LIMIT_MS, () => nextElection() !== undefined);
  // The first heartbeat may coincide with the timeout, and a silent leader is rightly replaced.
  const hasLeader = heardMs.length >= 2 && world.nowMs - heardMs.at(-1)! <= RECENT_MS;
  check(
    !hasLeader || nextElection()?.from !== loser,
    "candidateFollows",
    `server ${loser} has lost the election of term ${term} and receives the winner's heartbeats, ` +
      "but starts another election",
  );
}

export async function twoCandidates(world: World): Promise<void> {
  const cluster = new DirectedCluster(world, 3);
  await askInTurn(cluster, false);
  await askAfterSteppingDown(cluster);
  await testing("candidateFollows", () => loseElection(cluster));
}

export function twoCandidatesAndRestart(world: World): Promise<void> {
  return askInTurn(new DirectedCluster(world, 3), true);
}
