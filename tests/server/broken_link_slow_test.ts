/** These tests check that work continues, and that `explain` says why, while a link stays broken. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { IS_FULL_SWEEP, sweepCases } from "../runner/sweeps.ts";
import { HalfBrokenWorld, LAYOUTS } from "./half_broken_world.ts";

const FAULTS = {
  "drops packets": ({ links }, a, b) => links.isolate(a, [b]),
  "drops packets in one direction": ({ links }, a, b) => links.cut(a, b),
  "refuses connections": ({ links, streams }, a, b) => {
    links.refuse(a, b);
    links.refuse(b, a);
    streams.reset(a, b);
  },
  "refuses connections in one direction": ({ links, streams }, a, b) => {
    links.refuse(a, b);
    streams.reset(a, b);
  },
};

function followers(world: HalfBrokenWorld): string[] {
  return world.cluster.deployment.managers.map(({ name }) => name)
    .filter((name) => name !== world.managersLeader);
}

async function checkBrokenLink(world: HalfBrokenWorld, fault: string, a: string, b: string) {
  FAULTS[fault](world.cluster.deployment, a, b);
  await world.requireRecovery();
  const { findings, codes, status } = await world.diagnose();
  const ends = [a, b].sort();
  assertEquals(codes, ["link_broken"]);
  assertStringIncludes(findings[0].text, `between ${ends.join(" and ")}`);
  assertEquals([status.state, status.brokenLinks], ["trouble", [ends]]);
  assertEquals(status.faultTolerance.anyServerMayFail, false);
  const terms = world.terms();
  await world.cluster.run(8_000);
  assertEquals(world.terms(), terms, "no leadership moves while nothing changes");
}

async function checkRepair(world: HalfBrokenWorld) {
  world.cluster.deployment.links.heal();
  await world.cluster.run(22_000);
  await world.cluster.until("the leaderships return", () => world.isBalanced(), 15_000);
  assertEquals((await world.diagnose()).codes, []);
}

const CASES = [
  ["drops packets", "two followers of the managers", (world) => followers(world)],
  ["drops packets in one direction", "the managers' leader and a follower", (world) => [
    world.managersLeader,
    followers(world)[0],
  ]],
  ["refuses connections", "the managers' leader and a follower", (world) => [
    world.managersLeader,
    followers(world)[0],
  ]],
  ["refuses connections in one direction", "a follower and the managers' leader", (world) => [
    followers(world)[0],
    world.managersLeader,
  ]],
];

const sampled = sweepCases([...CASES.entries()], ([seed]) => seed === 0);

for (const [seed, [fault, description, endsOf]] of sampled) {
  Deno.test(`work continues while the link of ${description} ${fault}`, async () => {
    const world = await HalfBrokenWorld.start(seed);
    await world.startWork();
    const [a, b] = endsOf(world);
    await checkBrokenLink(world, fault, a, b);
    assertEquals([world.ledBy(a), world.ledBy(b)], [0, 0]);
    world.slowDown();
    if (seed === 0) await checkRepair(world);
  });
}

// CI checks this fault among three servers.
if (IS_FULL_SWEEP) {
  Deno.test("work continues with a broken link among five servers", async () => {
    const world = await HalfBrokenWorld.start(5, LAYOUTS.five);
    await world.startWork();
    await checkBrokenLink(world, "drops packets", world.managersLeader, followers(world)[3]);
  });
}

Deno.test("work continues with broken links between separate managers and brokers", async () => {
  const world = await HalfBrokenWorld.start(6, LAYOUTS.separate);
  await world.startWork();
  const leader = world.managersLeader;
  await checkBrokenLink(world, "drops packets", leader, "b1");
  assert(world.managersLeader !== leader);
  if (IS_FULL_SWEEP) {
    await checkRepair(world);
    await checkBrokenLink(world, "drops packets", "b1", "b2");
  }
});

Deno.test("a link that flaps is named, and its ends are not given leaderships back", async () => {
  const world = await HalfBrokenWorld.start(7);
  const { cluster, cluster: { deployment } } = world;
  await cluster.settle(world.client.createTopic("t", { partitions: 3 }));
  await cluster.until("the leaders have settled", () => world.isBalanced());
  const flap = async (downMs: number, upMs: number) => {
    FAULTS["refuses connections"](deployment, "s1", "s2");
    await cluster.run(downMs);
    deployment.links.heal();
    await cluster.run(upMs);
  };
  // Depending on the seed, the failures add up after two to five of these short outages.
  for (let count = 0; count < 6; count += 1) await flap(4_000, 3_000);
  assertEquals((await world.diagnose()).codes, ["link_broken"]);
  assertEquals(world.ledBy("s1") + world.ledBy("s2"), 0);
  // After two relapses, a server waits for longer than the link stays up.
  for (let count = 0; count < 3; count += 1) await flap(10_000, 35_000);
  const terms = world.terms();
  await flap(10_000, 35_000);
  assertEquals(world.terms(), terms);
});

Deno.test("a server that is down, paused or restarted is not taken for a broken link", async () => {
  const world = await HalfBrokenWorld.start(8);
  const { cluster } = world;
  await cluster.settle(world.client.createTopic("t", { partitions: 3 }));
  const server = world.machine("s1");
  const runWithoutPenalty = (forMs: number) =>
    cluster.runTo(cluster.nowMs + forMs, () => {
      for (const { server } of cluster.deployment.brokers) {
        assertEquals(server?.fitness.report().penalty ?? 0, 0);
      }
      return false;
    });
  for (const [kind, downMs] of [["kill", 1_000], ["power", 15_000], ["kill", 15_000]]) {
    server.stop(kind);
    await runWithoutPenalty(downMs);
    server.start();
    await runWithoutPenalty(6_000);
  }
  server.process.pause();
  await runWithoutPenalty(15_000);
  server.process.resume();
  await runWithoutPenalty(10_000);
});

for (const [layout, name] of [["three", "s1"], ["separate", "b1"], ["separate", "m1"]]) {
  Deno.test(`no link counts as broken while ${name} is short of processor time`, async () => {
    const world = await HalfBrokenWorld.start(11, LAYOUTS[layout]);
    const { cluster, cluster: { deployment } } = world;
    await cluster.settle(world.client.createTopic("t", { partitions: 3 }));
    const { process } = world.machine(name);
    for (let round = 0; round < 20; round += 1) {
      // A new connection needs several turns, which together exceed the timeout of a dial.
      if (round === 3) deployment.streams.reset(name, layout === "three" ? "s2" : "m2");
      process.pause();
      await cluster.run(1_900);
      process.resume();
      await cluster.run(0.05);
      for (const { server } of [...deployment.managers, ...deployment.brokers]) {
        assertEquals(server.fitness.metricFamilies()[0].samples, []);
      }
    }
  });
}
