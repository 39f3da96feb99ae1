/** These tests check reading one partition without a group. */

import { assertEquals } from "@std/assert";
import { textOf } from "../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import type { PartitionRequests, RequestOptions } from "../../lib/client/connection/access.ts";
import { PartitionReader, type ReaderOptions } from "../../lib/client/consumer/partition_reader.ts";
import { rejectsWith } from "../support/refusals.ts";
import { FakeProcess, type World, worldWith } from "./consumer_world.ts";

/** Returns a world with the messages a to d. */
async function filledWorld(): Promise<World> {
  const world = await worldWith(1);
  world.partition("t", 0).produce("a", "b", "c");
  world.partition("t", 0).produce("d");
  return world;
}

function readerOf(world: World, options: ReaderOptions): PartitionReader {
  return new PartitionReader(world.access(new FakeProcess(world.clock)), "t", 0, options);
}

Deno.test("a reader returns the messages from its offset on, and waits for more", async () => {
  await using world = await filledWorld();
  const reader = readerOf(world, { from: 1 });
  const seen: string[] = [];
  const run = async () => {
    for await (const { topic, partition, offset, value } of reader) {
      seen.push(`${topic}/${partition}/${offset} ${textOf(value!)}`);
      if (offset === 4) return;
    }
  };
  const running = run();
  await world.pass(1_000);
  assertEquals(seen, ["t/0/1 b", "t/0/2 c", "t/0/3 d"]);
  world.partition("t", 0).produce("e");
  await world.settle(running);
  assertEquals(seen.at(-1), "t/0/4 e");
  assertEquals(reader.offset, 4);
});

Deno.test("a reader whose offset was deleted reports an error, and continues after a seek", async () => {
  await using world = await filledWorld();
  const reader = readerOf(world, { from: 0 });
  world.partition("t", 0).trim();
  await rejectsWith("offset_out_of_range", () => world.settle(reader.next()));
  reader.seek(3);
  const { records, startOffset, endOffset } = await world.settle(reader.next());
  assertEquals(records.map(({ value }) => textOf(value!)), ["d"]);
  assertEquals([startOffset, endOffset], [3, 4]);
});

Deno.test("a reader continues at the earliest or latest message if its options say so", async () => {
  for (const onBehind of ["earliest", "latest"] as const) {
    await using world = await filledWorld();
    const partition = world.partition("t", 0);
    partition.trim();
    const reader = readerOf(world, { from: 0, onBehind });
    await world.settle(reader.next());
    partition.produce("e");
    const { records } = await world.settle(reader.next());
    const seen = records.map(({ value }) => textOf(value!));
    assertEquals(seen, onBehind === "earliest" ? ["d", "e"] : ["e"]);
  }
});

Deno.test("a reader reaches the end when a recovery has lost the last offsets", async () => {
  await using world = await filledWorld();
  const reader = readerOf(world, { from: 0 });
  const partition = world.partition("t", 0);
  partition.applier.command({ kind: "advance", offset: 10 });
  assertEquals((await world.settle(reader.next())).records.length, 4);
  assertEquals((await world.settle(reader.next())).records.length, 0);
  assertEquals(reader.offset, 10);
  partition.produce("e");
  const { records } = await world.settle(reader.next());
  assertEquals(records.map(({ offset }) => offset), [10]);
});

Deno.test("an application's reader warns of lost messages, unless it has onLoss", async () => {
  await using world = await filledWorld();
  world.partition("t", 0).applier.command({ kind: "advance", offset: 10 });
  const reports: unknown[] = [];
  const warn = (line: string) => reports.push(line);
  const access = { ...world.access(new FakeProcess(world.clock)), isApplication: true, warn };
  for (const options of [{}, { onLoss: (...range: number[]) => reports.push(range) }]) {
    const reader = new PartitionReader(access, "t", 0, { from: 0, ...options });
    while (reader.offset < 10) await world.settle(reader.next());
  }
  assertEquals(reports, [
    "t/0: any messages from offset 4 on were lost in a recovery or restore; reading continues at 10",
    [4, 10],
  ]);
});

Deno.test("after a failure a reader asks again", async () => {
  await using world = await filledWorld();
  const reader = readerOf(world, { from: 0 });
  const first = await world.settle(reader.next());
  assertEquals(first.records.length, 4);
  world.partition("t", 0).produce("e");
  world.loses = (method) => method === "broker.fetch";
  await rejectsWith("unavailable", () => world.settle(reader.next()));
  world.loses = () => false;
  const { records } = await world.settle(reader.next());
  assertEquals(records.map(({ value }) => textOf(value!)), ["e"]);
});

Deno.test("a seek during a fetch determines the next messages", async () => {
  await using world = await filledWorld();
  const reader = readerOf(world, { from: 0 });
  const under = reader.next();
  reader.seek(3);
  assertEquals((await world.settle(under)).records, []);
  const { records } = await world.settle(reader.next());
  assertEquals(records.map(({ offset }) => offset), [3]);
});

Deno.test("a reader of a recreated topic starts at its first message, even if the first attempt fails", async () => {
  let listed = 0;
  const response = (name: string, { pin }: RequestOptions) => {
    pin!.raftGroupId ??= "p/2/0";
    if (pin!.raftGroupId !== "p/2/0") {
      throw new TrilogError("topic_replaced", "Cannot go on in t/0");
    }
    if (name === "broker.fetch") return { batches: [], startOffset: 0, endOffset: 100 };
    listed += 1;
    if (listed === 1) throw new TrilogError("unavailable", "Cannot use t/0: no leader yet");
    return { offset: 0 };
  };
  const client = {
    partitionRequest: async (_topic, _partition, { name }, _request, bounds) =>
      await response(name, bounds),
  } as PartitionRequests;
  const options = { from: 50, onReplaced: "restart", groupId: "p/1/0" } as const;
  const reader = new PartitionReader(client, "t", 0, options);
  await rejectsWith("unavailable", () => reader.next());
  await reader.next();
  assertEquals(reader.offset, 0);
});

Deno.test("a reader's signal ends its loop at the first message that it has not delivered", async () => {
  // The signal aborts before the loop, inside a fetched list, at its end, and during a wait.
  for (const [abortAt, count] of [["start", 0], [1, 2], [3, 4], ["wait", 4]] as const) {
    await using world = await filledWorld();
    const controller = new AbortController();
    const reader = readerOf(world, { from: 0, maxWaitMs: 20_000, signal: controller.signal });
    if (abortAt === "start") controller.abort();
    let [received, hasEnded] = [0, false];
    const run = async () => {
      for await (const { offset } of reader) {
        received += 1;
        if (offset === abortAt) controller.abort();
      }
      hasEnded = true;
    };
    const running = run();
    await world.pass(1_000);
    assertEquals(hasEnded, abortAt !== "wait");
    controller.abort();
    await world.pass(1);
    assertEquals(hasEnded, true);
    world.partition("t", 0).produce("e");
    await world.pass(1_000);
    await running;
    assertEquals([abortAt, received, reader.offset], [abortAt, count, count]);
  }
});

Deno.test("a loop that is left early skips no message, unless its body has sought", async () => {
  for (const [leave, expected] of [["break", 2], ["throw", 2], ["seek", 3]] as const) {
    await using world = await filledWorld();
    const reader = readerOf(world, { from: 0 });
    const run = async () => {
      for await (const { offset } of reader) {
        if (offset < 1) continue;
        if (leave === "throw") throw new Error("The body has failed");
        if (leave === "seek") reader.seek(3);
        break;
      }
    };
    await world.settle(Promise.allSettled([run()]));
    assertEquals([leave, reader.offset], [leave, leave === "seek" ? 3 : 1]);
    assertEquals((await world.settle(reader.next())).records[0].offset, expected);
  }
});

Deno.test("in a loop, the offset is never past a message that is not processed", async () => {
  await using world = await filledWorld();
  const controller = new AbortController();
  const reader = readerOf(world, { from: 0, signal: controller.signal });
  const offsets: number[] = [];
  const run = async () => {
    for await (const _ of reader) offsets.push(reader.offset);
  };
  const running = run();
  await world.pass(1_000);
  assertEquals([offsets, reader.offset], [[0, 1, 2, 3], 4]);
  controller.abort();
  await world.settle(running);
});
