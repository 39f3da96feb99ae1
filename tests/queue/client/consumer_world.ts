/** Managers, partitions and consumers' clients in one process, on virtual time. */

import { type Clock, sleep, type Timer } from "../../../lib/base/clock.ts";
import { textOf, utf8 } from "../../../lib/base/bytes.ts";
import { Changes } from "../../../lib/base/changes.ts";
import { type ErrorCode, TrilogError } from "../../../lib/base/errors.ts";
import type { Packable } from "../../../lib/base/msgpack.ts";
import { Prng } from "../../../lib/base/prng.ts";
import {
  emptyBatch,
  patchBaseOffset,
  readBatchHeader,
} from "../../../lib/queue/batch/batch_header.ts";
import { BatchBuilder } from "../../../lib/queue/batch/batch_writer.ts";
import { groupAnswer, type PartitionCommand } from "../../../lib/queue/partition/commands.ts";
import { Consumer, type ConsumerAccess } from "../../../lib/queue/client/consumer.ts";
import type { ConsumerOptions } from "../../../lib/queue/client/consumer_options.ts";
import { Managers as ManagersClient } from "../../../lib/queue/client/managers.ts";
import type { Message } from "../../../lib/queue/client/message.ts";
import {
  alterTopicMethod,
  type claimMethod,
  type commitMethod,
  type committedOffsetMethod,
  type FetchAnswer,
  type FetchRequest,
  type listOffsetsMethod,
  type Method,
  type RequestOf,
} from "../../../lib/queue/protocol/mod.ts";
import type { Call } from "../../../lib/consensus/net/rpc.ts";
import { Applier, batchOf, keptBy } from "../partition/support.ts";
import { type Managers, managersWith } from "../manager/manager_fixture.ts";
import { assert, assertEquals, assertStringIncludes } from "@std/assert";

export const second = 1_000;
const GROUP = "g";

/** A partition as its leader would serve it. */
export class FakePartition {
  readonly applier = new Applier();
  readonly machine = this.applier.machine;
  /** Groups' claims, in order: `member@generation`. */
  readonly claims: string[] = [];
  private batches: { readonly index: number; readonly bytes: Uint8Array }[] = [];
  private readonly changes: Changes;

  constructor(clock: Clock) {
    this.changes = new Changes(clock);
  }

  produce(...values: string[]): void {
    this.produceAt(1_000, ...values);
  }

  /** Messages of a transaction that is aborted, as readers get them. */
  abort(count: number): void {
    const base = this.machine.endOffset;
    this.applier.data(batchOf(count));
    this.batches.push({ index: this.applier.index, bytes: emptyBatch(base, base + count, 1) });
    this.changes.notify();
  }

  /** Messages with this timestamp. */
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

  /** Retention drops everything before the last batch. */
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
    return groupAnswer.decode(this.applier.command(command));
  }

  async fetch({ offset, maxWaitMs }: FetchRequest): Promise<FetchAnswer> {
    const { startOffset, endOffset } = this.machine;
    if (offset < startOffset || offset > endOffset) {
      const state = `it goes from ${startOffset} to ${endOffset}`;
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

/** A process with a client; paused, it does nothing and hears nothing until it goes on. */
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

  goOn(): void {
    this.paused = false;
    for (const run of this.held.splice(0)) run();
  }

  /** What `work` ends in, but not while the process is paused. */
  async heard<T>(work: Promise<T>): Promise<T> {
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

/** A consumer and what it was given. */
export class Member {
  readonly seen: Message[] = [];
  /** Null while the iteration goes on; then how it ended. */
  end: "done" | TrilogError | null = null;

  constructor(readonly consumer: Consumer, readonly process: FakeProcess) {}

  /** Iterates; `work` is done with each message before the next is asked for. */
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

  /** Demands that the iteration has ended with this error, whose message includes `words`. */
  assertFailed(code: ErrorCode, words = ""): void {
    assert(this.end instanceof TrilogError, `${this.end}`);
    assertEquals(this.end.code, code);
    assertStringIncludes(this.end.message, words);
  }

  get values(): string[] {
    return this.seen.map(({ value }) => textOf(value!));
  }

  /** `topic/partition` of all it has now. */
  get assigned(): string[] {
    return this.consumer.assigned.map(({ topic, partition }) => `${topic}/${partition}`);
  }
}

export class World {
  readonly partitions = new Map<string, FakePartition>();
  readonly members: Member[] = [];
  readonly random: Prng;
  /** Chance that an answer of a partition or a manager is lost. */
  loss = 0;
  /** Which methods' answers are lost for certain: what was asked is done. */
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
    return this.managers.pass(durationMs);
  }

  /** Lets time pass until `done` holds; fails after a minute. */
  async until(what: string, done: () => boolean): Promise<void> {
    const endMs = this.clock.monotonicMs() + 60_000;
    while (!done()) {
      if (this.clock.monotonicMs() > endMs) throw new Error(`${what} did not happen`);
      await this.pass(10);
    }
  }

  /** What `work` comes to, with the time that it takes. */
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
    const { groupId } = this.placed(topic, number);
    const found = this.partitions.get(groupId) ?? new FakePartition(this.clock);
    this.partitions.set(groupId, found);
    return found;
  }

  join(topics: readonly string[], options: ConsumerOptions = {}): Member {
    const process = new FakeProcess(this.clock);
    const consumer = new Consumer(this.access(process), GROUP, topics, options);
    const member = new Member(consumer, process);
    this.members.push(member);
    return member;
  }

  /** A member that takes every message at once. */
  consume(topics: readonly string[], options: ConsumerOptions = {}): Member {
    return this.join(topics, options).iterate();
  }

  /** The same in `t`, a second later. */
  async started(options: ConsumerOptions = {}): Promise<Member> {
    const member = this.consume(["t"], options);
    await this.pass(second);
    return member;
  }

  /** The same when it has seen so many messages. */
  async consumed(count: number, options: ConsumerOptions = {}): Promise<Member> {
    const member = this.consume(["t"], options);
    await this.until(`${count} messages`, () => member.seen.length === count);
    return member;
  }

  /** Pauses a member's process for a while. */
  async pause({ process }: Member, durationMs: number): Promise<void> {
    process.pause();
    await this.pass(durationMs);
    process.goOn();
  }

  /** Ends everything that was begun. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.loss = 0;
    this.loses = () => false;
    for (const { process, consumer } of this.members) {
      process.goOn();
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

  /** What a client of that process offers to consumers and readers. */
  access(process: FakeProcess): ConsumerAccess {
    const { clock } = process;
    const caller = {
      call: (address: string, method: string, params: Packable, options: { deadlineMs: number }) =>
        process.heard(this.callManager(address, method, params, options.deadlineMs)),
    };
    const bootstrap = [...this.managers.servers.keys()].map((name) => `${name}:9001`);
    return {
      clock,
      random: this.random,
      groups: new ManagersClient(caller, clock, this.random, bootstrap),
      newRequestId: () => `member-${++this.names}`,
      partitionRequest: (topic, partition, method, request, { deadlineMs }) =>
        process.heard(this.askPartition(topic, partition, method, request, deadlineMs)) as never,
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
    const answer = await handler(params, {
      deadlineMs,
      method,
      principal: { kind: "peer" },
      from: "test:1",
      signal: new AbortController().signal,
    } as Call);
    await sleep(this.clock, 1);
    if (!this.loses(method) && !this.random.chance(this.loss)) return answer as Packable;
    await sleep(this.clock, deadlineMs);
    throw new TrilogError("deadline_exceeded", `Cannot call ${address}: no answer`);
  }

  private async askPartition(
    topic: string,
    number: number,
    { name: method, isRead }: Method<unknown, unknown>,
    request: unknown,
    deadlineMs: number,
  ): Promise<unknown> {
    await sleep(this.clock, 1 + this.random.below(3));
    const partition = this.partition(topic, number);
    const answer = await this.answerOf(partition, method, request);
    await sleep(this.clock, 1 + this.random.below(3));
    if (!this.loses(method) && !this.random.chance(this.loss)) return answer;
    await sleep(this.clock, deadlineMs);
    const code = isRead ? "unavailable" : "outcome_unknown";
    throw new TrilogError(code, `Cannot determine the outcome for ${topic}: no answer`);
  }

  private async answerOf(partition: FakePartition, method: string, request: unknown) {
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
      case "broker.committed_offset": {
        const { group, born } = request as RequestOf<typeof committedOffsetMethod>;
        const { startOffset, endOffset } = machine;
        const offset = keptBy(machine, group, born)?.offset ?? null;
        return { offset, startOffset, endOffset, lag: machine.messagesFrom(offset ?? startOffset) };
      }
      default:
        throw new Error(`no ${method} here`);
    }
  }
}

/** A world with a topic `t`. */
export async function worldWith(partitions: number, seed = 1): Promise<World> {
  const world = await World.create(seed);
  await world.createTopic("t", partitions);
  return world;
}

/** The same with `count` messages in each partition, as of `produceToAll`. */
export async function worldWithMessages(partitions: number, count: number): Promise<World> {
  const world = await worldWith(partitions);
  produceToAll(world, partitions, 0, count);
  return world;
}

/** A group at offset 5 of partition 0, where retention dropped up to offset 10. */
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

/** `count` messages for a partition of `t`, `partition:number`, from the number `first` on. */
export function produceTo(world: World, partition: number, first: number, count: number): void {
  world.partition("t", partition).produce(...valuesOf(partition, first, count));
}

export function valuesOf(partition: number, first: number, count: number): string[] {
  return Array.from({ length: count }, (_, at) => `${partition}:${first + at}`);
}

/** The same for each of the first partitions. */
export function produceToAll(world: World, partitions: number, first: number, count: number): void {
  for (let at = 0; at < partitions; at += 1) produceTo(world, at, first, count);
}

/** Values that were handed out more than once, by all members together. */
export function repeatedBy(...members: readonly Member[]): string[] {
  const values = members.flatMap(({ values }) => values).sort();
  return values.filter((value, at) => value === values[at - 1]);
}
