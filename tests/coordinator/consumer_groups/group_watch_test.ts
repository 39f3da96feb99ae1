/**
 * These tests check when a consumer with an end offset waits for the partitions of other members.
 */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import {
  type Member,
  produceToAll,
  second,
  type World,
  worldWith,
} from "../../client/consumer_world.ts";

const sessionTimeoutMs = 8 * second;

/** Returns a member that owns the only partition, with one message delivered and more waiting. */
async function busyMember(world: World): Promise<Member> {
  produceToAll(world, 1, 0, 5);
  const member = world.join(["t"], { sessionTimeoutMs });
  await world.settle(member.consumer.next());
  return member;
}

Deno.test("a consumer with an end offset waits for the partitions of a member that was killed", async () => {
  await using world = await worldWith(1);
  const victim = await busyMember(world);
  victim.process.pause();
  const next = world.consume(["t"], { until: () => 5 });
  await world.pass(3 * second);
  assertEquals([next.end, next.seen.length], [null, 0]);
  assertStringIncludes(next.consumer.waiting!, "its partitions are reassigned 8s after");
  await world.pass(7 * second);
  assertEquals([next.end, next.seen.length, next.consumer.waiting], ["done", 5, null]);
});

Deno.test("a consumer with an end offset leaves the remaining partitions to live members", async () => {
  await using world = await worldWith(1);
  const busy = await busyMember(world);
  const next = world.consume(["t"], { until: () => 5 });
  await world.pass(sessionTimeoutMs / 4 + second);
  assertEquals([next.end, next.seen.length, busy.assigned.length], ["done", 0, 1]);
});

Deno.test("a member that was killed with nothing left to consume is not waited for", async () => {
  await using world = await worldWith(1);
  const victim = world.consume(["t"], { sessionTimeoutMs });
  produceToAll(world, 1, 0, 5);
  await world.pass(3 * second);
  victim.process.pause();
  const next = world.consume(["t"], { until: () => 5 });
  await world.pass(second / 2);
  assertEquals(next.end, "done");
  assert(victim.seen.length === 5);
});
