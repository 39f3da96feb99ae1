/** These tests forward commands from a follower over slow or dead links, on virtual time. */

import { assert, assertEquals } from "@std/assert";
import { pay } from "./cluster.ts";
import { VirtualCluster } from "./virtual_cluster.ts";

Deno.test("at 4 MB/s, each of a follower's large commands crosses each link only once", async () => {
  const cluster = await VirtualCluster.started(1);
  const [leader, follower] = cluster.byRole();
  const [count, bytes] = [24, 500_000];
  const command = { ...pay(1), padding: "x".repeat(bytes) };
  [cluster.bytesPerMs, cluster.sentBytes] = [4_000, 0];
  await cluster.call(
    follower,
    (node) => Promise.all(Array.from({ length: count }, () => node.propose(command))),
  );
  assertEquals(cluster.status(leader).sequence, 3 + count);
  assert(cluster.sentBytes < 3 * (count + 1) * bytes, `${cluster.sentBytes} bytes were sent`);
});

const LARGE_BYTES = 250_000;

/** Proposes a large command every `gapMs`, and returns the code and the time of each outcome. */
function proposeLarge(cluster, name, count, gapMs, timeoutMs) {
  const { node, process } = cluster.runs[name];
  const command = { ...pay(1), padding: "x".repeat(LARGE_BYTES) };
  const startMs = cluster.nowMs;
  return Promise.all(Array.from({ length: count }, async (_, at) => {
    await new Promise((resolve) => process.after(at * gapMs, "load", resolve));
    const code = await node.propose(command, { timeoutMs }).then(() => "ok", ({ code }) => code);
    return { code, atMs: cluster.nowMs - startMs };
  }));
}

const countOf = (outcomes, code) => outcomes.filter((one) => one.code === code).length;

Deno.test("the commands of a burst that cannot finish in time are not sent", async () => {
  const cluster = await VirtualCluster.started(1);
  const [leader, follower] = cluster.byRole();
  cluster.bytesPerMs = 4_000;
  const outcomes = await cluster.settle(proposeLarge(cluster, follower, 80, 2, 3_000));
  await cluster.call(follower, (node) => node.propose(pay(1), { timeoutMs: 500 }));
  const [successes, unknown] = [countOf(outcomes, "ok"), countOf(outcomes, "outcome_unknown")];
  assert(successes >= 36 && unknown <= 2, `${successes} succeeded, and ${unknown} are unknown`);
  assertEquals(countOf(outcomes, "unavailable"), 80 - successes - unknown);
  assert(cluster.status(leader).sequence <= 4 + successes + unknown);
});

// A full window takes longer than the shortest of these timeouts.
for (const [role, timeoutMs] of [["leader", 4_000], ["follower", 4_000], ["follower", 800]]) {
  Deno.test(`at twice a link's capacity, a ${role} fills it with commands of ${timeoutMs} ms`, async () => {
    const cluster = await VirtualCluster.started(1);
    const name = cluster.byRole()[role === "leader" ? 0 : 1];
    cluster.bytesPerMs = 2_000;
    const outcomes = await cluster.settle(proposeLarge(cluster, name, 240, 62.5, timeoutMs));
    // The link carries 40 commands in these five seconds.
    const late = outcomes.filter(({ atMs }) => atMs >= 10_000 && atMs < 15_000);
    assert(countOf(late, "ok") >= 34, `${countOf(late, "ok")} succeeded`);
    await cluster.call(name, (node) => node.propose(pay(1), { timeoutMs: 1_500 }));
  });
}

Deno.test("a burst on a fast link succeeds although a pause has taken most of its time", async () => {
  const cluster = await VirtualCluster.started(1);
  const [leader, follower] = cluster.byRole();
  const { process } = cluster.runs[leader];
  process.after(0, "pause", () => process.block(700));
  const outcomes = await cluster.settle(proposeLarge(cluster, follower, 30, 1, 1_200));
  assertEquals(countOf(outcomes, "ok"), 30);
});

Deno.test("a command reaches a new leader without waiting for its timeout at the old one", async () => {
  for (const seed of [1, 2, 3]) {
    const cluster = await VirtualCluster.started(seed);
    const [leader, ...others] = cluster.byRole();
    cluster.crash(leader, "power");
    // The followers still believe in the old leader, and do so for much less than that timeout.
    await cluster.run(900);
    const proposals = Promise.all(others.map((name) => cluster.runs[name].node.propose(pay(1))));
    const leads = (name) => cluster.status(name).role === "leader";
    await cluster.until("another member leads", () => others.some(leads));
    await cluster.settle(proposals, 100);
  }
});
