/** `trilog consume` without a group, against partitions on virtual time. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import {
  consumeLast,
  consumePartitions,
  type Consumption,
  type Queue,
} from "../../../lib/tools/messages/consume_partitions.ts";
import { MessagePrinter } from "../../../lib/tools/messages/message_printer.ts";
import { Progress } from "../../../lib/tools/cli/progress.ts";
import { PartitionReader } from "../../../lib/queue/client/partition_reader.ts";
import { listOffsetsMethod } from "../../../lib/queue/protocol/mod.ts";
import { FakeTerminal } from "../../tools/cli/fake_terminal.ts";
import { FakeProcess, type World, worldWith } from "./consumer_world.ts";

const second = 1_000;

function queueOf(world: World): Queue {
  const access = world.access(new FakeProcess(world.clock));
  return {
    offset: async (topic, partition, at, timeMs = 0) => {
      const request = { at, timeMs };
      const { offset } = await access.partitionRequest(
        topic,
        partition,
        listOffsetsMethod,
        request,
        { deadlineMs: 5 * second },
      );
      return offset;
    },
    reader: (topic, partition, options) => new PartitionReader(access, topic, partition, options),
  };
}

interface Run {
  readonly terminal: FakeTerminal;
  readonly options: Consumption;
  readonly controller: AbortController;
}

function runOf(world: World, partitions: number[], more: Partial<Consumption> = {}): Run {
  const terminal = new FakeTerminal();
  const progress = new Progress({
    terminal,
    clock: world.clock,
    verb: "consumed",
    silent: true,
  });
  const printer = new MessagePrinter({
    terminal,
    topic: "t",
    form: "value",
    max: Infinity,
    progress,
  });
  const controller = new AbortController();
  const position = { kind: "earliest" } as const;
  const { signal } = controller;
  const fixed = { topic: "t", partitions, position, onBehind: "fail", follow: false } as const;
  const options = { ...fixed, printer, signal, ...more };
  return { terminal, options, controller };
}

function linesOf(terminal: FakeTerminal): string[] {
  return terminal.stdout.split("\n").slice(0, -1);
}

Deno.test("following a partition for thousands of fetches leaves nothing on the signal", async () => {
  await using world = await worldWith(1);
  const { terminal, options, controller } = runOf(world, [0], { follow: true });
  const { signal } = controller;
  let listeners = 0;
  let most = 0;
  let added = 0;
  const { addEventListener: add, removeEventListener: remove } = signal;
  signal.addEventListener = (...args: Parameters<typeof add>) => {
    added += 1;
    listeners += 1;
    most = Math.max(most, listeners);
    add.apply(signal, args);
  };
  signal.removeEventListener = (...args: Parameters<typeof remove>) => {
    listeners -= 1;
    remove.apply(signal, args);
  };
  const running = consumePartitions(queueOf(world), options);
  for (let count = 0; count < 1_000; count += 1) {
    world.partition("t", 0).produce(`message ${count}`);
    await world.pass(10);
  }
  assertEquals(linesOf(terminal).length, 1_000);
  controller.abort();
  await world.settle(running);
  assert(added > 300, `${added} fetches were waited for`);
  assertEquals([most, listeners], [1, 0]);
});

Deno.test("with follow an outage ends nothing, however long it lasts", async () => {
  await using world = await worldWith(1);
  const { terminal, options, controller } = runOf(world, [0], { follow: true });
  const running = consumePartitions(queueOf(world), options);
  world.partition("t", 0).produce("before");
  await world.pass(second);
  world.loses = (method) => method === "broker.fetch";
  await world.pass(100 * second);
  world.loses = () => false;
  world.partition("t", 0).produce("after");
  // The attempt under way is lost as well.
  await world.pass(40 * second);
  assertEquals(linesOf(terminal), ["before", "after"]);
  controller.abort();
  await world.settle(running);
});

Deno.test("with follow the first offset is waited for, until the signal; without, it is given up", async () => {
  await using world = await worldWith(1);
  world.partition("t", 0).produce("a", "b");
  world.loses = (method) => method === "broker.list_offsets";
  const queue = queueOf(world);
  await assertRejects(() => world.settle(consumePartitions(queue, runOf(world, [0]).options)));
  const follow = (position: Consumption["position"]) =>
    runOf(world, [0], { follow: true, position });
  const runs = [
    follow({ kind: "earliest" }),
    follow({ kind: "latest" }),
    follow({ kind: "offset", offset: 1 }),
    follow({ kind: "before_end", count: 1 }),
  ];
  const [last, interrupted] = [follow({ kind: "earliest" }), follow({ kind: "earliest" })];
  const running = runs.map(({ options }) => consumePartitions(queue, options));
  running.push(consumeLast(queue, 1, last.options));
  const waiting = consumePartitions(queue, interrupted.options);
  await world.pass(100 * second);
  interrupted.controller.abort();
  await world.settle(waiting);
  world.loses = () => false;
  await world.pass(10 * second);
  world.partition("t", 0).produce("c");
  await world.pass(second);
  const printed = [...runs, last, interrupted].map(({ terminal }) => linesOf(terminal).join(""));
  assertEquals(printed, ["abc", "c", "bc", "bc", "bc", ""]);
  for (const { controller } of [...runs, last]) controller.abort();
  await world.settle(Promise.all(running));
});

Deno.test("with follow the messages of partitions that are added later are printed, too", async () => {
  await using world = await worldWith(1);
  const topic = () => world.managers.servers.get("m1")!.machine.state.topics.get("t");
  const count = () => topic()?.partitions.length ?? null;
  const added = { clock: world.clock, count };
  const { terminal, options, controller } = runOf(world, [0], { follow: true, added });
  const running = consumePartitions(queueOf(world), options);
  world.partition("t", 0).produce("first");
  await world.pass(second);
  // The new partitions have no leaders for a while.
  world.loses = (method) => method === "broker.list_offsets";
  await world.addPartitions("t", 3);
  world.partition("t", 2).produce("added");
  await world.pass(2 * second);
  assertEquals(linesOf(terminal), ["first", "added"]);
  controller.abort();
  await world.settle(running);
});

Deno.test("from an offset beyond the end nothing is printed until a message has it", async () => {
  await using world = await worldWith(1);
  const position = { kind: "offset", offset: 3 } as const;
  world.partition("t", 0).produce("m0", "m1");
  const ending = runOf(world, [0], { position });
  await world.settle(consumePartitions(queueOf(world), ending.options));
  assertEquals(linesOf(ending.terminal), []);
  const following = runOf(world, [0], { position, follow: true });
  const running = consumePartitions(queueOf(world), following.options);
  await world.pass(second);
  world.partition("t", 0).produce("m2");
  world.partition("t", 0).produce("m3", "m4");
  await world.pass(second);
  assertEquals(linesOf(following.terminal), ["m3", "m4"]);
  following.controller.abort();
  await world.settle(running);
});

Deno.test("a position before the end counts offsets of each partition, down to the first", async () => {
  await using world = await worldWith(2);
  world.partition("t", 0).produce("a0", "a1", "a2");
  world.partition("t", 1).produce("b0");
  const { terminal, options } = runOf(world, [0, 1], {
    position: { kind: "before_end", count: 2 },
  });
  await world.settle(consumePartitions(queueOf(world), options));
  assertEquals(linesOf(terminal).sort(), ["a1", "a2", "b0"]);
});

Deno.test("the last messages are those of all partitions together, by time", async () => {
  await using world = await worldWith(3);
  world.partition("t", 0).produceAt(10, "a10");
  world.partition("t", 1).produceAt(20, "b20");
  world.partition("t", 0).produceAt(30, "a30");
  world.partition("t", 2).produceAt(5, "c5");
  world.partition("t", 1).produceAt(15, "b15");
  const last = async (count: number) => {
    const { terminal, options } = runOf(world, [0, 1, 2]);
    await world.settle(consumeLast(queueOf(world), count, options));
    return linesOf(terminal);
  };
  assertEquals(await last(1), ["a30"]);
  assertEquals(await last(3), ["b20", "b15", "a30"], "a partition's own order is kept");
  assertEquals(await last(9), ["c5", "a10", "b20", "b15", "a30"]);
  const { terminal, options, controller } = runOf(world, [0, 1, 2], { follow: true });
  const running = consumeLast(queueOf(world), 1, options);
  await world.pass(second);
  world.partition("t", 2).produceAt(40, "c40");
  await world.pass(second);
  assertEquals(linesOf(terminal), ["a30", "c40"]);
  controller.abort();
  await world.settle(running);
});

Deno.test("messages that come while a position before the end is looked up take no place of others", async () => {
  await using world = await worldWith(1);
  world.partition("t", 0).produce("1", "2", "3");
  const queue = queueOf(world);
  const busy: Queue = {
    ...queue,
    offset: async (...where) => {
      const offset = await queue.offset(...where);
      world.partition("t", 0).produce("later", "later", "later");
      return offset;
    },
  };
  const position = { kind: "before_end", count: 2 } as const;
  const { terminal, options } = runOf(world, [0], { position });
  await world.settle(consumePartitions(busy, options));
  assertEquals(linesOf(terminal), ["2", "3"]);
  const last = runOf(world, [0]);
  await world.settle(consumeLast(busy, 8, last.options));
  assertEquals(linesOf(last.terminal).length, 8);
});
