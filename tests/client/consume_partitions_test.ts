/** These tests check `trilog consume` without a group, against partitions on virtual time. */

import { assert, assertEquals, assertRejects } from "@std/assert";
import {
  consumeLast,
  type ConsumeOptions,
  consumePartitions,
  type ReadingClient,
} from "../../lib/cli/consume/consume_partitions.ts";
import { MessagePrinter } from "../../lib/cli/consume/message_printer.ts";
import { Progress } from "../../lib/terminal/progress.ts";
import { PartitionReader } from "../../lib/client/consumer/partition_reader.ts";
import { PartitionReads } from "../../lib/client/consumer/partition_reads.ts";
import { FakeTerminal } from "../terminal/fake_terminal.ts";
import { FakeProcess, second, type World, worldWith } from "./consumer_world.ts";

function queueOf(world: World): ReadingClient {
  const access = world.access(new FakeProcess(world.clock));
  const bounds = () => ({ deadlineMs: 5 * second });
  return {
    offset: (topic, partition, at, timeMs) =>
      new PartitionReads(access, { topic, partition }, bounds).offset(at, timeMs),
    reader: (topic, partition, options) => new PartitionReader(access, topic, partition, options),
  };
}

/**
 * One run of the command on topic `t`. By default it prints the first partition from the beginning.
 */
class Run {
  readonly controller = new AbortController();
  private readonly terminal = new FakeTerminal();
  private readonly options: ConsumeOptions;
  private running = Promise.resolve();

  constructor(private readonly world: World, more: Partial<ConsumeOptions> = {}) {
    const { terminal, controller: { signal } } = this;
    const progress = new Progress({ terminal, clock: world.clock, verb: "consumed", silent: true });
    const topic = "t";
    const printer = new MessagePrinter({ terminal, topic, form: "value", max: Infinity, progress });
    const usual = { position: { kind: "earliest" }, onBehind: "fail", follow: false } as const;
    this.options = { topic, partitions: [0], ...usual, printer, signal, ...more };
  }

  get lines(): string[] {
    return this.terminal.stdout.split("\n").slice(0, -1);
  }

  /** Starts the command. If `last` is set, it prints only that many of the latest messages. */
  start(last?: number, client = queueOf(this.world)): this {
    this.running = last === undefined
      ? consumePartitions(client, this.options)
      : consumeLast(client, last, this.options);
    return this;
  }

  /** Waits until the command exits and returns its output. */
  async end(): Promise<string[]> {
    await this.world.settle(this.running);
    return this.lines;
  }

  /** Interrupts the command, as Ctrl-C does, and returns its output. */
  interrupt(): Promise<string[]> {
    this.controller.abort();
    return this.end();
  }
}

Deno.test("following a partition for thousands of fetches leaks no abort listeners", async () => {
  await using world = await worldWith(1);
  const run = new Run(world, { follow: true });
  const { signal } = run.controller;
  let listeners = 0;
  let maximum = 0;
  let added = 0;
  const { addEventListener: add, removeEventListener: remove } = signal;
  signal.addEventListener = (...args: Parameters<typeof add>) => {
    added += 1;
    listeners += 1;
    maximum = Math.max(maximum, listeners);
    add.apply(signal, args);
  };
  signal.removeEventListener = (...args: Parameters<typeof remove>) => {
    listeners -= 1;
    remove.apply(signal, args);
  };
  run.start();
  for (let count = 0; count < 1_000; count += 1) {
    world.partition("t", 0).produce(`message ${count}`);
    await world.pass(10);
  }
  assertEquals(run.lines.length, 1_000);
  await run.interrupt();
  assert(added > 300, `${added} fetches were waited for`);
  assertEquals([maximum, listeners], [1, 0]);
});

Deno.test("with follow, the command survives an outage of any length", async () => {
  await using world = await worldWith(1);
  const run = new Run(world, { follow: true }).start();
  world.partition("t", 0).produce("before");
  await world.pass(second);
  world.loses = (method) => method === "broker.fetch";
  await world.pass(100 * second);
  world.loses = () => false;
  world.partition("t", 0).produce("after");
  // The attempt in flight is lost as well.
  await world.pass(40 * second);
  assertEquals(run.lines, ["before", "after"]);
  await run.interrupt();
});

Deno.test("with follow, the first offset lookup is retried until the signal; without it, the lookup fails", async () => {
  await using world = await worldWith(1);
  world.partition("t", 0).produce("a", "b");
  world.loses = (method) => method === "broker.list_offsets";
  await assertRejects(() => new Run(world).start().end());
  const follow = (position: ConsumeOptions["position"], last?: number) =>
    new Run(world, { follow: true, position }).start(last);
  const runs = [
    follow({ kind: "earliest" }),
    follow({ kind: "latest" }),
    follow({ kind: "offset", offset: 1 }),
    follow({ kind: "before_end", count: 1 }),
    follow({ kind: "earliest" }, 1),
    follow({ kind: "earliest" }),
  ];
  await world.pass(100 * second);
  await runs[5].interrupt();
  world.loses = () => false;
  await world.pass(10 * second);
  world.partition("t", 0).produce("c");
  await world.pass(second);
  assertEquals(runs.map(({ lines }) => lines.join("")), ["abc", "c", "bc", "bc", "bc", ""]);
  for (const run of runs) await run.interrupt();
});

Deno.test("with follow the messages of partitions that are added later are printed, too", async () => {
  await using world = await worldWith(1);
  const topic = () => world.managers.servers.get("m1")!.machine.state.topics.get("t");
  const count = () => topic()?.partitions.length ?? null;
  const added = { clock: world.clock, count };
  const run = new Run(world, { follow: true, added }).start();
  world.partition("t", 0).produce("first");
  await world.pass(second);
  // The new partitions have no leaders for a while.
  world.loses = (method) => method === "broker.list_offsets";
  await world.addPartitions("t", 3);
  world.partition("t", 2).produce("added");
  await world.pass(2 * second);
  assertEquals(run.lines, ["first", "added"]);
  await run.interrupt();
});

Deno.test("from an offset beyond the end nothing is printed until a message has it", async () => {
  await using world = await worldWith(1);
  const position = { kind: "offset", offset: 3 } as const;
  world.partition("t", 0).produce("m0", "m1");
  assertEquals(await new Run(world, { position }).start().end(), []);
  const run = new Run(world, { position, follow: true }).start();
  await world.pass(second);
  world.partition("t", 0).produce("m2");
  world.partition("t", 0).produce("m3", "m4");
  await world.pass(second);
  assertEquals(run.lines, ["m3", "m4"]);
  await run.interrupt();
});

Deno.test("a position relative to the end applies to each partition and stops at its first offset", async () => {
  await using world = await worldWith(2);
  world.partition("t", 0).produce("a0", "a1", "a2");
  world.partition("t", 1).produce("b0");
  const run = new Run(world, { partitions: [0, 1], position: { kind: "before_end", count: 2 } });
  assertEquals((await run.start().end()).sort(), ["a1", "a2", "b0"]);
});

Deno.test("the last messages are those of all partitions together, by time", async () => {
  await using world = await worldWith(3);
  world.partition("t", 0).produceAt(10, "a10");
  world.partition("t", 1).produceAt(20, "b20");
  world.partition("t", 0).produceAt(30, "a30");
  world.partition("t", 2).produceAt(5, "c5");
  world.partition("t", 1).produceAt(15, "b15");
  const partitions = [0, 1, 2];
  const last = (count: number) => new Run(world, { partitions }).start(count).end();
  assertEquals(await last(1), ["a30"]);
  assertEquals(await last(3), ["b20", "b15", "a30"], "a partition's own order is kept");
  assertEquals(await last(9), ["c5", "a10", "b20", "b15", "a30"]);
  const run = new Run(world, { partitions, follow: true }).start(1);
  await world.pass(second);
  world.partition("t", 2).produceAt(40, "c40");
  await world.pass(second);
  assertEquals(run.lines, ["a30", "c40"]);
  await run.interrupt();
});

Deno.test("messages that arrive during the lookup of a relative position do not displace earlier ones", async () => {
  await using world = await worldWith(1);
  world.partition("t", 0).produce("1", "2", "3");
  const client = queueOf(world);
  const busy: ReadingClient = {
    ...client,
    offset: async (...where) => {
      const offset = await client.offset(...where);
      world.partition("t", 0).produce("later", "later", "later");
      return offset;
    },
  };
  const position = { kind: "before_end", count: 2 } as const;
  assertEquals(await new Run(world, { position }).start(undefined, busy).end(), ["2", "3"]);
  assertEquals((await new Run(world).start(8, busy).end()).length, 8);
});

Deno.test("a loss before the first message is reported, and so is a failed lookup", async () => {
  await using world = await worldWith(1);
  world.partition("t", 0).applier.command({ kind: "advance", offset: 1_000 });
  world.partition("t", 0).produce("new");
  const losses: number[][] = [];
  const onLoss: ConsumeOptions["onLoss"] = ({ from, to }) => void losses.push([from, to]);
  const found = () => Promise.resolve(world.partition("t", 0).machine.missingOffsets);
  const failures: string[] = [];
  const onLookupFailure = ({ message }: Error) => void failures.push(message);
  for (const lostRanges of [found, () => Promise.reject(new Error("no answer"))]) {
    const run = new Run(world, { onLoss, lostRanges, onLookupFailure });
    assertEquals(await run.start().end(), ["new"]);
  }
  assertEquals(failures, ["Cannot carry on: no answer"]);
  assertEquals(losses, [[0, 1_000]]);
});

Deno.test("--until finds a message of the period behind any number of later ones", async () => {
  await using world = await worldWith(1);
  const fetches = [[9_999, 99, 100], [200, 199], Array(20_000).fill(200), [300, 150]];
  const recordAt = (timestampMs: number) => (
    {
      offset: reader.offset++,
      key: null,
      headers: [],
      timestampMs,
      value: new TextEncoder().encode(`${timestampMs}`),
    }
  );
  const reader = { offset: 0, next: () => ({ records: fetches.shift().map(recordAt) }) };
  const offset = (_topic, _partition, at) => Promise.resolve(at === "latest" ? 20_007 : 0);
  const run = new Run(world, { position: { kind: "time", timeMs: 100 }, untilMs: 200 });
  assertEquals(await run.start(undefined, { offset, reader: () => reader }).end(), [
    "100",
    "199",
    "150",
  ]);
});
