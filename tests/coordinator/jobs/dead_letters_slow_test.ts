/**
 * These tests check in a whole cluster that every dead job gets exactly one dead letter, whatever is
 * deleted, reset or upgraded while the letters are copied.
 */

import { assert, assertEquals } from "@std/assert";
import { textOf } from "../../../lib/base/encoding/bytes.ts";
import { HIGHEST_LEVEL, SERVED_LEVEL } from "../../../lib/base/levels.ts";
import { limits } from "../../../lib/base/limits.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { deleteBefore } from "../../../lib/broker/retention/retention.ts";
import { singleMessageBatch } from "../../../lib/client/producer/one_message.ts";
import { describeWork, resetWorkTo, resolveDead } from "../../../lib/client/jobs/work_groups.ts";
import {
  deadLetterOf,
  letterIdentity,
} from "../../../lib/coordinator/jobs/failures/dead_letter_message.ts";
import { levelMethod } from "../../../lib/manager/cluster_level.ts";
import { produceMethod } from "../../../lib/protocol/mod.ts";
import { World } from "../../support/backup_world.ts";
import { rejectsWith } from "../../support/refusals.ts";
import {
  ALL,
  blockLetters,
  coordinatorOf,
  JOBS,
  lettersIn,
  reject,
  rejectAll,
  start,
} from "./letters_world.ts";

const REMOVALS: Record<string, (world: World) => Promise<unknown>> = {
  "deleting the group": ({ client }) => client.jobs("g").delete(),
  "resetting the group": async ({ client }) =>
    resetWorkTo(client, await describeWork(client, "g"), "jobs", { kind: "latest" }, null),
  "deleting the topic": ({ client }) => client.deleteTopic("jobs", { acceptLoss: true }),
};

Deno.test("dead letters: deletions and resets wait for the letters in transit", async (test) => {
  for (const [name, remove] of Object.entries(REMOVALS)) {
    await test.step(name, async () => {
      const world = await start();
      await rejectAll(world);
      await world.settle(remove(world));
      assertEquals(await world.values("dead"), ALL);
    });
  }
});

Deno.test("dead letters: a deletion fails while the letters cannot be written, until they are dropped", async () => {
  const world = await start();
  await rejectAll(world);
  using _ = blockLetters();
  for (const remove of Object.values(REMOVALS)) {
    await rejectsWith(
      "unavailable",
      () => world.settle(remove(world)),
      'client.jobs("g").cancel({ state: "dead" })',
    );
  }
  assert(await world.settle(resolveDead(world.client, "g", "drop")) > 0);
  assert(await world.settle(world.client.deleteTopic("jobs", { acceptLoss: true })));
});

Deno.test("dead letters: a deleted dead-letter topic does not prevent a deletion", async () => {
  const world = await start();
  await rejectAll(world);
  await world.settle(world.client.deleteTopic("dead", { acceptLoss: true }));
  assert(await world.settle(world.client.jobs("g").delete()));
});

Deno.test("dead letters: a job stays dead if the setting is removed, and counts as lost without its message", async () => {
  const world = await start();
  const group = world.client.jobs("g");
  await rejectAll(world);
  await world.settle(group.configure({ deadLetters: null }));
  await world.cluster.run(1_000);
  const sent = lettersIn(world);
  assert(sent < JOBS / 2);
  assertEquals((await world.settle(group.counts())).dead, JOBS);
  await world.settle(deleteBefore(world.leaderOf("jobs")!.served, JOBS));
  await world.settle(group.configure({ deadLetters: "dead" }));
  await world.cluster.run(3_000);
  const { lost } = await world.settle(group.counts());
  assertEquals([lettersIn(world), lost], [sent, JOBS - sent]);
});

Deno.test("dead letters: a backup has the letters in transit or their dead jobs", async () => {
  const world = await start();
  await rejectAll(world);
  const restored = await World.restored(await world.backUp());
  await restored.settle(restored.client.jobs("g").delete());
  assertEquals([...new Set(await restored.values("dead"))], ALL);
});

Deno.test("dead letters: the largest message of a topic fits into a topic with the same limit", async () => {
  const world = await start();
  const random = new Prng(1);
  const value = Uint8Array.from({ length: limits.messageBytes }, () => random.below(256));
  const key = "k".repeat(limits.recordBytes - limits.messageBytes);
  await world.settle(world.client.producer().send("jobs", { key, value }));
  await reject(world, 1);
  await world.settle(world.client.jobs("g").delete());
  const consumer = world.client.consumer("readers", ["dead"]);
  const { value: letter } = await world.settle(consumer[Symbol.asyncIterator]().next());
  assertEquals([letter.value.length, textOf(letter.key)], [value.length, key]);
  assert(letter.headers.some(({ key }) => key === "trilog-dead-offset"));
});

Deno.test("dead letters: the letter of the largest message fits even if its sender is no peer", async () => {
  const world = await start();
  const source = { group: "g", topic: "jobs", partition: 0, raftGroupId: "p/1/0" };
  const random = new Prng(1);
  const [key, value] = [limits.recordBytes - limits.messageBytes, limits.messageBytes]
    .map((length) => Uint8Array.from({ length }, () => random.below(256)));
  const record = {
    offset: 0,
    timestampMs: 0,
    key,
    value,
    headers: [],
    compression: "none" as const,
  };
  const { message, identity } = deadLetterOf(source, record, {
    attempts: 1,
    diedAtMs: 1,
    errors: [],
  });
  const request = { batch: singleMessageBatch(message, 0, identity), acks: "quorum" } as const;
  await world.settle(
    world.client.partitionRequest("dead", 0, produceMethod, request, { deadlineMs: 5_000 }),
  );
  assertEquals(lettersIn(world), 1);
});

Deno.test("dead letters: refused letters delay neither later letters nor a deletion", async () => {
  const world = await start();
  const { client, cluster } = world;
  const maxMessageBytes = 2 * limits.messageBytes;
  await world.settle(client.alterTopic("jobs", { maxMessageBytes }));
  for (const value of [...Array(6).fill("x".repeat(1_200_000)), "small"]) {
    await world.settle(client.enqueue("jobs", value));
  }
  await reject(world, 7);
  await cluster.until("the small letter is sent", () => lettersIn(world) === 1, 1_000);
  const startMs = client.clock.monotonicMs();
  for (const remove of Object.values(REMOVALS)) {
    await rejectsWith("group_not_empty", () => world.settle(remove(world)), "6 dead jobs");
  }
  assert(client.clock.monotonicMs() - startMs < 1_000);
  await world.settle(client.alterTopic("dead", { maxMessageBytes }));
  await cluster.until("the large letters are sent", () => lettersIn(world) === 7, 10_000);
});

for (let level = SERVED_LEVEL; level < HIGHEST_LEVEL; level += 1) {
  Deno.test(`dead letters: a kill after the rise from level ${level} repeats no letter`, async () => {
    const world = await start(level);
    const { client, cluster } = world;
    await rejectAll(world);
    await cluster.until("a batch is half sent", () => lettersIn(world) >= JOBS / 2);
    // The batch cannot end, so that it is still unrecorded when the level rises.
    using block = blockLetters();
    for (const machine of cluster.deployment.machines) {
      machine.stop("kill");
      machine.maxLevel = level + 1;
      machine.start();
    }
    await cluster.run(2_000);
    const raise = { raise: true, deadlineMs: 4_000 };
    while ((await world.ask(levelMethod, raise)).level === level) await cluster.run(200);
    await cluster.run(2_000);
    // A partition adopts the cluster's level with its next entry.
    await world.settle(client.jobs("g").configure({ retries: 3 }));
    await cluster.until(
      "the level rises",
      () => coordinatorOf(world)?.served.replica.level > level,
    );
    cluster.deployment.crash(coordinatorOf(world)!.broker, "kill", 500);
    block.end();
    await cluster.until("the letters are sent", () => lettersIn(world) >= JOBS);
    await cluster.run(7_000);
    assertEquals((await world.values("dead")).sort(), ALL.toSorted());

    assertEquals(await world.settle(client.jobs("g").retry("jobs/0/0")), 1);
    await reject(world, 1);
    await cluster.until("a second death has its own letter", () => lettersIn(world) === JOBS + 1);
  });
}

Deno.test("dead letters: their identities are those of the earlier releases", () => {
  const source = { group: "g", raftGroupId: "p/1/0" };
  assertEquals([letterIdentity(source, 3, null), letterIdentity(source, 3, 7)], [
    314736191209475,
    3355103866126339,
  ]);
});

Deno.test("dead letters: the errors of Kafka's largest message leave its letter within the limit", () => {
  const source = { group: "g", topic: "jobs", partition: 0, raftGroupId: "p/1/0" };
  const value = new Uint8Array(limits.batchBytes - 1_000);
  const record = {
    offset: 0,
    timestampMs: 0,
    key: null,
    value,
    headers: [],
    compression: "none" as const,
  };
  const error = { attempt: 1, atMs: 0, worker: "w", message: "x".repeat(2_000), stack: null };
  const death = { attempts: 10, diedAtMs: 1, errors: Array(10).fill(error) };
  const { message, identity } = deadLetterOf(source, record, death);
  assert(singleMessageBatch(message, 0, identity).length <= limits.batchBytes);
});
