/**
 * These tests check that a work group that started at the end of a topic still gets all messages of
 * partitions that are added later.
 */

import { assertEquals, assertRejects } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { ask, filled, TAKE, type WorkWorld } from "./work_world.ts";

/** A request as a share consumer makes it. */
const FROM_END = { ...TAKE, fromEnd: true };

/** Returns a group that has skipped the only message of its topic, and whose worker has left. */
async function startedAtEnd(begins: "latest" | null = null): Promise<WorkWorld> {
  const world = filled(1, { begins });
  assertEquals(await ask(world, "a", FROM_END), []);
  await world.run(40_000);
  return world;
}

async function delivered(world: WorkWorld, fromEnd = true): Promise<string[]> {
  const jobs = await ask(world, "b", { ...TAKE, fromEnd });
  return jobs.map(({ partition, offset }) => `${partition}/${offset}`);
}

function createAgain(world: WorkWorld): void {
  world.topicNumber += 1;
  world.topic[0] = [];
  world.produce(0);
}

Deno.test("an added partition is delivered from its first message, also by a new coordinator", async () => {
  // A worker of the library or of HTTP does not ask for the end, but the group's setting may.
  for (const begins of [null, "latest"] as const) {
    for (const failsOver of [false, true]) {
      const world = await startedAtEnd(begins);
      world.topic.push([]);
      for (const _ of [1, 2]) world.produce(1);
      if (failsOver) world.newLeader();
      assertEquals(await delivered(world, begins === null), ["1/0", "1/1"]);
    }
  }
});

Deno.test("a topic that is deleted and created again is delivered from its first message", async () => {
  const world = await startedAtEnd();
  world.apply({ kind: "forget", raftGroupIds: ["p/1/0"] });
  world.machine.restore(world.machine.snapshot());
  world.newLeader();
  createAgain(world);
  assertEquals(await delivered(world), ["0/0"]);
  assertEquals(world.machine.group("g")!.deletedTopics, null);
});

Deno.test("a worker retries if its topic has just been created again with fewer partitions", async () => {
  const world = filled(1, {}, 2);
  world.missingPartition = 1;
  const error = await assertRejects(() => ask(world, "a", TAKE), TrilogError);
  assertEquals([error.code, error.retryable], ["unavailable", true]);
  world.topic.pop();
  assertEquals(await delivered(world, false), ["0/0"]);
});

Deno.test("a group whose offsets of a topic were deleted starts at the end again", async () => {
  const world = await startedAtEnd();
  const partitionRef = { topic: "jobs", partition: 0, raftGroupId: "p/1/0", offset: null };
  world.apply({ kind: "reset", group: "g", partitionRefs: [partitionRef] });
  world.produce(0);
  assertEquals(await delivered(world), []);
});
