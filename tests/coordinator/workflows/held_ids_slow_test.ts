/** These tests check that the id of a job lasts until the job and its reruns have finished. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { alterTopicMethod } from "../../../lib/protocol/metadata.ts";
import { sleep } from "../../../lib/base/time/clock.ts";
import { encodeCommand } from "../../../lib/partition/commands.ts";
import { heldExpiry, IdTable, keyOf } from "../../../lib/partition/id_table.ts";
import { idHashOf } from "../../../lib/client/jobs/job_ids.ts";
import { appendUniqueMethod, backupIdsMethod } from "../../../lib/protocol/mod.ts";
import { beforeRequests, World } from "../../support/backup_world.ts";
import { failure, scenario, smallScenario } from "../jobs/results/scenario.ts";

const LIFETIME_MS = 10_000;

/** A job dies unless its input is `ok` or it is a rerun, and otherwise waits for the signal `go`. */
async function hooks(client, options = {}) {
  const queue = client.queue("hooks", { steps: true, retries: 0, history: true, ...options });
  await queue.counts();
  const worker = queue.process(async (job) => {
    if (job.data !== "ok" && !job.id.includes("~rerun-")) throw new Error("bad release");
    await job.waitFor("go");
  }, { onError() {} });
  const isNew = async (id, data = "ok") =>
    !(await queue.add(data, { id, uniqueForMs: LIFETIME_MS })).duplicate;
  return { queue, isNew, [Symbol.asyncDispose]: () => worker.stop() };
}

Deno.test("an id outlasts waits, a failover and another group, and its lifetime begins at the end", () =>
  scenario(async ({ world, client, wait }) => {
    await using app = await hooks(client);
    await client.jobs("audit").configure({ topics: ["hooks"] });
    await app.isNew("a");
    await app.queue.addMany(["b", "c"].map((id) => ({ data: "ok", id, uniqueForMs: LIFETIME_MS })));
    await wait(3 * LIFETIME_MS);
    world.cluster.deployment.brokers
      .find(({ broker }) => broker.servedReplica("hooks", 0)?.replica.isLeader).stop("kill");
    await wait(3 * LIFETIME_MS);
    assertEquals([await app.isNew("a"), await app.isNew("b")], [false, false]);
    await app.queue.job({ id: "a" }).signal("go");
    await wait(0.9 * LIFETIME_MS);
    assertEquals(await app.isNew("a"), false);
    await wait(0.4 * LIFETIME_MS);
    assertEquals([await app.isNew("a"), await app.isNew("c")], [true, false]);
  }));

for (const id of ["a", "é".repeat(256)]) {
  Deno.test(`an id of length ${id.length} is held while its job is dead, and while its rerun is open`, () =>
    smallScenario(async ({ client, wait }) => {
      await using app = await hooks(client, { partitions: 3 });
      await app.isNew(id, "bad");
      await wait(3 * LIFETIME_MS);
      assertEquals(await app.isNew(id), false);
      assertEquals((await app.queue.rerun({ state: "dead" })).retired, 1);
      await wait(3 * LIFETIME_MS);
      assertEquals(await app.isNew(id), false);
      await app.queue.job({ id }).signal("go");
      await wait(2 * LIFETIME_MS);
      assertEquals(await app.isNew(id), true);
    }));
}

Deno.test("a dead job stays, and holds its id, while the coordinator cannot read its rerun", () =>
  smallScenario(async ({ world, client, wait }) => {
    const { client: queue, localFetches, coordinators } =
      world.cluster.deployment.brokers[0].broker;
    localFetches.fetch = coordinators.earmarksOf = () => null;
    let isStalled = false;
    const send = queue.partitionRequest.bind(queue);
    queue.partitionRequest = async (topic, ...request) => {
      const response = await send(topic, ...request);
      while (isStalled && topic === "hooks") await wait(100);
      return response;
    };
    await using app = await hooks(client);
    await app.isNew("a", "bad");
    await wait(LIFETIME_MS);
    beforeRequests({ client }, (method) => isStalled ||= method === appendUniqueMethod.name);
    const rerun = () => app.queue.rerun({ state: "dead" }, { tag: "fix" });
    const outcome = await rerun().then(() => "retired", ({ message }) => message);
    await wait(3 * LIFETIME_MS);
    const isNew = await app.isNew("a");
    isStalled = false;
    assertEquals(isNew, false);
    assertStringIncludes(outcome, "Repeat the call with the tag fix");
    const { added, retired } = await rerun();
    await wait(3 * LIFETIME_MS);
    assertEquals([added, retired, await app.isNew("a")], [0, 1, false]);
  }));

Deno.test("the rerun of a job that is done holds its id again", () =>
  smallScenario(async ({ client, wait }) => {
    await using app = await hooks(client);
    await app.isNew("a");
    await wait(LIFETIME_MS);
    await app.queue.job({ id: "a" }).signal("go");
    await wait(0.4 * LIFETIME_MS);
    await app.queue.rerun({ id: "a" });
    await wait(3 * LIFETIME_MS);
    assertEquals(await app.isNew("a"), false);
  }));

Deno.test("a queue holds the ids that its topic had before", () =>
  smallScenario(async ({ client, wait }) => {
    await client.createTopic("hooks", { untilDone: true });
    const options = { id: "a", uniqueForMs: LIFETIME_MS };
    await client.enqueue("hooks", 1, options);
    const queue = client.queue("hooks");
    await queue.counts();
    await wait(3 * LIFETIME_MS);
    const { holdIds } = (await client.listTopics()).find(({ name }) => name === "hooks");
    assertEquals([holdIds, (await queue.add(1, options)).duplicate], [true, true]);
  }));

for (const isCreatedSo of [true, false]) {
  const origin = isCreatedSo ? "from its creation" : "from a later change";
  Deno.test(`a broker that restarts without the managers holds the ids of a topic with the option ${origin}`, () =>
    smallScenario(async ({ world, client, wait }) => {
      const { managers: [manager], brokers: [broker] } = world.cluster.deployment;
      await client.createTopic("hooks", { partitions: 1, holdIds: isCreatedSo });
      await client.createTopic("plain", { partitions: 1 });
      await client.alterTopic("hooks", { holdIds: true });
      const areNew = (id) =>
        Promise.all(
          ["hooks", "plain"].map(async (topic) =>
            !(await client.enqueue(topic, 1, { id, uniqueForMs: LIFETIME_MS })).duplicate
          ),
        );
      await client.queue("hooks").counts();
      await areNew("a");
      await wait(1_000);
      manager.stop("kill");
      broker.stop("kill");
      broker.start();
      assertEquals(await areNew("b"), [true, true]);
      await wait(2 * LIFETIME_MS);
      assertEquals(await areNew("b"), [false, true]);
    }));
}

Deno.test("a backup keeps held ids", async () => {
  const world = await World.start(1, { managers: 1, brokers: 1 });
  const before = await world.settle(hooks(world.client));
  await world.settle(before.isNew("a"));
  await world.cluster.run(3 * LIFETIME_MS);
  await world.settle(before[Symbol.asyncDispose]());
  const restored = await World.restored(await world.backUp());
  const after = await restored.settle(hooks(restored.client));
  await restored.cluster.run(3 * LIFETIME_MS);
  assertEquals(await restored.settle(after.isNew("a")), false);
  await restored.settle(after.queue.job({ id: "a" }).signal("go"));
  await restored.cluster.run(2 * LIFETIME_MS);
  assertEquals(await restored.settle(after.isNew("a")), true);
  await restored.settle(after[Symbol.asyncDispose]());
});

Deno.test("a job that finishes during a backup keeps its id in that backup", async () => {
  const world = await World.start(1, { managers: 1, brokers: 1 });
  const before = await world.settle(hooks(world.client));
  await world.settle(world.client.alterTopic("hooks", { untilDone: false }));
  await world.settle(before.isNew("a"));
  await world.cluster.run(LIFETIME_MS);
  const backup = world.startBackup();
  beforeRequests(backup, async (method) => {
    if (method !== backupIdsMethod.name) return;
    await before.queue.job({ id: "a" }).signal("go");
    await sleep(world.client.clock, 2 * LIFETIME_MS);
  });
  await world.settle(backup.done);
  await world.cluster.run(2 * LIFETIME_MS);
  assertEquals(await world.settle(before.isNew("a")), true);
  await world.settle(before[Symbol.asyncDispose]());
  const restored = await World.restored(backup.file);
  await restored.cluster.run(2 * LIFETIME_MS);
  const { duplicate } = await restored.settle(restored.client.queue("hooks").add(1, { id: "a" }));
  assertEquals(duplicate, true);
});

for (let phaseMs = 0; phaseMs < 60_000; phaseMs += 20_000) {
  Deno.test(`pins that are absent only from second ${phaseMs / 1_000} of each minute hold no id for ever`, async () => {
    const world = await World.start(1, { managers: 1, brokers: 1 });
    const { client, cluster } = world;
    const app = await world.settle(hooks(client));
    // With this lifetime, the partition polls the coordinator once a minute.
    const lifetimeMs = 600_000;
    await cluster.run(5_000);
    await world.settle(app.queue.add("ok", { id: "a", uniqueForMs: lifetimeMs }));
    const { replica, machine } = cluster.deployment.brokers[0].broker.servedReplica("hooks", 0);
    const pin = (pinMs) =>
      world.settle(
        replica.propose(encodeCommand({ kind: "pin", backupId: "b", pinMs, isRenewal: false })),
      );
    await pin(lifetimeMs);
    assertEquals(machine.ids.held.size, 1);
    await world.settle(app.queue.job({ id: "a" }).signal("go"));
    await cluster.run(phaseMs);
    for (let minute = 0; minute < 2; minute += 1) {
      await cluster.run(50_000);
      await pin(0);
      await cluster.run(10_000);
      await pin(lifetimeMs);
    }
    assertEquals(machine.ids.held.size, 0);
    await world.settle(app[Symbol.asyncDispose]());
  });
}

Deno.test("an id stays held while its rerun is behind more jobs than the table has room for", () =>
  scenario(
    async ({ world, client, wait }) => {
      await using app = await hooks(client);
      await app.isNew("a", "bad");
      await wait(LIFETIME_MS);
      const later = (_, at) => ({ data: "ok", delayMs: 3_600_000 * (1 + at % 2) + at });
      await app.queue.addMany(Array.from({ length: 40 }, later));
      assertEquals((await app.queue.rerun({ state: "dead" })).retired, 1);
      const [server] = world.cluster.deployment.brokers;
      for (const restarts of [false, true]) {
        if (restarts) [server.stop("kill"), server.start()];
        await wait(3 * LIFETIME_MS);
        assertEquals(await app.isNew("a"), false);
      }
      while (await app.queue.cancel({ state: "delayed" }) > 0) await wait(1_000);
      await wait(LIFETIME_MS);
      await app.queue.job({ id: "a" }).signal("go");
      await wait(2 * LIFETIME_MS);
      assertEquals(await app.isNew("a"), true);
    },
    undefined,
    { managers: 1, brokers: 1, limits: { tableSpans: 16 } },
  ));

Deno.test("a topic gets no further partitions while it holds ids", () =>
  smallScenario(async ({ client }) => {
    await client.workflow("hooks").add(1, { id: "a" });
    // Kafka's tools send this request.
    const fields = { name: "hooks", partitions: 3, retentionBytes: null, retentionMs: null };
    const grow = () =>
      client.managers.request(
        alterTopicMethod,
        { requestId: client.newRequestId(), ...fields },
        5_000,
      );
    await failure(grow(), "invalid_argument", "`trilog topic alter hooks --partitions N`");
    await client.alterTopic("hooks", { partitions: 1, retentionMs: 1e9 });
    await client.alterTopic("hooks", { holdIds: false });
    await grow();
  }));

Deno.test("held ids survive a snapshot and a time step, and keep their order when they are released", () => {
  const table = new IdTable();
  const [a, b] = ["a", "b"].map(idHashOf);
  table.remember(a, 0, heldExpiry(10), 100);
  table.remember(b, 1, 150, 100);
  table.hold([keyOf(b)], 130);
  table.postpone(0, 1_000);
  const copy = IdTable.restore(table.store());
  assertEquals([copy.checksum(), copy.held.size, copy.hasExpired(1e12)], [
    table.checksum(),
    2,
    false,
  ]);
  copy.release([1, 0, 7], 5_000);
  const page = copy.page(0, 2, 9, 5_000).map(({ offset, expiresAtMs }) => [offset, expiresAtMs]);
  assertEquals(page, [[0, 5_010], [1, 5_020]]);
  assertEquals(IdTable.restore(copy.store()).checksum(), copy.checksum());
  copy.removeExpired(5_020, 9);
  assertEquals(copy.size, 0);
});
