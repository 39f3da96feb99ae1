/**
 * These tests check the delivery and commit guarantees of the client's consumer in a group,
 * including during crashes and pauses.
 */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { forgetWarnings } from "../../../lib/client/warnings.ts";
import { sleep } from "../../../lib/base/time/clock.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import {
  type ConsumerOptions,
  consumerSettings,
} from "../../../lib/client/consumer/consumer_options.ts";
import { deleteTopicMethod } from "../../../lib/protocol/mod.ts";
import { rejectsWith } from "../../support/refusals.ts";
import {
  type Member,
  produceToAll,
  second,
  valuesOf,
  worldBehind,
  worldWith,
  worldWithMessages,
} from "../../client/consumer_world.ts";

/** Returns the values that the members received, sorted by partition and sequence number. */
function allValues(members: readonly Member[]): string[] {
  const key = (value: string) => {
    const [partition, number] = value.split(":").map(Number);
    return partition * 1_000_000 + number;
  };
  return members.flatMap(({ values }) => values).sort((left, right) => key(left) - key(right));
}

function expected(partitions: number, count: number): string[] {
  return Array.from({ length: partitions }, (_, at) => valuesOf(at, 0, count)).flat();
}

Deno.test("a single consumer gets all messages in order, and stop commits them", async () => {
  await using world = await worldWithMessages(3, 10);
  const member = world.consume(["t"]);
  await world.pass(2 * second);
  produceToAll(world, 3, 10, 5);
  await world.pass(second);
  assertEquals(allValues([member]), expected(3, 15));
  for (let partition = 0; partition < 3; partition += 1) {
    const own = member.seen.filter((message) => message.partition === partition);
    assertEquals(own.map(({ offset }) => offset), Array.from({ length: 15 }, (_, at) => at));
  }
  await world.settle(member.consumer.stop());
  assertEquals(member.end, "done");
  assertEquals([0, 1, 2].map((number) => world.partition("t", number).committed()), [15, 15, 15]);
});

Deno.test("a delivered message is not committed until the next one is requested", async () => {
  await using world = await worldWithMessages(1, 3);
  const member = world.join(["t"]);
  await world.settle(member.consumer.next());
  await world.settle(member.consumer.next());
  await world.pass(3 * second);
  assertEquals(world.partition("t", 0).committed(), 1);
  await world.settle(member.consumer.stop({ failed: true }));
  assertEquals(world.partition("t", 0).committed(), 1);
  const next = await world.started();
  assertEquals(next.values, ["0:1", "0:2"]);
});

Deno.test("members share the partitions, and partitions that do not move are not claimed again", async () => {
  await using world = await worldWithMessages(4, 5);
  const first = world.consume(["t"]);
  await world.pass(2 * second);
  const late = world.consume(["t"]);
  await world.pass(2 * second);
  produceToAll(world, 4, 5, 5);
  await world.pass(2 * second);
  assertEquals([first.assigned.length, late.assigned.length], [2, 2]);
  assertEquals(allValues([first, late]), expected(4, 10));
  for (let number = 0; number < 4; number += 1) {
    const moved = late.assigned.includes(`t/${number}`);
    assertEquals(world.partition("t", number).claims.length, moved ? 2 : 1);
  }
  await world.settle(late.consumer.stop());
  await world.pass(second);
  produceToAll(world, 4, 10, 5);
  await world.pass(second);
  assertEquals(first.assigned.length, 4);
  assertEquals(allValues([first, late]), expected(4, 15));
});

Deno.test("a killed member's partitions move within its session timeout, and resume at its committed offsets", async () => {
  await using world = await worldWithMessages(2, 10);
  const options = { sessionTimeoutMs: 4 * second, autoCommit: false };
  const victim = world.consume(["t"], options);
  const other = world.consume(["t"], options);
  await world.pass(2 * second);
  assertEquals([victim.assigned.length, other.assigned.length], [1, 1]);
  await world.settle(victim.consumer.commit());
  const lost = Number(victim.assigned[0].slice(2));
  produceToAll(world, 2, 10, 5);
  await world.pass(second);
  victim.process.pause();
  await world.pass(5 * second);
  assertEquals(other.assigned.length, 2);
  const taken = other.values.filter((value) => value.startsWith(`${lost}:`));
  const committed = world.partition("t", lost).committed()!;
  assert(committed >= 10, "what it had handed out was committed");
  assertEquals(taken, valuesOf(lost, committed, 15 - committed));
});

Deno.test("a consumer that waits for a killed member gets its messages, even if the coordinator fails to respond", async () => {
  await using world = await worldWith(1);
  const victim = await world.started({ sessionTimeoutMs: 20 * second });
  victim.process.pause();
  produceToAll(world, 1, 0, 10);
  const next = world.consume(["t"], { until: () => 10 });
  await world.pass(2 * second);
  world.loses = (method) => method === "manager.describe_group";
  await world.pass(8 * second);
  world.loses = () => false;
  await world.until("the end", () => next.end !== null);
  assertEquals([next.end, next.values.length], ["done", 10]);
});

Deno.test("a member paused past its session cannot commit, and rejoins under a new id", async () => {
  await using world = await worldWithMessages(1, 10);
  const options = { sessionTimeoutMs: 2 * second, autoCommit: false };
  const paused = await world.started(options);
  assertEquals(paused.values.length, 10);
  paused.process.pause();
  const other = world.consume(["t"], options);
  await world.pass(4 * second);
  assertEquals(other.values.length, 10, "nothing was committed, so all is delivered again");
  await world.settle(other.consumer.commit());
  paused.process.resume();
  await rejectsWith("fenced", () => world.settle(paused.consumer.commit()));
  assertEquals(world.partition("t", 0).committed(), 10);
  await world.settle(other.consumer.stop());
  await world.pass(3 * second);
  produceToAll(world, 1, 10, 1);
  await world.pass(second);
  assertEquals(paused.values.at(-1), "0:10", "it takes part again");
});

Deno.test("after a pause a member delivers no prefetched messages of partitions that it has lost", async () => {
  await using world = await worldWithMessages(1, 10);
  const options = { sessionTimeoutMs: 2 * second, autoCommitMs: 100 };
  const paused = world.join(["t"], options);
  paused.iterate(() => sleep(paused.process.clock, 200));
  await world.pass(900);
  const seen = paused.values.length;
  assert(seen > 1 && seen < 9);
  paused.process.pause();
  const other = world.consume(["t"], options);
  await world.pass(4 * second);
  assertEquals(other.values.at(-1), "0:9");
  paused.process.resume();
  await world.pass(4 * second);
  assertEquals(paused.values.length, seen);
  assert(paused.end === null, "it takes part again");
  await world.settle(other.consumer.stop());
  produceToAll(world, 1, 10, 1);
  await world.pass(2 * second);
  assertEquals(paused.values.slice(seen), ["0:10"]);
});

Deno.test("a short pause of a member delays its deliveries by one request", async () => {
  await using world = await worldWithMessages(1, 10);
  const napping = world.join(["t"], { sessionTimeoutMs: 10 * second });
  napping.iterate(() => sleep(napping.process.clock, 200));
  await world.pass(900);
  await world.pause(napping, 6 * second);
  await world.pass(5 * second);
  assertEquals(napping.values, expected(1, 10), "it was not expelled and lost nothing");
});

Deno.test("a partition moves only after its delivered messages are committed", async () => {
  await using world = await worldWithMessages(2, 4);
  const options = { autoCommit: false, revokeMs: 5 * second };
  const first = await world.started(options);
  const late = world.consume(["t"], options);
  await world.pass(2 * second);
  assertEquals([first.assigned.length, late.assigned.length], [2, 0]);
  await world.settle(first.consumer.commit());
  await world.pass(second);
  assertEquals([first.assigned.length, late.assigned.length], [1, 1]);
  assertEquals(late.values, [], "everything had been committed");
});

Deno.test("a member that does not commit in time loses the partition and gets an error", async () => {
  await using world = await worldWithMessages(2, 4);
  const options = { autoCommit: false, revokeMs: second };
  const first = await world.started(options);
  const late = world.consume(["t"], options);
  await world.pass(4 * second);
  assertEquals(late.values.length, 4, "delivered again");
  await rejectsWith("fenced", () => world.settle(first.consumer.commit()));
  await world.settle(first.consumer.commit());
});

Deno.test("a consumer behind the start offset fails with a clear error, or continues as its options specify", async () => {
  for (const onBehind of ["fail", "earliest", "latest"] as const) {
    await using world = await worldBehind(1);
    const behind = await world.started({ onBehind });
    produceToAll(world, 1, 15, 1);
    await world.pass(second);
    if (onBehind === "fail") {
      behind.assertFailed("offset_out_of_range", "t/0 at offset 5 for group g");
    } else assertEquals(behind.values, expected(1, 16).slice(onBehind === "earliest" ? 10 : 15));
  }
});

Deno.test("the earlier name of onBehind means the same, unless both are given", () => {
  const behind = (options: ConsumerOptions) => consumerSettings(options).onBehind;
  assertEquals(behind({ onOutOfRange: "error" }), "fail");
  assertEquals(behind({ onOutOfRange: "earliest" }), "earliest");
  assertEquals(behind({ onOutOfRange: "earliest", onBehind: "latest" }), "latest");
  assertThrows(() => behind({ onOutOfRange: "skip" as "error" }), TrilogError, "onOutOfRange");
});

Deno.test("a member that starts at the latest message commits that offset at once, so nothing is skipped", async () => {
  await using world = await worldWithMessages(1, 5);
  const options = { from: "latest", autoCommit: false, sessionTimeoutMs: second } as const;
  const first = world.consume(["t"], options);
  await world.pass(second / 2);
  assertEquals(world.partition("t", 0).committed(), 5);
  first.process.pause();
  produceToAll(world, 1, 5, 5);
  const next = world.consume(["t"], options);
  await world.pass(4 * second);
  assertEquals(next.values, expected(1, 10).slice(5));
});

Deno.test("a consumer with an end offset stops there in all partitions that it owns", async () => {
  await using world = await worldWithMessages(3, 5);
  produceToAll(world, 3, 5, 5);
  const member = world.consume(["t"], { until: (_, partition) => partition === 2 ? 0 : 7 });
  await world.pass(2 * second);
  assertEquals(member.end, "done");
  assertEquals(allValues([member]), expected(2, 10).filter((value) => Number(value.slice(2)) < 7));
  await world.settle(member.consumer.stop());
  assertEquals(world.partition("t", 0).committed(), 7);
});

Deno.test("added partitions are consumed, and the partitions of a deleted topic are dropped", async () => {
  await using world = await worldWith(1);
  const member = await world.started();
  await world.addPartitions("t", 3);
  produceToAll(world, 3, 0, 2);
  await world.pass(second);
  assertEquals(allValues([member]), expected(3, 2));
  await world.managers.ask(deleteTopicMethod, { requestId: "delete", name: "t" });
  await world.pass(3 * second);
  assertEquals([member.end, member.assigned], [null, []]);
  await world.createTopic("t", 1);
  produceToAll(world, 1, 100, 1);
  await world.pass(second);
  assertEquals(member.values.at(-1), "0:100", "a namesake is consumed from its own beginning");
});

Deno.test("a consumer of two topics survives the deletion of one, even if it was expelled meanwhile", async () => {
  await using world = await worldWith(1);
  await world.createTopic("u", 1);
  const member = world.consume(["t", "u"], { sessionTimeoutMs: 2 * second });
  await world.pass(second);
  assertEquals(member.assigned, ["t/0", "u/0"]);
  member.process.pause();
  await world.managers.ask(deleteTopicMethod, { requestId: "delete", name: "u" });
  await world.pass(4 * second);
  member.process.resume();
  await world.pass(3 * second);
  produceToAll(world, 1, 0, 3);
  await world.pass(second);
  assertEquals([member.end, member.assigned], [null, ["t/0"]]);
  assertEquals(member.values, ["0:0", "0:1", "0:2"]);
  await world.createTopic("u", 1);
  await world.pass(second);
  assertEquals(member.assigned, ["t/0", "u/0"], "it consumes the topic when it is made again");
});

Deno.test("a missing topic makes the next request for a message fail", async () => {
  await using world = await worldWith(1);
  const member = world.join(["t", "none"]);
  await rejectsWith("no_such_topic", () => world.settle(member.consumer.next()));
});

Deno.test("consuming continues while no manager leads, and a new leader expels no member that sends heartbeats", async () => {
  await using world = await worldWith(2);
  const options = { sessionTimeoutMs: 3 * second };
  const members = [world.consume(["t"], options), world.consume(["t"], options)];
  await world.pass(second);
  const claims = () => [0, 1].map((number) => world.partition("t", number).claims.length);
  const before = claims();
  world.managers.elect(null);
  produceToAll(world, 2, 0, 5);
  await world.pass(5 * second);
  assertEquals(allValues(members), expected(2, 5));
  world.managers.elect("m2");
  await world.pass(6 * second);
  assertEquals(claims(), before);
  assertEquals(members.map(({ assigned }) => assigned.length), [1, 1]);
});

Deno.test("a rebalance whose leader dies is finished by the next leader", async () => {
  await using world = await worldWithMessages(6, 20);
  const members = [world.consume(["t"])];
  await world.pass(second);
  for (let round = 0; round < 4; round += 1) {
    members.push(world.consume(["t"]));
    await world.pass(3);
    world.managers.elect(null);
    await world.pass(300);
    world.managers.elect(`m${1 + (round + 1) % 3}`);
  }
  await world.pass(5 * second);
  produceToAll(world, 6, 20, 20);
  await world.pass(2 * second);
  assertEquals(allValues(members), expected(6, 40));
  assertEquals(members.flatMap(({ assigned }) => assigned).sort().length, 6);
});

Deno.test("members that join and leave cleanly deliver each message exactly once", async () => {
  for (let seed = 1; seed <= 6; seed += 1) {
    await using world = await worldWith(12, seed);
    const { random } = world;
    const active: Member[] = [];
    let produced = 0;
    for (let step = 0; step < 25; step += 1) {
      if (active.length < 5 && (active.length === 0 || random.chance(0.6))) {
        const member = world.join(["t"], { strategy: seed % 2 === 0 ? "range" : "round_robin" });
        member.iterate(() => random.chance(0.02) ? world.pass(0).catch(() => {}) : undefined);
        active.push(member);
      } else if (random.chance(0.6)) {
        const [leaver] = active.splice(random.below(active.length), 1);
        await world.settle(leaver.consumer.stop());
      }
      produceToAll(world, 12, produced, 5);
      produced += 5;
      await world.pass(random.below(400));
    }
    if (active.length === 0) world.consume(["t"]);
    await world.pass(10 * second);
    assertEquals(allValues(world.members), expected(12, produced), `seed ${seed}`);
  }
});

Deno.test("after pauses of any process and length, committed messages are not delivered again", async () => {
  for (let seed = 1; seed <= 12; seed += 1) {
    await using world = await worldWith(4, seed);
    const { random } = world;
    const repeated: string[] = [];
    const members = [1, 2, 3].map(() => {
      const member = world.join(["t"], { sessionTimeoutMs: 2 * second, autoCommitMs: 100 });
      return member.iterate(({ partition, offset }) => {
        const committed = world.partition("t", partition).committed() ?? 0;
        if (offset < committed) repeated.push(`${partition}/${offset} of ${committed}`);
        return sleep(member.process.clock, random.below(20));
      });
    });
    let produced = 0;
    for (let step = 0; step < 12; step += 1) {
      if (random.chance(0.7)) random.pick(members).process.pause();
      produceToAll(world, 4, produced, 10);
      produced += 10;
      await world.pass(random.below(4 * second));
      for (const { process } of members) process.resume();
      await world.pass(random.below(500));
    }
    await world.pass(10 * second);
    assertEquals(repeated, [], `seed ${seed}`);
    assertEquals(new Set(allValues(members)).size, 4 * produced, `seed ${seed}`);
  }
});

Deno.test("with pauses and lost responses nothing is skipped, and everything is eventually committed", async () => {
  for (let seed = 1; seed <= 8; seed += 1) {
    await using world = await worldWith(4, seed);
    const { random } = world;
    let produced = 0;
    const members = [0, 1, 2].map((at) => {
      const named = random.chance(0.5) ? { instanceId: `member-${at}` } : {};
      return world.consume(["t"], { sessionTimeoutMs: 2 * second, autoCommitMs: 200, ...named });
    });
    world.loss = 0.05;
    for (let step = 0; step < 12; step += 1) {
      const victim = random.pick(members);
      if (random.chance(0.5)) victim.process.pause();
      produceToAll(world, 4, produced, 5);
      produced += 5;
      await world.pass(random.below(4 * second));
      for (const { process } of members) process.resume();
    }
    world.loss = 0;
    await world.pass(30 * second);
    assertEquals(new Set(allValues(members)).size, 4 * produced, `seed ${seed}`);
    for (let number = 0; number < 4; number += 1) {
      assertEquals(world.partition("t", number).committed(), produced, `seed ${seed}`);
    }
  }
});

Deno.test("automatic commits that are refused cause one warning, and lost ones cause none", async () => {
  await using world = await worldWithMessages(1, 3);
  const printed: string[] = [];
  const { error } = console;
  console.error = (line) => printed.push(line);
  using _restore = { [Symbol.dispose]: () => console.error = error };
  forgetWarnings();
  let failure = new TrilogError("unavailable", "Cannot commit: no leader");
  world.loses = (method) => {
    if (method === "broker.commit") throw failure;
    return false;
  };
  world.consume(["t"]);
  await world.pass(20 * second);
  assertEquals(printed, []);
  failure = new TrilogError("not_authorized", "Cannot commit: no permission");
  await world.pass(20 * second);
  assertEquals(printed.length, 1);
  assert(printed[0].endsWith("may be delivered again. Cannot commit: no permission"), printed[0]);
});
