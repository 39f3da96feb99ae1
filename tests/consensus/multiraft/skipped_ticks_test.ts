/** These tests check that a host skips the ticks that have no work, and delays no other. */

import { assert } from "@std/assert";
import { withLeader } from "./cluster.ts";

/** Returns the times of a node's ticks from now on. */
function recordTicks(cluster, { host }): number[] {
  const [times, tick] = [[], host.tick.bind(host)];
  host.tick = () => (times.push(cluster.nowMs), tick());
  return times;
}

async function writeEvery20Ms(cluster, leader, count: number): Promise<void> {
  for (let at = 0; at < count; at += 1) {
    await cluster.put(leader, "x");
    await cluster.run(20);
  }
}

Deno.test("a trickle of writes needs few ticks, but one in each heartbeat interval", async () => {
  const { cluster, leader } = await withLeader();
  await writeEvery20Ms(cluster, leader, 10);
  const ticks = cluster.nodes.map((node) => recordTicks(cluster, node));
  await writeEvery20Ms(cluster, leader, 50);
  for (const times of ticks) {
    const gaps = times.slice(1).map((time, at) => time - times[at]);
    assert(Math.max(...gaps) < 51, `a gap of ${Math.max(...gaps)} ms`);
    assert((times.at(-1) - times[0]) / gaps.length > 25, `${times.length} ticks`);
  }
});

Deno.test("a deadline that arises between two ticks is met within one tick interval", async () => {
  for (let offsetMs = 0; offsetMs < 50; offsetMs += 7) {
    const { cluster, leader } = await withLeader();
    await writeEvery20Ms(cluster, leader, 5);
    await cluster.run(offsetMs);
    const [follower] = cluster.others(leader);
    const replica = cluster.replica(follower);
    const [ticks, startMs] = [recordTicks(cluster, follower), cluster.nowMs];
    replica.step({ kind: "peer_unreachable", peer: leader.id });
    const dueInMs = Math.max(0, replica.nextTickMs - follower.host.options.clock.monotonicMs());
    await cluster.run(dueInMs + 11);
    assert(dueInMs < 20 && ticks.some((time) => time >= startMs + dueInMs), `${dueInMs}: ${ticks}`);
    assert(follower.host.pausedMs === 0, "a skipped tick is no pause");
  }
});
