/** The first of two servers is the only voter, and waits for the second while that is in sync. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { statusLines } from "../../lib/cli/shared/cluster_view.ts";
import { explainCluster } from "../../lib/monitor/explain/cluster.ts";
import { VirtualCluster } from "../support/virtual_cluster.ts";
import { readEvidence, serversOptions, startServer } from "./virtual_servers.ts";

const TIME_TO_DEAD_MS = 10_000;

async function twoServers(seed: number) {
  const cluster = await VirtualCluster.start(seed, serversOptions(1));
  for (const topic of ["a", "b"]) await cluster.settle(cluster.createTopic(topic));
  startServer(cluster, 2);
  await cluster.run(20_000);
  const [first, second] = cluster.deployment.brokers;
  const producer = cluster.program.client.producer();
  return {
    cluster,
    first,
    second,
    /** Returns the virtual time that the write has taken. */
    async write(topic: string, value: string | Uint8Array = "m") {
      const startMs = cluster.nowMs;
      await cluster.settle(producer.send(topic, { value }));
      return cluster.nowMs - startMs;
    },
    /** Returns the groups in which the first server has committed what the second has not synced. */
    unprotected: () =>
      first.replicas().filter(({ group, raft }) =>
        raft.commitIndex > second.replica(group)!.status().synced
      ).map(({ group }) => group),
    async report() {
      const evidence = await cluster.settle(readEvidence(cluster));
      const [line] = statusLines(evidence.status, false, Infinity, null, evidence.contacts);
      return { line, codes: explainCluster(evidence).map(({ code }) => code) };
    },
  };
}

Deno.test("both servers have synced each acknowledged write, also after idle hours and a restart", async () => {
  for (let seed = 1; seed <= 3; seed += 1) {
    const { cluster, first, second, write, unprotected } = await twoServers(seed);
    for (const pauseMs of [0, 50, 3 * TIME_TO_DEAD_MS, "restart"] as const) {
      if (pauseMs !== "restart") await cluster.run(pauseMs);
      second.process.pause();
      if (pauseMs === "restart") {
        first.stop("kill");
        first.start();
      }
      cluster.program.clock.after(3_000, () => second.process.resume());
      assert(await write("a") >= 3_000, `the write waits, after ${pauseMs}`);
      assertEquals(unprotected(), []);
    }
  }
});

Deno.test("the first write to a new topic waits for the second server", async () => {
  const { cluster, second, write, unprotected } = await twoServers(7);
  await cluster.settle(cluster.createTopic("new"));
  second.process.pause();
  cluster.program.clock.after(3_000, () => second.process.resume());
  assert(await write("new") >= 3_000);
  assertEquals(unprotected(), []);
});

Deno.test("a server that hangs delays one write, and the status says so until it has caught up", async () => {
  const { cluster, second, write, unprotected, report } = await twoServers(4);
  assertStringIncludes((await report()).line, "all have 2 replicas");
  second.process.pause();
  const waitedMs = await write("a");
  assert(waitedMs > TIME_TO_DEAD_MS - 2_000 && waitedMs < TIME_TO_DEAD_MS + 1_000, `${waitedMs}`);
  assert(await write("b") < 1_000, "another partition does not wait again");
  const { line, codes } = await report();
  assertStringIncludes(line, "TROUBLE: s1 acknowledges writes alone");
  assert(!line.includes("2 replicas"), line);
  assert(codes.includes("replica_out_of_sync"), codes.join());
  second.process.resume();
  await cluster.run(5_000);
  assertStringIncludes((await report()).line, "all have 2 replicas");
  second.process.pause();
  cluster.program.clock.after(2_000, () => second.process.resume());
  assert(await write("a") >= 2_000, "the second server is in sync again");
  assertEquals(unprotected(), []);
});

Deno.test("a full disk on the second server delays one write, and not one of each partition", async () => {
  const { cluster, second, write, unprotected, report } = await twoServers(8);
  const large = Uint8Array.from({ length: 500_000 }, () => cluster.random.below(256));
  second.disk.fill(0);
  let waitedMs = 0;
  for (const topic of "abababab") waitedMs += await write(topic, large);
  assert(waitedMs >= TIME_TO_DEAD_MS && waitedMs < 1.5 * TIME_TO_DEAD_MS, `${waitedMs}`);
  assertStringIncludes((await report()).line, "s1 acknowledges writes alone");
  second.disk.setCapacity(null);
  await cluster.run(5_000);
  assertStringIncludes((await report()).line, "all have 2 replicas");
  second.process.pause();
  cluster.program.clock.after(2_000, () => second.process.resume());
  assert(await write("b") >= 2_000, "the second server is in sync again");
  assertEquals(unprotected(), []);
});

Deno.test("writes do not wait for a server whose process has ended", async () => {
  for (const isWaiting of [false, true]) {
    const { cluster, second, write } = await twoServers(5);
    if (isWaiting) second.process.pause();
    cluster.program.clock.after(isWaiting ? 500 : 0, () => second.stop("kill"));
    assert(await write("a") < 2_000);
    assert(await write("b") < 1_000);
  }
});

Deno.test("a second server catches up under a steady load, and then protects each write", async () => {
  const { cluster, second, write, unprotected } = await twoServers(6);
  second.stop("kill");
  for (let count = 0; count < 200; count += 1) await write("a");
  second.start();
  for (const untilMs = cluster.nowMs + 3_000; cluster.nowMs < untilMs;) await write("a");
  for (let count = 0; count < 50; count += 1) {
    await write("a");
    assertEquals(unprotected(), []);
  }
});
