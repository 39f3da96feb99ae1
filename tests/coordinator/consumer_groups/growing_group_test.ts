/** This test checks, on virtual time, a consumer group that many members join in stages. */

import { assert, assertEquals } from "@std/assert";
import { worldWith } from "../../client/consumer_world.ts";

const PARTITIONS = 150;

Deno.test("a group that grows in stages is stable within a second, and no partition ever has two owners", async () => {
  const world = await worldWith(PARTITIONS);
  for (const size of [60, 90, 120, PARTITIONS]) {
    while (world.members.length < size) world.consume(["t"]);
    const startMs = world.clock.monotonicMs();
    await world.until(`a group of ${size} to settle`, () => {
      const held = world.members.flatMap(({ assigned }) => assigned);
      assertEquals(new Set(held).size, held.length, "a partition has two members");
      const shares = world.members.map(({ assigned }) => assigned.length);
      const minimum = Math.floor(PARTITIONS / size);
      return held.length === PARTITIONS &&
        shares.every((one) => one - minimum <= 1 && one >= minimum);
    });
    const tookMs = world.clock.monotonicMs() - startMs;
    assert(tookMs < 1_000, `a group of ${size} took ${tookMs} ms`);
  }
  await world.settle(Promise.all(world.members.map(({ consumer }) => consumer.stop())));
  world.managers.stop();
});
