/** These tests check that one full or slow disk of three costs nothing but its leaderships. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import { HalfBrokenWorld } from "./half_broken_world.ts";

const RESULT = "r".repeat(2_000);

async function startQueues(world: HalfBrokenWorld, storedKib: number) {
  const { cluster, client } = world;
  for (let stored = 0; stored < storedKib; stored += 512) {
    await cluster.settle(client.queue("ballast").add("x".repeat(512 * 1024)));
  }
  const queues = Array.from({ length: 6 }, (_, number) => client.queue(`q${number}`));
  for (const queue of queues) {
    queue.process(() => RESULT, { onError: () => {} });
    await cluster.settle(queue.add(0).then((job) => job.result()));
  }
  await cluster.settle(client.kv.set("key", "value"));
  await cluster.until("the leaders have settled", () => world.isBalanced());
  return queues;
}

for (const [storedKib, state] of [[0, "without a spare file"], [2_048, "with a spare file"]]) {
  Deno.test(`one full disk ${state} discards no result, and its server leads nothing`, async () => {
    const world = await HalfBrokenWorld.start(storedKib);
    const { cluster } = world;
    const queues = await startQueues(world, storedKib);
    const addJobs = (options = {}) =>
      cluster.settle(
        Promise.all(
          queues.flatMap((queue) => Array.from({ length: 4 }, () => queue.add(1, options))),
        ),
      );
    const jobs = await addJobs({ delayMs: 1_000 });
    const full = world.managersLeader;
    world.machine(full).disk.fill(0);
    for (let round = 0; round < 25; round += 1) {
      await cluster.run(1_200);
      jobs.push(...await addJobs());
      if (round >= 4) assertEquals(world.ledBy(full), 0);
    }
    await cluster.run(1_000);
    const statuses = await cluster.settle(Promise.all(jobs.map((job) => job.status())));
    assertEquals(statuses.filter(({ result }) => result !== RESULT).length, 0);
    const { findings, status } = await world.diagnose({ includesJobs: true });
    assertEquals(findings.map(({ code, subject }) => [code, subject]), [[
      "disk_refuses_data",
      full,
    ]]);
    assertEquals(status.state, "trouble");
    world.machine(full).disk.setCapacity(null);
    await cluster.until("the leaderships return", () => world.isBalanced());
  });
}

Deno.test("a result survives if the disk fills up just after its report was admitted", async () => {
  const world = await HalfBrokenWorld.start(1);
  const { cluster } = world;
  const queues = await startQueues(world, 0);
  const { broker, disk } = world.machine("s1");
  for (const { space } of broker.hosting.served()) {
    const admit = space.requireBestLeader.bind(space);
    space.requireBestLeader = (...request) => {
      admit(...request);
      disk.fill(0);
      // The round follows at once, and would reuse the reading of the free space.
      broker.space.recentRoom.atMs = -Infinity;
    };
  }
  const jobs = await cluster.settle(Promise.all(queues.map((queue) => queue.add(1))));
  await cluster.run(10_000);
  assert(disk.freeBytes() !== null, "a report has reached s1");
  for (const job of jobs) assertEquals((await cluster.settle(job.status())).result, RESULT);
});

Deno.test("with all disks full, jobs finish, leaders stay, and explain blames the disks", async () => {
  const world = await HalfBrokenWorld.start(2);
  const { cluster, cluster: { deployment: { brokers } } } = world;
  const [queue] = await startQueues(world, 2_048);
  const delayed = Array.from({ length: 400 }, () => ({ data: 1, delayMs: 3_000 }));
  await cluster.settle(queue.addMany(delayed));
  for (const { disk } of brokers) disk.fill(0);
  await cluster.run(20_000);
  const { ready, delayed: waiting, running } = await cluster.settle(queue.counts());
  assertEquals(ready + waiting + running, 0);
  for (const { name } of brokers) assert(world.ledBy(name) > 0);
  const { findings } = await world.diagnose({ includesJobs: true });
  const evicted = findings.find(({ code }) => code === "results_evicted");
  assertStringIncludes(evicted.text, "the disks of s1, s2 and s3 are full");
  for (const { disk } of brokers) disk.fill(2 ** 40);
  await cluster.run(5_000);
  const later = (await world.diagnose({ includesJobs: true })).findings
    .find(({ code }) => code === "results_evicted");
  assertStringIncludes(later.text, "most disks were full then");
});

Deno.test("work continues while one disk is very slow, and its server leads nothing", async () => {
  const world = await HalfBrokenWorld.start(3);
  const { cluster } = world;
  await world.startWork();
  const slow = world.managersLeader;
  world.machine(slow).disk.setSlow(1_200);
  await world.requireRecovery();
  const terms = world.terms();
  await cluster.run(10_000);
  assertEquals([world.ledBy(slow), world.terms()], [0, terms]);
  const { findings, status } = await world.diagnose();
  assertEquals(findings.map(({ code, subject }) => [code, subject]), [["disk_slow", slow]]);
  assertEquals(status.state, "suspect");
  world.slowDown();
  world.machine(slow).disk.setSlow(0);
  await cluster.until("the leaderships return", () => world.isBalanced());
});
