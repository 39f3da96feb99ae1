/**
 * These tests check that the wait for dead letters neither ends too early nor prevents a deletion,
 * when it meets failures, restores and other users.
 */

import { assert, assertEquals, assertLess } from "@std/assert";
import { limits } from "../../../lib/base/limits.ts";
import { checkRestorable } from "../../../lib/cli/backup/restore_plan.ts";
import { abandonRestore } from "../../../lib/cli/backup/restore_resumable.ts";
import { restoreIdOf } from "../../../lib/cli/backup/restore_summary.ts";
import { MIN_ITERATIONS } from "../../../lib/consensus/net/handshake/credentials.ts";
import { verifiersOf } from "../../../lib/consensus/net/handshake/scram.ts";
import { workGroups } from "../../../lib/client/jobs/work_groups.ts";
import { addUserMethod, openRestoreMethod } from "../../../lib/protocol/mod.ts";
import { PASSWORD, World } from "../../support/backup_world.ts";
import { rejectsWith } from "../../support/refusals.ts";
import { ALL, blockLetters, coordinatorOf, reject, rejectAll, start } from "./letters_world.ts";

for (const [frozen, forMs] of [["coordinator", 10_000], ["majority", 7_000]] as const) {
  Deno.test(`deletions: a topic's letters survive a ${frozen} that freezes for ${forMs} ms`, async () => {
    const world = await start();
    await rejectAll(world);
    const { broker } = coordinatorOf(world)!;
    const others = world.cluster.deployment.brokers.filter((other) => other !== broker);
    const brokers = frozen === "majority" ? [broker, others[0]] : [broker];
    for (const { process } of brokers) process.pause();
    const deletion = world.client.deleteTopic("jobs", { acceptLoss: true });
    await world.cluster.run(forMs);
    for (const { process } of brokers) process.resume();
    await world.settle(deletion);
    assertEquals((await world.values("dead")).sort(), ALL.toSorted());
  });
}

Deno.test("deletions: coordinators without a majority are skipped only on a full disk", async () => {
  const world = await start();
  const { client, cluster } = world;
  const names = Array.from({ length: 10 }, (_, at) => `t${at}`);
  for (const name of names) await world.createTopic(name);
  await rejectAll(world);
  const stopped = cluster.deployment.brokers.slice(1);
  for (const broker of stopped) broker.stop("kill");
  await rejectsWith(
    "unavailable",
    () => world.settle(client.deleteTopic("jobs", { acceptLoss: true })),
    "trilog explain",
  );
  const [{ disk }] = cluster.deployment.brokers;
  disk.fill(0);
  await cluster.run(6_000);
  const startMs = client.clock.monotonicMs();
  for (const name of names) {
    assert(await world.settle(client.deleteTopic(name, { acceptLoss: true })));
  }
  assertLess(client.clock.monotonicMs() - startMs, 5_000);

  disk.setCapacity(null);
  for (const broker of stopped) broker.start();
  using _ = blockLetters();
  await cluster.run(6_000);
  await rejectsWith(
    "unavailable",
    () => world.settle(client.deleteTopic("jobs", { acceptLoss: true })),
    "dead jobs",
  );
});

Deno.test("deletions: a topic is deleted after its brokers have restarted on full disks", async () => {
  const world = await start();
  await rejectAll(world);
  for (const broker of world.cluster.deployment.brokers) {
    broker.stop("kill");
    broker.disk.fill(0);
    broker.start();
  }
  assert(await world.settle(world.client.deleteTopic("jobs", { acceptLoss: true })));
});

Deno.test("deletions: a coordinator is skipped once all its disks have been replaced", async () => {
  const world = await start();
  await rejectAll(world);
  const replace = (brokers) => {
    for (const broker of brokers) broker.stop("kill");
    for (const broker of brokers) {
      broker.wipe();
      broker.start();
    }
    return world.cluster.run(15_000);
  };
  const deletion = () => world.settle(world.client.deleteTopic("jobs", { acceptLoss: true }));
  const [last, ...others] = world.cluster.deployment.brokers;
  await replace(others);
  await rejectsWith("unavailable", deletion, "trilog explain");
  await replace([last]);
  assert(await deletion());
});

Deno.test("deletions: a disk that is no longer full costs no letter", async () => {
  const world = await start();
  await rejectAll(world);
  using full = blockLetters("disk_full");
  await world.cluster.run(6_000);
  full.end();
  await world.settle(world.client.deleteTopic("jobs", { acceptLoss: true }));
  assertEquals((await world.values("dead")).sort(), ALL.toSorted());
});

Deno.test("deletions: a topic is deleted while the disk of its dead-letter topic is full", async () => {
  const world = await start();
  await rejectAll(world);
  using _ = blockLetters("disk_full");
  await world.cluster.run(6_000);
  assert(await world.settle(world.client.deleteTopic("jobs", { acceptLoss: true })));
});

Deno.test("deletions: one succeeds as soon as the dead-letter topic accepts the letters", async () => {
  const world = await start();
  const { client } = world;
  const maxMessageBytes = 2 * limits.messageBytes;
  await world.settle(client.alterTopic("jobs", { maxMessageBytes }));
  await world.settle(client.enqueue("jobs", "x".repeat(1_200_000)));
  await reject(world, 1);
  await rejectsWith(
    "group_not_empty",
    () => world.settle(client.deleteTopic("jobs", { acceptLoss: true })),
  );
  await world.settle(client.alterTopic("dead", { maxMessageBytes }));
  assert(await world.settle(client.deleteTopic("jobs", { acceptLoss: true })));
  assertEquals((await world.values("dead")).length, 1);
});

Deno.test("deletions: a group that the caller may not manage does not prevent one", async () => {
  const world = await start();
  await world.createTopic("private");
  await world.createTopic("mine");
  await world.settle(world.client.jobs("g").configure({ topics: ["jobs", "private"] }));
  await rejectAll(world);
  using _ = blockLetters();
  const verifiers = verifiersOf(PASSWORD, () => new Uint8Array(16), MIN_ITERATIONS);
  for (const [user, topics] of [["root", "*"], ["owner", "jobs"]]) {
    const grants = [{ right: "admin", topics }] as const;
    await world.ask(addUserMethod, { requestId: user, user, verifiers, grants });
    await world.cluster.run(500);
    if (user === "root") world.logIn(user);
  }
  const advice = 'discard the dead jobs with client.jobs("g").cancel(';
  await rejectsWith(
    "unavailable",
    () => world.settle(world.client.deleteTopic("jobs", { acceptLoss: true })),
    advice,
  );
  world.logIn("owner");
  assert(await world.settle(world.client.deleteTopic("jobs", { acceptLoss: true })));
});

Deno.test("deletions: an unfinished restore of dead jobs can be removed", async (test) => {
  const source = await start();
  await rejectAll(source);
  using block = blockLetters();
  await source.cluster.run(6_000);
  block.end();
  const file = await source.backUp();
  const interrupted = async () => {
    const world = await World.start(2, { managers: 1 });
    const { client: { managers }, done } = world.startRestore(file);
    const request = managers.request.bind(managers);
    managers.request = (method, ...rest) =>
      method.name === openRestoreMethod.name
        ? Promise.reject(new Error("interrupted"))
        : request(method, ...rest);
    await world.settle(done.catch(() => {}));
    return world;
  };
  await test.step("by abandoning it", async () => {
    const world = await interrupted();
    const restoreId = restoreIdOf(checkRestorable(file).cluster);
    const names = await world.settle(abandonRestore(world.client, restoreId));
    assertEquals([names, await world.settle(workGroups(world.client))], [["dead", "jobs"], []]);
  });
  await test.step("by deleting its topic", async () => {
    const world = await interrupted();
    assert(await world.settle(world.client.deleteTopic("jobs", { acceptLoss: true })));
  });
});
