/**
 * These tests check what an application observes when a consumer's partitions are assigned, revoked
 * or paused, when they fail, and when it seeks. A message is "in progress" from its delivery until
 * the application asks for the next one.
 */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { sleep } from "../../../lib/base/time/clock.ts";
import { textOf } from "../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import type { TopicPartition } from "../../../lib/client/consumer/consumer_options.ts";
import { deleteTopicMethod, groupHeartbeatMethod } from "../../../lib/protocol/mod.ts";
import { rejectsWith, throwsWith } from "../../support/refusals.ts";
import {
  duplicatesOf,
  type Member,
  produceTo,
  produceToAll,
  second,
  worldBehind,
  worldWith,
  worldWithMessages,
} from "../../client/consumer_world.ts";

/** An auto-commit interval that is longer than any test. */
const NO_AUTO_COMMIT = { autoCommitMs: 3_600 * second } as const;

function numbersOf(partitions: readonly TopicPartition[]): number[] {
  return partitions.map(({ partition }) => partition);
}

Deno.test("a failed partition is reported within a second, whatever backlog another partition has", async () => {
  await using world = await worldBehind(2);
  produceTo(world, 1, 0, 1_000);
  const member = world.join(["t"]).iterate(() => sleep(world.clock, 100));
  const startedMs = world.clock.monotonicMs();
  await world.until("the error", () => member.end !== null);
  assert(world.clock.monotonicMs() - startedMs < second, "long before the backlog of 100 s ends");
  member.assertFailed("offset_out_of_range", "t/0 at offset 5");
  member.iterate();
  const ofOther = () => member.seen.filter(({ partition }) => partition === 1).length;
  await world.until("the backlog", () => ofOther() === 1_000);
  assertEquals(member.seen.filter(({ partition }) => partition === 0).length, 0);
  assertEquals(member.end, null, "it is heard of once");
  produceTo(world, 1, 1_000, 1);
  await world.pass(second);
  assertEquals(member.values.at(-1), "1:1000", "the other partition goes on");
  member.consumer.seek("t", 0, 10);
  await world.pass(second);
  assertEquals(member.values.slice(-5), [10, 11, 12, 13, 14].map((at) => `0:${at}`));
  assertEquals(duplicatesOf(member), []);
});

Deno.test("a failed partition does not prevent the others from reaching their end", async () => {
  await using world = await worldBehind(2);
  produceTo(world, 1, 0, 5);
  const member = world.consume(["t"], { until: (_, partition) => partition === 0 ? 15 : 5 });
  await world.until("the error", () => member.end !== null);
  assert(member.end instanceof TrilogError);
  member.iterate();
  await world.until("the end", () => member.end !== null);
  assertEquals([member.end, member.values.length], ["done", 5]);
});

Deno.test("a rebalance without failures redelivers nothing, and does not wait for the next auto-commit", async () => {
  await using world = await worldWithMessages(4, 250);
  const first = await world.consumed(1_000, NO_AUTO_COMMIT);
  const late = await world.started(NO_AUTO_COMMIT);
  assertEquals([first.assigned.length, late.assigned.length], [2, 2], "it took less than a second");
  produceToAll(world, 4, 250, 10);
  await world.pass(second);
  assertEquals(duplicatesOf(first, late), []);
  assertEquals(first.seen.length + late.seen.length, 1_040);
});

Deno.test("a message in progress when its partition is revoked is committed once it is done", async () => {
  await using world = await worldWithMessages(2, 20);
  const first = world.join(["t"], NO_AUTO_COMMIT);
  first.iterate(() => sleep(first.process.clock, 300));
  await world.pass(second);
  const late = await world.started(NO_AUTO_COMMIT);
  assertEquals([first.assigned.length, late.assigned.length], [1, 1]);
  await world.until("all messages", () => first.seen.length + late.seen.length >= 40);
  assertEquals(duplicatesOf(first, late), []);
  const moved = Number(late.assigned[0].slice(2));
  assert(first.seen.some(({ partition }) => partition === moved), "it had begun with that one");
});

Deno.test("a commit whose responses are lost during a revocation is retried until it succeeds", async () => {
  await using world = await worldWithMessages(2, 50);
  const first = await world.started({ ...NO_AUTO_COMMIT, revokeMs: 60 * second });
  let lost = 0;
  world.loses = (method) => method === "broker.commit" && (lost += 1) <= 2;
  const late = world.consume(["t"], NO_AUTO_COMMIT);
  await world.pass(20 * second);
  assertEquals([lost > 2, first.assigned.length, late.assigned.length], [true, 1, 1]);
  assertEquals(duplicatesOf(first, late), []);
});

Deno.test("listeners are called before a partition's first message and before its revocation", async () => {
  await using world = await worldWithMessages(2, 3);
  const heard: string[] = [];
  const first: Member = world.consume(["t"], {
    autoCommit: false,
    onAssigned: async (partitions) => {
      await sleep(world.clock, 200);
      heard.push(`+${numbersOf(partitions)} seen ${first.seen.length}`);
    },
    onRevoked: async (partitions) => {
      heard.push(`-${numbersOf(partitions)}`);
      await sleep(world.clock, 300);
      await first.consumer.commit();
    },
  });
  await world.pass(2 * second);
  assertEquals(heard, ["+0,1 seen 0"]);
  assertEquals(first.seen.length, 6);
  const late = await world.started({ autoCommit: false });
  const moved = late.assigned.map((partitionRef) => Number(partitionRef.slice(2)));
  assertEquals([heard[1], moved.length], [`-${moved}`, 1]);
  assertEquals(late.values, [], "what the first had handed out was committed by its listener");
  await world.settle(first.consumer.stop());
  assertEquals(heard.length, 3, "and at the end");
  assertEquals(heard[2], `-${1 - moved[0]}`);
});

Deno.test("partitions that another member already owns are reported as lost, not revoked", async () => {
  await using world = await worldWith(2);
  const heard: string[] = [];
  const note = (sign: string) => (partitions: readonly TopicPartition[]) =>
    void heard.push(`${sign}${numbersOf(partitions)}`);
  const options = { sessionTimeoutMs: second, onRevoked: note("-"), onLost: note("!") };
  const paused = await world.started(options);
  await world.pause(paused, 4 * second);
  await world.pass(2 * second);
  assertEquals(heard, ["!0,1"]);
  await world.managers.ask(deleteTopicMethod, { requestId: "delete", name: "t" });
  await world.pass(3 * second);
  assertEquals(heard, ["!0,1", "!0,1"]);
});

Deno.test("a listener's error is reported once, and does not prevent assignment or revocation", async () => {
  await using world = await worldWithMessages(1, 3);
  const own = new Error("a fault of the program");
  const member = await world.started({
    onAssigned: () => {
      throw own;
    },
  });
  assertEquals(member.end as unknown, own);
  member.iterate();
  await world.pass(second);
  assertEquals([member.end, member.values.length], [null, 3]);
});

Deno.test("a listener that never resolves delays a partition and the end by revokeMs at most", async () => {
  await using world = await worldWith(2);
  const stuck = new Promise<void>(() => {});
  const first = await world.started({ revokeMs: second, onRevoked: () => stuck });
  const late = world.consume(["t"]);
  await world.pass(second / 2);
  assertEquals(late.assigned.length, 0);
  await world.pass(2 * second);
  assertEquals(late.assigned.length, 1);
  const startedMs = world.clock.monotonicMs();
  await world.settle(first.consumer.stop());
  assert(world.clock.monotonicMs() - startedMs < 2 * second);
});

Deno.test("after a listener that never resolves, a consumer continues with its next assignment", async () => {
  await using world = await worldWith(2);
  const heard: string[] = [];
  const first = await world.started({
    revokeMs: second,
    onRevoked: () => new Promise<void>(() => {}),
    onAssigned: (partitions) => void heard.push(`${partitions.length} assigned`),
  });
  const late = world.consume(["t"]);
  await world.pass(3 * second);
  await world.settle(late.consumer.stop());
  await world.pass(second);
  for (const partition of [0, 1]) produceTo(world, partition, 0, 3);
  await world.pass(second);
  assertEquals([first.values.length, heard], [6, ["2 assigned", "1 assigned"]]);
});

Deno.test("a paused partition stays assigned, delivers nothing, and resumes at the same offset", async () => {
  await using world = await worldWith(2);
  const member = await world.started();
  member.consumer.pause([{ topic: "t", partition: 0 }]);
  assertEquals(numbersOf(member.consumer.paused), [0]);
  produceToAll(world, 2, 0, 10);
  await world.pass(30 * second);
  assertEquals([...new Set(member.seen.map(({ partition }) => partition))], [1]);
  assertEquals(member.assigned.length, 2);
  member.consumer.resume();
  await world.pass(second);
  assertEquals(member.seen.map(({ partition }) => partition).filter((at) => at === 0).length, 10);
  assertEquals([member.consumer.paused, duplicatesOf(member)], [[], []]);
  const none = { topic: "t", partition: 7 };
  throwsWith("invalid_argument", () => member.consumer.pause([none]));
});

Deno.test("a seek forward skips and is committed, and a seek back redelivers without lowering the commit", async () => {
  await using world = await worldWithMessages(1, 10);
  const member = await world.started();
  member.consumer.seek("t", 0, 4);
  await world.pass(3 * second);
  assertEquals(member.values.slice(10), [4, 5, 6, 7, 8, 9].map((at) => `0:${at}`));
  assertEquals(world.partition("t", 0).committed(), 10);
  member.consumer.pause();
  produceTo(world, 0, 10, 10);
  await world.pass(second);
  member.consumer.seek("t", 0, 18);
  await world.pass(2 * second);
  assertEquals(world.partition("t", 0).committed(), 18);
  member.consumer.resume();
  await world.pass(second);
  assertEquals(member.values.slice(16), ["0:18", "0:19"]);
  assertThrows(() => member.consumer.seek("t", 1, 0), TrilogError, "not assigned");
  assertThrows(() => member.consumer.seek("t", 0, -1), TrilogError, "offset");
});

Deno.test("a seek counts the message in progress as done and delivers from the new offset", async () => {
  await using world = await worldWithMessages(1, 10);
  const { consumer } = world.join(["t"]);
  const next = async () => textOf((await world.settle(consumer.next()))!.value!);
  assertEquals(await next(), "0:0");
  consumer.seek("t", 0, 7);
  assertEquals([await next(), await next()], ["0:7", "0:8"]);
  consumer.seek("t", 0, 1);
  assertEquals(await next(), "0:1");
});

Deno.test("onAssigned may seek, so that an application can store its own offsets", async () => {
  await using world = await worldWithMessages(2, 10);
  const member: Member = world.consume(["t"], {
    onAssigned: (partitions) => {
      for (const { topic, partition } of partitions) member.consumer.seek(topic, partition, 8);
    },
  });
  await world.pass(second);
  assertEquals(member.values.sort(), ["0:8", "0:9", "1:8", "1:9"]);
  await world.settle(member.consumer.stop());
  assertEquals([0, 1].map((at) => world.partition("t", at).committed()), [10, 10]);
});

Deno.test("a consumer with an end offset does not finish while a partition is paused before it", async () => {
  await using world = await worldWithMessages(1, 3);
  const member = world.consume(["t"], {
    until: () => 3,
    onAssigned: () => sleep(world.clock, 1),
  });
  await world.until("an assignment", () => member.assigned.length > 0);
  member.consumer.pause();
  await world.pass(5 * second);
  assertEquals([member.end, member.values.length], [null, 0]);
  member.consumer.resume();
  await world.pass(second);
  assertEquals([member.end, member.values.length], ["done", 3]);
});

Deno.test("a consumer with an end offset continues in a partition that is reassigned after its revocation", async () => {
  await using world = await worldWithMessages(2, 10);
  const untilTen = { until: () => 10 };
  const first = world.join(["t"], {
    ...untilTen,
    onRevoked: () => sleep(world.clock, 2 * second),
  });
  first.iterate(() => sleep(world.clock, 50));
  await world.until("the first messages", () => first.seen.length === 4);
  const late = await world.started(untilTen);
  assertEquals([first.end, late.values], [null, []]);
  await world.settle(late.consumer.stop());
  await world.until("the end", () => first.end !== null);
  assertEquals([first.end, new Set(first.values).size], ["done", 20]);
});

Deno.test("a consumer with an end offset waits until the coordinator has recorded its releases", async () => {
  await using world = await worldWithMessages(2, 10);
  for (const { handlers } of world.managers.servers.values()) {
    const { name, request } = groupHeartbeatMethod;
    const handle = handlers.get(name)!;
    handlers.set(name, async (params, call) => {
      if (request.decode(params, name).released.length > 0) await sleep(world.clock, 500);
      return await handle(params, call);
    });
  }
  const first: Member = world.consume(["t"], {
    until: () => 10,
    onAssigned: (partitions) => {
      if (partitions.length === 2) first.consumer.pause([{ topic: "t", partition: 1 }]);
    },
  });
  await world.until("the end of one", () => first.seen.length === 10);
  const late = world.consume(["t"]);
  await world.until("the release", () => first.assigned.length === 1);
  await world.settle(late.consumer.stop());
  await world.until("the end", () => first.end !== null);
  assertEquals([first.end, first.seen.length, late.seen.length], ["done", 20, 0]);
});

Deno.test("invalid arguments are refused by name", async () => {
  await using world = await worldWith(1);
  const wrong = [
    { sessionTimeoutMs: 10 },
    { maxBytes: 0 },
    { onBehind: "skip" },
    { strategy: "fair" },
    { autoCommitMs: 0 },
    { instanceId: "no name" },
    { name: "two words" },
  ];
  for (const options of wrong) {
    const [name] = Object.keys(options);
    throwsWith("invalid_argument", () => world.join(["t"], options as { maxBytes: number }), name);
  }
  const { consumer } = world.join(["t"]);
  assertThrows(() => world.join(["../t"]), TrilogError, "topics");
  await rejectsWith("invalid_argument", () => consumer.nextBatch(0));
});

Deno.test("a seek beyond the end is an error, and commits continue after a seek back", async () => {
  await using world = await worldWithMessages(1, 10);
  const member = await world.started();
  member.consumer.seek("t", 0, 1_000);
  await world.pass(3 * second);
  member.assertFailed("offset_out_of_range");
  member.consumer.seek("t", 0, 8);
  member.iterate();
  produceTo(world, 0, 10, 5);
  await world.pass(2 * second);
  assertEquals(member.values.at(-1), "0:14");
  assertEquals(world.partition("t", 0).committed(), 15);
  await world.settle(member.consumer.stop());
});
