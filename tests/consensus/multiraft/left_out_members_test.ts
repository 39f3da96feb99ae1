/**
 * These tests check that a quiescent leader finds a member that it has left out, and that the search
 * wakes no group while there is nothing to find.
 */

import { assert, assertEquals } from "@std/assert";
import { type Node, TestCluster } from "./cluster.ts";

/** A few groups stay awake for an absent member, so only the rest can leave it out. */
const GROUPS = Array.from({ length: 20 }, (_, at) => `g${at}`);

/** Returns a quiescent cluster of three, in which the first node leads all groups. */
async function ledByFirst(seed = 1): Promise<TestCluster> {
  const cluster = new TestCluster(3, GROUPS, seed, { quiesceAfterMs: 200 });
  for (const group of GROUPS) {
    cluster.replica(await cluster.elected(group), group).transferLeadership(cluster.nodes[0].id);
  }
  await cluster.run(1_000);
  await cluster.untilQuiescent();
  assert(GROUPS.every((group) => cluster.leader(group) === cluster.nodes[0]));
  return cluster;
}

async function setMembers(cluster: TestCluster, voters: Node[], learners: Node[] = []) {
  const idsOf = (nodes: Node[]) => nodes.map(({ id }) => id);
  const nodes = Object.fromEntries(
    [...voters, ...learners].map(({ id, address }) => [id, { name: id, address }]),
  );
  for (const group of GROUPS) {
    const leader = cluster.replica(await cluster.elected(group), group);
    await cluster.settle(
      leader.changeMembers({ voters: idsOf(voters), learners: idsOf(learners), nodes }),
    );
  }
  await cluster.run(1_000);
}

async function readAll(cluster: TestCluster) {
  const [leader] = cluster.nodes;
  await cluster.settle(
    Promise.all(GROUPS.map((group) => cluster.replica(leader, group).readBarrier())),
  );
}

/** Asserts that the first node has quiescent groups, and that none of them wakes. */
async function assertStaysQuiescent(cluster: TestCluster) {
  await cluster.run(10_000);
  const resting = cluster.nodes[0].host.replicas().filter(({ quiescent }) => quiescent).toArray();
  assert(resting.length > 0);
  const hasWoken = () => resting.some(({ quiescent }) => !quiescent);
  assertEquals(await cluster.runTo(cluster.nowMs + 10_000, hasWoken), false);
}

const ABSENCES = {
  "a kill": {
    begin: (cluster: TestCluster, node: Node) => cluster.kill(node),
    end: (cluster: TestCluster, node: Node) => cluster.restart(node),
  },
  "a pause": {
    begin: (_: TestCluster, node: Node) => node.process.pause(),
    end: (_: TestCluster, node: Node) => node.process.resume(),
  },
  "a partition": {
    begin: (cluster: TestCluster, node: Node) => cluster.isolate(node),
    end: (cluster: TestCluster) => cluster.network.heal(),
  },
};

for (const [seed, [absence, { begin, end }]] of Object.entries(ABSENCES).entries()) {
  for (const role of ["voter", "learner"]) {
    Deno.test(`a ${role} catches up if all other members were replaced during ${absence}`, async () => {
      const cluster = await ledByFirst(seed + 1);
      const [former, absent] = [cluster.nodes.slice(0, 2), cluster.nodes[2]];
      const newcomers = [cluster.add("n4"), cluster.add("n5")];
      const setOthers = (others: Node[]) =>
        role === "voter"
          ? setMembers(cluster, [...others, absent])
          : setMembers(cluster, others, [absent]);
      await setOthers(former);
      begin(cluster, absent);
      await setOthers([...former, ...newcomers]);
      await setOthers(newcomers);
      for (const node of former) cluster.kill(node);
      await cluster.run(5_000);
      assert(GROUPS.some((group) => cluster.replica(cluster.leader(group)!, group).quiescent));
      end(cluster, absent);
      // A broker learns the addresses of the others from the managers.
      const { transport } = absent.host["options"];
      for (const { id, address } of newcomers) transport.setAddress(id, address);
      for (const group of GROUPS) await cluster.untilCaughtUp(group);
      await cluster.untilQuiescent();
    });
  }

  Deno.test(`the search for a member wakes no group during ${absence}`, async () => {
    const cluster = await ledByFirst();
    begin(cluster, cluster.nodes[2]);
    await readAll(cluster);
    await assertStaysQuiescent(cluster);
  });
}

Deno.test("the search for a member that runs without its replicas wakes no group", async () => {
  const cluster = await ledByFirst();
  for (const group of GROUPS) cluster.nodes[2].host.close(group);
  await assertStaysQuiescent(cluster);
});

Deno.test("a member that has missed no entry never quiesces without its leader's knowledge", async () => {
  const cluster = await ledByFirst();
  const [leader, , paused] = cluster.nodes;
  paused.process.pause();
  await readAll(cluster);
  await cluster.run(2_500);
  paused.process.resume();
  const isUnknown = (group: string) => {
    const led = cluster.replica(leader, group);
    return led.quiescent && !led.isQuiescentWith(paused.id) &&
      cluster.replica(paused, group).quiescent;
  };
  await cluster.run(100);
  assertEquals(await cluster.runTo(cluster.nowMs + 5_000, () => GROUPS.some(isUnknown)), false);
  await cluster.untilQuiescent();
});

Deno.test("a leader finds a learner that died after it had quiesced, and restarted out of reach", async () => {
  const cluster = await ledByFirst();
  const voters = [...cluster.nodes];
  const learner = cluster.add("n4");
  await setMembers(cluster, voters, [learner]);
  await cluster.untilQuiescent();
  cluster.kill(learner);
  await cluster.run(3_000);
  cluster.isolate(learner);
  cluster.restart(learner);
  await cluster.run(45_000);
  cluster.network.heal();
  await cluster.untilQuiescent();
});
