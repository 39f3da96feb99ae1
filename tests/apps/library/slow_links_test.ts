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
