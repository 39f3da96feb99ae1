/** This module simulates managers, partitions and consumers in one process, on virtual time. */

import { type Clock, sleep, type Timer } from "../../lib/base/time/clock.ts";
import { textOf, utf8 } from "../../lib/base/encoding/bytes.ts";
import { ChangeNotifier } from "../../lib/base/async/change_notifier.ts";
import { type ErrorCode, TrilogError } from "../../lib/base/errors.ts";
import type { Packable } from "../../lib/base/encoding/msgpack.ts";
import { Prng } from "../../lib/base/prng.ts";
import {
  emptyBatch,
  patchBaseOffset,
  readBatchHeader,
} from "../../lib/protocol/batch/batch_header.ts";
import { BatchBuilder } from "../../lib/protocol/batch/batch_writer.ts";
import { groupResponse, type PartitionCommand } from "../../lib/partition/commands.ts";
import { Consumer, type ConsumerAccess } from "../../lib/client/consumer/consumer.ts";
import type { ConsumerOptions } from "../../lib/client/consumer/consumer_options.ts";
import { Managers as ManagersClient } from "../../lib/client/connection/managers.ts";
import type { Message } from "../../lib/client/consumer/message.ts";
import {
  alterTopicMethod,
  type claimMethod,
  type commitMethod,
  type committedOffsetMethod,
  type FetchRequest,
  type FetchResponse,
  type listOffsetsMethod,
  type Method,
  type RequestOf,
} from "../../lib/protocol/mod.ts";
import type { Call } from "../../lib/consensus/net/rpc.ts";
import { Applier, batchOf, committedBy } from "../partition/support.ts";
import { type Managers, managersWith } from "../manager/manager_fixture.ts";
import { assert, assertEquals, assertStringIncludes } from "@std/assert";

export const second = 1_000;
const GROUP = "g";

/** A partition as its leader would serve it. */
export class FakePartition {
  readonly applier = new Applier();
  readonly machine = this.applier.machine;
  /** The claims that groups have made, in order, as `member@generation`. */
  readonly claims: string[] = [];
  private batches: { readonly index: number; readonly bytes: Uint8Array }[] = [];
  private readonly changes: ChangeNotifier;

  constructor(clock: Clock) {
    this.changes = new ChangeNotifier(clock);
  }

  produce(...values: string[]): void {
    this.produceAt(1_000, ...values);
  }

  /** Appends the messages of an aborted transaction, in the form in which readers get them. */
  abort(count: number): void {
    const base = this.machine.endOffset;
    this.applier.data(batchOf(count));
    this.batches.push({ index: this.applier.index, bytes: emptyBatch(base, base + count, 1) });
    this.changes.notify();
  }

  /** Appends messages with this timestamp. */
  produceAt(timestampMs: number, ...values: string[]): void {
    const builder = new BatchBuilder();
    for (const value of values) builder.add(null, utf8(value), timestampMs);
    const bytes = builder.finish();
    const base = this.machine.endOffset;
    this.applier.data(bytes.slice());
    patchBaseOffset(bytes, base, 1);
    this.batches.push({ index: this.applier.index, bytes });
    this.changes.notify();
  }

  /** Deletes everything before the last batch, as retention would. */
  trim(): void {
    const { index } = this.batches[this.batches.length - 1];
    this.applier.command({ kind: "trim", index });
    this.batches = this.batches.filter((batch) => batch.index >= index);
  }

  committed(): number | null {
    return this.machine.describe().groups.find((one) => one.group === GROUP)?.offset ?? null;
  }

  run(command: PartitionCommand & { kind: "claim" | "commit" }): { offset: number | null } {
    if (command.kind === "claim") this.claims.push(`${command.member}@${command.generation}`);
    return groupResponse.decode(this.applier.command(command));
  }

  async fetch({ offset, maxWaitMs }: FetchRequest): Promise<FetchResponse> {
    const { startOffset, endOffset } = this.machine;
    if (offset < startOffset || offset > endOffset) {
      const state = `the valid offsets are ${startOffset} to ${endOffset}`;
      throw new TrilogError("offset_out_of_range", `Cannot fetch at ${offset}: ${state}`);
    }
    if (offset === endOffset) await this.changes.wait(() => true, maxWaitMs);
    const found = this.batches.filter(({ bytes }) => {
      const { baseOffset, count } = readBatchHeader(bytes);
      return baseOffset + count > offset;
    });
    return {
      batches: found.slice(0, 2).map(({ bytes }) => bytes),
      startOffset: this.machine.startOffset,
      endOffset: this.machine.endOffset,
    };
  }
}

/** A process with a client. While it is paused, it runs no timers and receives no responses. */
export class FakeProcess {
  private paused = false;
  private readonly held: (() => void)[] = [];
  requests = 0;
  readonly clock: Clock;

  constructor(private readonly real: Clock) {
    this.clock = {
      monotonicMs: () => real.monotonicMs(),
      wallMs: () => real.wallMs(),
      after: (delayMs, run) => this.after(delayMs, run),
      nextTurn: (run) => void this.after(0, run),
    };
  }

  pause(): void {
    this.paused = true;
  }

  resume(): void {
    this.paused = false;
    for (const run of this.held.splice(0)) run();
  }

  /** Returns the result of `work`, but only once the process is not paused. */
  async whenRunning<T>(work: Promise<T>): Promise<T> {
    this.requests += 1;
    await work.catch(() => {});
    while (this.paused) await new Promise<void>((resolve) => this.held.push(resolve));
    return await work;
  }

  private after(delayMs: number, run: () => void): Timer {
    let cancelled = false;
    const timer = this.real.after(delayMs, () => {
      if (!this.paused) run();
      else this.held.push(() => cancelled || run());
    });
    return {
      cancel: () => {
        cancelled = true;
        timer.cancel();
      },
    };
  }
}

/** A consumer and the messages that it has received. */
export class Member {
  readonly seen: Message[] = [];
  /** How the iteration ended, or null while it is running. */
  end: "done" | TrilogError | null = null;

  constructor(readonly consumer: Consumer, readonly process: FakeProcess) {}

  /** Iterates over the consumer, and runs `work` on each message before requesting the next. */
  iterate(work: (message: Message) => Promise<void> | void = () => {}): this {
    this.end = null;
    const run = async () => {
      for await (const message of this.consumer) {
        this.seen.push(message);
        await work(message);
      }
    };
    run().then(() => this.end = "done", (error) => this.end = error);
    return this;
  }

  /** Asserts that the iteration has ended with this error, whose message includes `words`. */
  assertFailed(code: ErrorCode, words = ""): void {
    assert(this.end instanceof TrilogError, `${this.end}`);
    assertEquals(this.end.code, code);
    assertStringIncludes(this.end.message, words);
  }

  get values(): string[] {
    return this.seen.map(({ value }) => textOf(value!));
  }

  /** The assigned partitions, as `topic/partition`. */
  get assigned(): string[] {
    return this.consumer.assigned.map(({ topic, partition }) => `${topic}/${partition}`);
  }
}

export class World {
  readonly partitions = new Map<string, FakePartition>();
  readonly members: Member[] = [];
  readonly random: Prng;
  /** The probability that a response from a partition or a manager is lost. */
  loss = 0;
  /** Selects the methods whose responses are always lost. Their requests still take effect. */
  loses: (method: string) => boolean = () => false;
  private names = 0;

  private constructor(readonly managers: Managers, seed: number) {
    this.random = new Prng(seed);
  }

  static async create(seed = 1): Promise<World> {
    return new World(await managersWith(3, undefined, true), seed);
  }

  get clock(): Clock {
    return this.managers.clock;
  }

  pass(durationMs: number): Promise<void> {
    return this.managers.advance(durationMs);
  }

  /** Advances time until `done` returns true. Fails after a minute. */
  async until(what: string, done: () => boolean): Promise<void> {
    const endMs = this.clock.monotonicMs() + 60_000;
    while (!done()) {
      if (this.clock.monotonicMs() > endMs) throw new Error(`${what} did not happen`);
      await this.pass(10);
    }
  }

  /** Advances time until `work` has settled, and returns its result. */
  settle<T>(work: Promise<T>): Promise<T> {
    return this.managers.clock.settle(work);
  }

  async createTopic(topic: string, partitions: number): Promise<void> {
    await this.managers.createTopic(topic, undefined, partitions, `create-${++this.names}`);
  }

  async addPartitions(topic: string, partitions: number): Promise<void> {
    const limits = { retentionBytes: null, retentionMs: null };
    const request = { requestId: "alter", name: topic, partitions, ...limits };
    await this.managers.ask(alterTopicMethod, request);
  }

  partition(topic: string, number: number): FakePartition {
    const { raftGroupId } = this.placed(topic, number);
    const found = this.partitions.get(raftGroupId) ?? new FakePartition(this.clock);
    this.partitions.set(raftGroupId, found);
    return found;
  }

  join(topics: readonly string[], options: ConsumerOptions = {}): Member {
    const process = new FakeProcess(this.clock);
    const consumer = new Consumer(this.access(process), GROUP, topics, options);
    const member = new Member(consumer, process);
    this.members.push(member);
    return member;
  }

  /** Starts a member that processes every message immediately. */
  consume(topics: readonly string[], options: ConsumerOptions = {}): Member {
    return this.join(topics, options).iterate();
  }

  /** Starts such a member on topic `t` and advances time by a second. */
  async started(options: ConsumerOptions = {}): Promise<Member> {
    const member = this.consume(["t"], options);
    await this.pass(second);
    return member;
  }

  /** Starts such a member on topic `t` and waits until it has received `count` messages. */
  async consumed(count: number, options: ConsumerOptions = {}): Promise<Member> {
    const member = this.consume(["t"], options);
    await this.until(`${count} messages`, () => member.seen.length === count);
    return member;
  }

  /** Pauses a member's process for a while. */
  async pause({ process }: Member, durationMs: number): Promise<void> {
    process.pause();
    await this.pass(durationMs);
    process.resume();
  }

  /** Stops everything that was started. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.loss = 0;
    this.loses = () => false;
    for (const { process, consumer } of this.members) {
      process.resume();
      await this.settle(consumer.stop({ failed: true })).catch(() => {});
    }
    this.managers.stop();
  }

  private placed(topic: string, number: number) {
    const { state } = this.managers.servers.get("m1")!.machine;
    const found = state.topics.get(topic)?.partitions[number];
    if (found !== undefined) return found;
    throw new TrilogError("no_such_topic", `Cannot use ${topic}/${number}: there is none`);
  }

  /** Returns the client interface for consumers and readers in that process. */
  access(process: FakeProcess): ConsumerAccess {
    const { clock } = process;
    const caller = {
      call: (address: string, method: string, params: Packable, options: { deadlineMs: number }) =>
        process.whenRunning(this.callManager(address, method, params, options.deadlineMs)),
    };
    const bootstrap = [...this.managers.servers.keys()].map((name) => `${name}:9001`);
    return {
      clock,
      random: this.random,
      groups: new ManagersClient(caller, clock, this.random, bootstrap),
      newRequestId: () => `member-${++this.names}`,
      partitionRequest: (topic, partition, method, request, { deadlineMs }) =>
        process.whenRunning(
          this.callPartition(topic, partition, method, request, deadlineMs),
        ) as never,
    };
  }

  private async callManager(
    address: string,
    method: string,
    params: Packable,
    deadlineMs: number,
  ): Promise<Packable> {
    await sleep(this.clock, 1);
    const handler = this.managers.servers.get(address.split(":")[0])!.handlers.get(method)!;
    const response = await handler(params, {
      deadlineMs,
      method,
      principal: { kind: "peer" },
      from: "test:1",
      signal: new AbortController().signal,
    } as Call);
    await sleep(this.clock, 1);
    if (!this.loses(method) && !this.random.chance(this.loss)) return response as Packable;
    await sleep(this.clock, deadlineMs);
    throw new TrilogError("deadline_exceeded", `Cannot call ${address}: no answer`);
  }

  private async callPartition(
    topic: string,
    number: number,
    { name: method, isRead }: Method<unknown, unknown>,
    request: unknown,
    deadlineMs: number,
  ): Promise<unknown> {
    await sleep(this.clock, 1 + this.random.below(3));
    const partition = this.partition(topic, number);
    const response = await this.responseOf(partition, method, request);
    await sleep(this.clock, 1 + this.random.below(3));
    if (!this.loses(method) && !this.random.chance(this.loss)) return response;
    await sleep(this.clock, deadlineMs);
    const code = isRead ? "unavailable" : "outcome_unknown";
    throw new TrilogError(code, `Cannot determine the outcome for ${topic}: no answer`);
  }

  private async responseOf(partition: FakePartition, method: string, request: unknown) {
    const { machine } = partition;
    switch (method) {
      case "broker.fetch":
        return await partition.fetch(request as FetchRequest);
      case "broker.claim":
        return partition.run({ kind: "claim", ...request as RequestOf<typeof claimMethod> });
      case "broker.commit":
        return partition.run({ kind: "commit", ...request as RequestOf<typeof commitMethod> });
      case "broker.list_offsets": {
        const { at } = request as RequestOf<typeof listOffsetsMethod>;
        return { offset: at === "earliest" ? machine.startOffset : machine.endOffset };
      }
      case "broker.lost_offsets":
        return { ranges: machine.missingOffsets };
      case "broker.committed_offset": {
        const { group, born } = request as RequestOf<typeof committedOffsetMethod>;
        const { startOffset, endOffset } = machine;
        const offset = committedBy(machine, group, born)?.offset ?? null;
        return { offset, startOffset, endOffset, lag: machine.messagesFrom(offset ?? startOffset) };
      }
      default:
        throw new Error(`no ${method} here`);
    }
  }
}

/** Returns a world with a topic `t`. */
export async function worldWith(partitions: number, seed = 1): Promise<World> {
  const world = await World.create(seed);
  await world.createTopic("t", partitions);
  return world;
}

/** Returns a world whose topic `t` has `count` messages in each partition. See `produceToAll`. */
export async function worldWithMessages(partitions: number, count: number): Promise<World> {
  const world = await worldWith(partitions);
  produceToAll(world, partitions, 0, count);
  return world;
}

/**
 * Returns a world with a group at offset 5 of partition 0, in which retention has deleted
 * everything before offset 10.
 */
export async function worldBehind(partitions: number): Promise<World> {
  const world = await worldWith(partitions);
  produceTo(world, 0, 0, 5);
  const first = await world.started();
  await world.settle(first.consumer.stop());
  produceTo(world, 0, 5, 5);
  produceTo(world, 0, 10, 5);
  world.partition("t", 0).trim();
  return world;
}

/**
 * Appends `count` messages to a partition of `t`. Their values are `partition:number`, with numbers
 * from `first` on.
 */
export function produceTo(world: World, partition: number, first: number, count: number): void {
  world.partition("t", partition).produce(...valuesOf(partition, first, count));
}

export function valuesOf(partition: number, first: number, count: number): string[] {
  return Array.from({ length: count }, (_, at) => `${partition}:${first + at}`);
}

/** Calls {@link produceTo} for each of the first `partitions` partitions. */
export function produceToAll(world: World, partitions: number, first: number, count: number): void {
  for (let at = 0; at < partitions; at += 1) produceTo(world, at, first, count);
}

/** Returns the values that were delivered more than once, across all members. */
export function duplicatesOf(...members: readonly Member[]): string[] {
  const values = members.flatMap(({ values }) => values).sort();
  return values.filter((value, at) => value === values[at - 1]);
}
