/** These tests check that leaderships move only to a server that can do the work better. */

import { assert, assertEquals } from "@std/assert";
import { sleep } from "../../lib/base/time/clock.ts";
import { HalfBrokenWorld } from "./half_broken_world.ts";

const SERVERS = ["s1", "s2", "s3"];

/** Starts a cluster in which every server writes all the time. */
async function startWriting(seed: number) {
  const world = await HalfBrokenWorld.start(seed);
  const { cluster, client } = world;
  await cluster.settle(client.createTopic("t", { partitions: 3 }));
  await cluster.settle(client.queue("q").add(0));
  await cluster.until("the leaders have settled", () => world.isBalanced());
  void (async () => {
    for (;; await sleep(cluster.program.clock, 200)) await client.queue("q").add(1).catch(() => {});
  })();
  await cluster.run(2_000);
  return world;
}

/** Returns a list that receives the target of every transfer that these servers start. */
function recordTransfers(world: HalfBrokenWorld, names: string[]): string[] {
  const transfers: string[] = [];
  for (const name of names) {
    for (const replica of world.machine(name).replicas()) {
      const transfer = replica.transferLeadership.bind(replica);
      replica.transferLeadership = (to) => {
        transfers.push(replica.raft.membership.nodes[to].name);
        transfer(to);
      };
    }
  }
  return transfers;
}

Deno.test("no leadership moves while all disks become slow and then fast again", async () => {
  const world = await startWriting(1);
  const transfers = recordTransfers(world, SERVERS);
  const setSlow = async (extraMs: number, staggerMs: number) => {
    for (const name of SERVERS) {
      world.machine(name).disk.setSlow(extraMs);
      await world.cluster.run(staggerMs);
    }
    await world.cluster.run(12_000);
  };
  await setSlow(260, 1_000);
  const { findings } = await world.diagnose();
  assertEquals(findings.map(({ code }) => code), ["disk_slow", "disk_slow", "disk_slow"]);
  assertEquals(findings.filter(({ text }) => text.includes("leaderships")), []);
  await setSlow(0, 500);
  assertEquals(transfers, []);
});

Deno.test("a slow server keeps its leaderships while the majority needs its disk", async () => {
  const world = await startWriting(2);
  world.machine("s2").stop("kill");
  await world.cluster.run(4_000);
  const transfers = recordTransfers(world, ["s1"]);
  world.machine("s1").disk.setSlow(260);
  await world.cluster.run(12_000);
  assert(world.machine("s1").server.fitness.report().penalty > 1);
  assertEquals(transfers, []);
});

Deno.test("the others keep their leaderships while a restarted server cannot be dialled", async () => {
  const world = await startWriting(3);
  const { cluster, cluster: { deployment: { links } } } = world;
  await cluster.settle(world.machine("s1").stopGracefully());
  const transfers = recordTransfers(world, ["s2", "s3"]);
  // This happens in Kubernetes until the name of a new pod resolves to its new address.
  for (const name of ["s2", "s3"]) links.refuse(name, "s1");
  world.machine("s1").start();
  await cluster.run(15_000);
  assertEquals(transfers, []);
  links.heal();
  await cluster.run(15_000);
  await cluster.until("the leaderships return", () => world.isBalanced());
  assertEquals(new Set(transfers), new Set(["s1"]));
});

const FAULTS = {
  full: (disk) => disk.fill(0),
  slow: (disk) => disk.setSlow(260),
};

for (const [fault, inject] of Object.entries(FAULTS)) {
  Deno.test(`a server that stops gives no leadership to one whose disk is ${fault}`, async () => {
    const world = await startWriting(4);
    inject(world.machine("s1").disk);
    await world.cluster.run(10_000);
    assertEquals(world.ledBy("s1"), 0);
    const transfers = recordTransfers(world, ["s2"]);
    await world.cluster.settle(world.machine("s2").stopGracefully());
    assertEquals(new Set(transfers), new Set(["s3"]));
  });
}
