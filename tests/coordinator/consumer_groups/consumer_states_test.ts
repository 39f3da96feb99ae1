/**
 * These tests check each failure window in the states of a member that
 * `lib/client/consumer/group_membership.ts` lists.
 */

import { assertEquals, assertRejects } from "@std/assert";
import { sleep } from "../../../lib/base/time/clock.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { coordinatorPartitionOf } from "../../../lib/client/connection/coordinators.ts";
import {
  duplicatesOf,
  type Member,
  produceToAll,
  second,
  World,
  worldWith,
  worldWithMessages,
} from "../../client/consumer_world.ts";
import { rejectsWith } from "../../support/refusals.ts";

/**
 * Drops the responses to the first `count` requests of a method. The returned function counts the
 * dropped responses.
 */
function loseFirst(world: World, method: string, count: number): () => number {
  let requests = 0;
  world.loses = (name) => name === method && (requests += 1) <= count;
  return () => Math.min(requests, count);
}

/** Returns the ids of the group's members. */
function membersOf(world: World): readonly string[] {
  const { machine: { members } } = world.managers.coordinatorPartitions!.of(
    coordinatorPartitionOf("g"),
  );
  return members.groups.get("g")?.members.map(({ id }) => id) ?? [];
}

function claimsOf(world: World, partitions: number): number[] {
  return Array.from({ length: partitions }, (_, at) => world.partition("t", at).claims.length);
}

/** A claim that fences the group's members. */
const FENCE = { kind: "claim", group: "g", generation: 1_000, born: 1, member: "another" } as const;

Deno.test("joining: a join whose response is lost is retried under the same member id", async () => {
  await using world = await worldWithMessages(1, 3);
  const lost = loseFirst(world, "manager.join_group", 2);
  await world.consumed(3);
  assertEquals([lost(), membersOf(world).length], [2, 1]);
});

Deno.test("joining: a join that completes after stop leaves no member behind", async () => {
  await using world = await worldWith(1);
  loseFirst(world, "manager.join_group", 1);
  const member = world.consume(["t"]);
  await world.pass(1);
  await world.settle(member.consumer.stop());
  await world.pass(10 * second);
  assertEquals([member.end, membersOf(world)], ["done", []]);
});

Deno.test("joining: a consumer that was never asked for a message does not join", async () => {
  await using world = await worldWith(1);
  const member = world.join(["t"]);
  await world.pass(second);
  await world.settle(member.consumer.stop());
  assertEquals([await world.settle(member.consumer.next()), membersOf(world)], [null, []]);
});

Deno.test("assigned: a claim whose response is lost is retried, and nothing is skipped", async () => {
  await using world = await worldWithMessages(1, 3);
  const lost = loseFirst(world, "broker.claim", 2);
  const member = await world.consumed(3);
  assertEquals([lost(), duplicatesOf(member)], [2, []]);
});

Deno.test("assigned: lost heartbeats within the session change nothing", async () => {
  await using world = await worldWith(2);
  await world.started({ sessionTimeoutMs: 8 * second });
  const before = [membersOf(world), claimsOf(world, 2)];
  const lost = loseFirst(world, "manager.group_heartbeat", 2);
  await world.pass(20 * second);
  assertEquals(lost(), 2);
  assertEquals([membersOf(world), claimsOf(world, 2)], before);
});

Deno.test("revoking: a partition that is reassigned before its release continues at the same offset", async () => {
  await using world = await worldWithMessages(2, 4);
  const first = await world.consumed(8, { autoCommit: false, revokeMs: 60 * second });
  const late = await world.started();
  assertEquals([first.assigned.length, late.assigned.length], [2, 0], "nothing is committed");
  produceToAll(world, 2, 4, 1);
  await world.pass(second);
  assertEquals(first.seen.length, 9, "the revoked one hands out nothing");
  await world.settle(late.consumer.stop());
  await world.until("the last message", () => first.seen.length === 10);
  assertEquals([duplicatesOf(first), claimsOf(world, 2)], [[], [1, 1]]);
});

Deno.test("revoking: a release whose response is lost is retried by the next heartbeat", async () => {
  await using world = await worldWithMessages(2, 4);
  const first = await world.consumed(8);
  const late = world.join(["t"]);
  world.loses = (method) => method === "manager.group_heartbeat" && world.random.chance(0.5);
  late.iterate();
  await world.until("the move", () => late.assigned.length === 1 && first.assigned.length === 1);
  world.loses = () => false;
  produceToAll(world, 2, 4, 4);
  await world.until("all messages", () => first.seen.length + late.seen.length >= 16);
  assertEquals(duplicatesOf(first, late), []);
});

Deno.test("revoking: a program that does not return in time loses the partition after revokeMs", async () => {
  await using world = await worldWithMessages(2, 4);
  const first = world.join(["t"], { revokeMs: second });
  // One message stays in progress forever.
  await world.settle(first.consumer.next());
  const late = world.consume(["t"]);
  await world.until("the move", () => late.assigned.length === 1);
  assertEquals(first.assigned.length, 1);
});

Deno.test("fenced: a partition's fence is reported before the coordinator notifies the member", async () => {
  await using world = await worldWithMessages(1, 4);
  const member = await world.consumed(4, { autoCommit: false });
  const partition = world.partition("t", 0);
  partition.run(FENCE);
  const error = await assertRejects(() => world.settle(member.consumer.commit()), TrilogError);
  assertEquals([error.code, partition.committed(), member.assigned], ["fenced", null, []]);
});

Deno.test("fenced: a commit is refused after an expulsion, also with auto-commit", async () => {
  await using world = await worldWithMessages(1, 4);
  const member = world.join(["t"], { autoCommitMs: 60 * second, sessionTimeoutMs: 2 * second });
  await world.settle(member.consumer.next());
  await world.pause(member, 4 * second);
  await world.until("the new membership", () => world.partition("t", 0).claims.length === 2);
  const error = await assertRejects(() => world.settle(member.consumer.commit()), TrilogError);
  assertEquals([error.code, world.partition("t", 0).committed()], ["fenced", null]);
});

Deno.test("a consumer that has failed leaves no timers behind, even if it is not stopped", async () => {
  await using world = await worldWith(1);
  const member = world.join(["none"]);
  await assertRejects(() => world.settle(member.consumer.next()), TrilogError);
  const { clock } = member.process;
  const after = clock.after.bind(clock);
  let timers = 0;
  clock.after = (...args) => {
    timers += 1;
    return after(...args);
  };
  await world.pass(10 * second);
  assertEquals(timers, 0);
});

Deno.test("left: a leave whose response is lost takes effect, and stop still finishes", async () => {
  await using world = await worldWithMessages(1, 4);
  const member = await world.consumed(4);
  world.loses = (method) => method === "manager.leave_group";
  await world.settle(member.consumer.stop());
  assertEquals([membersOf(world), world.partition("t", 0).committed()], [[], 4]);
});

Deno.test("left: if the final commit fails, stop reports it and still leaves the group", async () => {
  await using world = await worldWithMessages(1, 4);
  const member = await world.consumed(4);
  world.partition("t", 0).run(FENCE);
  const error = await assertRejects(() => world.settle(member.consumer.stop()), TrilogError);
  assertEquals([error.code, membersOf(world)], ["fenced", []]);
});

Deno.test("left: a stopped consumer has no pending timers or requests", async () => {
  await using world = await worldWithMessages(2, 4);
  const member = await world.started();
  await world.settle(member.consumer.stop());
  await world.pass(10 * second);
  const { requests } = member.process;
  await world.pass(60 * second);
  assertEquals(member.process.requests, requests, "no request is sent");
});

Deno.test("an instance that restarts takes its partitions back, and no others move", async () => {
  await using world = await worldWithMessages(4, 10);
  const first = world.consume(["t"], { instanceId: "one" });
  const other = world.consume(["t"], { instanceId: "two" });
  await world.until("the messages", () => first.seen.length + other.seen.length === 40);
  await world.until("a division", () => first.assigned.length === 2 && other.assigned.length === 2);
  const [own, others] = [first.assigned, other.assigned];
  const before = claimsOf(world, 4);
  await world.settle(first.consumer.stop());
  await world.pass(3 * second);
  assertEquals(other.assigned, others, "its place is kept");
  const again = world.consume(["t"], { instanceId: "one" });
  produceToAll(world, 4, 10, 5);
  await world.until("the new messages", () => again.seen.length + other.seen.length >= 30);
  assertEquals([again.assigned, other.assigned], [own, others]);
  assertEquals(duplicatesOf(first, again, other), []);
  const claimed = claimsOf(world, 4).map((count, at) => count - before[at]);
  const expected = [0, 1, 2, 3].map((at) => own.includes(`t/${at}`) ? 1 : 0);
  assertEquals(claimed, expected, "only its own were claimed again");
});

Deno.test("an instance that stops keeps its partitions, except those that were moving to others", async () => {
  await using world = await worldWithMessages(2, 4);
  const options = { autoCommit: false, revokeMs: 60 * second, sessionTimeoutMs: 60 * second };
  const first = await world.consumed(8, { ...options, instanceId: "one" });
  const late = await world.started();
  assertEquals([first.assigned.length, late.assigned.length], [2, 0], "nothing is committed");
  await world.settle(first.consumer.stop());
  await world.pass(second);
  assertEquals(late.assigned.length, 1);
});

Deno.test("an instance that does not return within its session loses its partitions", async () => {
  await using world = await worldWith(2);
  const first = world.consume(["t"], { instanceId: "one", sessionTimeoutMs: 2 * second });
  const other = world.consume(["t"]);
  await world.until("a division", () => other.assigned.length === 1 && first.assigned.length === 1);
  await world.settle(first.consumer.stop());
  await world.pass(second);
  assertEquals(other.assigned.length, 1);
  await world.until("the session to end", () => other.assigned.length === 2);
});

Deno.test("an instance that leaves permanently releases its partitions at once", async () => {
  await using world = await worldWith(2);
  const first = world.consume(["t"], { instanceId: "one", sessionTimeoutMs: 60 * second });
  const other = world.consume(["t"]);
  await world.until("a division", () => other.assigned.length === 1 && first.assigned.length === 1);
  await world.settle(first.consumer.stop({ leave: true }));
  await world.pass(second);
  assertEquals(other.assigned.length, 2);
});

Deno.test("fenced: of two processes with one instance id the older one stops, however long it was paused", async () => {
  for (const sleptMs of [0, 5 * second]) {
    await using world = await worldWithMessages(2, 5);
    const options = { instanceId: "one", sessionTimeoutMs: 3 * second };
    const older = await world.consumed(10, options);
    if (sleptMs > 0) {
      older.process.pause();
      await world.pass(sleptMs);
    }
    const newer = world.consume(["t"], options);
    await world.until("the new one", () => newer.assigned.length === 2);
    older.process.resume();
    await world.until("the end of the older one", () => older.end !== null);
    older.assertFailed("fenced", "instance one of group g");
    assertEquals(older.assigned, []);
    await world.pass(10 * second);
    assertEquals([newer.assigned.length, newer.end], [2, null], "it does not return");
    await rejectsWith("fenced", () => world.settle(older.consumer.next()));
  }
});

Deno.test("an instance whose process was paused past its session returns under its name", async () => {
  await using world = await worldWith(1);
  const member = world.join(["t"], { instanceId: "one", sessionTimeoutMs: 2 * second });
  member.iterate(() => sleep(member.process.clock, 1));
  await world.pass(second);
  member.process.pause();
  await world.pass(5 * second);
  assertEquals(membersOf(world), []);
  member.process.resume();
  produceToAll(world, 1, 0, 3);
  await world.until("the messages", () => member.seen.length === 3);
});

Deno.test("instances that stop and restart at random, without failures, deliver each message exactly once", async () => {
  for (let seed = 1; seed <= 3; seed += 1) {
    await using world = await worldWith(8, seed);
    const { random } = world;
    const names = ["one", "two", "three", "four"];
    const running = new Map<string, Member>();
    let produced = 0;
    for (let step = 0; step < 40; step += 1) {
      const instanceId = random.pick(names);
      const present = running.get(instanceId);
      if (present === undefined) {
        const autoCommitMs = random.pick([50, 3_600_000]);
        const member = world.join(["t"], { instanceId, autoCommitMs, sessionTimeoutMs: 60_000 });
        member.iterate(() => sleep(member.process.clock, random.below(5)));
        running.set(instanceId, member);
      } else {
        running.delete(instanceId);
        await world.settle(present.consumer.stop({ leave: random.chance(0.3), failed: false }));
      }
      produceToAll(world, 8, produced, 3);
      produced += 3;
      await world.pass(random.below(400));
    }
    for (const instanceId of names.filter((name) => !running.has(name))) {
      world.consume(["t"], { instanceId });
    }
    const seen = () => new Set(world.members.flatMap(({ values }) => values)).size;
    await world.until(`all messages of seed ${seed}`, () => seen() === 8 * produced);
    assertEquals(duplicatesOf(...world.members), [], `seed ${seed}`);
  }
});
