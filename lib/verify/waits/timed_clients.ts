/**
 * This module runs one client of each kind at its default timeouts, and measures how long each
 * waits. They share no connection, because a busy client would find a new leader for an idle one.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { textOf } from "../../base/encoding/bytes.ts";
import type { Prng } from "../../base/prng.ts";
import { type Clock, sleep } from "../../base/time/clock.ts";
import type { Client } from "../../client/client.ts";
import { WaitMeter } from "./wait_meter.ts";

const LOCK_TTL_MS = 10_000;
const QUEUE_OPTIONS = { keepResultsMs: 60_000 };

export interface TimedClientsOptions {
  /** The prefix of the topics, groups and keys, which nothing else may have used. */
  readonly name: string;
  readonly clock: Clock;
  readonly random: Prng;
  /** The longest pause between two calls of a client, and the longest run of a job. */
  readonly paceMs: number;
  readonly meter: WaitMeter;
  newClient(role: string): Client;
}

/** One call of a client and the effects that others wait for. */
type Round = (number: number, meter: WaitMeter) => Promise<unknown>;

export class TimedClients {
  readonly queue: string;
  readonly topic: string;
  /** The first error of a client, such as the loss of the lock, or null. */
  failure: unknown = null;
  private readonly clients: Client[] = [];
  private readonly closers: (() => Promise<unknown>)[] = [];
  private readonly awaited = new Map<string, () => void>();
  private readonly failed = Promise.withResolvers<void>();
  private loops: Promise<void>[] = [];
  private isStopping = false;
  private isClosed = false;

  constructor(private readonly options: TimedClientsOptions) {
    this.queue = `${options.name}-jobs`;
    this.topic = `${options.name}-messages`;
  }

  /** Resolves after a first round, which is not measured because it creates the groups. */
  async start(): Promise<void> {
    const rounds = [await this.jobs(), await this.messages(), ...await this.store()];
    const unmeasured = new WaitMeter(this.options.clock);
    await this.unlessFailed(rounds.map((round) => round(0, unmeasured)));
    if (this.failure !== null) throw this.failure;
    const { signal } = await this.client("holder").lock(this.options.name, { ttlMs: LOCK_TTL_MS });
    signal.addEventListener("abort", () => this.fail(signal.reason));
    this.loops = rounds.map((round) => this.watch(this.repeat(round)));
  }

  /** Begins no more rounds, and resolves when the current ones have ended or a client has failed. */
  finish(): Promise<void> {
    this.isStopping = true;
    return this.unlessFailed(this.loops);
  }

  async close(): Promise<void> {
    this.isStopping = this.isClosed = true;
    await Promise.all(
      this.closers.map((close) => close().catch(ignoreBecause("the measurement is over"))),
    );
    for (const client of this.clients) client.close();
  }

  /** A job's wait counts from the call of `add`, and that of its result from the handler's return. */
  private async jobs(): Promise<Round> {
    const [name, caller] = [this.queue, this.client("caller")];
    await caller.createTopic(name, { partitions: 1 });
    const queue = caller.queue<number, number>(name, QUEUE_OPTIONS);
    const worker = this.client("worker").queue<number, number>(name, QUEUE_OPTIONS)
      .process(async ({ data }) => {
        this.announce(`start ${data}`);
        await this.pause();
        this.announce(`return ${data}`);
        return data;
      }, { concurrency: 2, stopOnSignal: false, onError() {} });
    void this.watch(worker.finished);
    this.closers.push(() => worker.stop({ graceMs: 0 }));
    return (number, meter) => {
      const result = meter.time("add", queue.add(number)).then((job) => job.result());
      return Promise.all([
        result,
        meter.time("idle worker", this.expect(`start ${number}`)),
        this.expect(`return ${number}`).then(() => meter.time("result", result)),
      ]);
    };
  }

  private async messages(): Promise<Round> {
    const [name, client] = [this.topic, this.client("producer")];
    await client.createTopic(name, { partitions: 1 });
    const producer = client.producer();
    const consumer = this.client("consumer").consumer(name, [name]);
    void this.watch(consumer.each(({ value }) => this.announce(textOf(value!))));
    this.closers.push(() => consumer.stop());
    return (number, meter) =>
      Promise.all([
        meter.time("consumer", this.expect(`message ${number}`)),
        meter.time("producer", producer.send(name, { value: `message ${number}` })),
      ]);
  }

  private async store(): Promise<Round[]> {
    const key = `${this.options.name}/key`;
    const [writer, reader, watcher] = ["writer", "reader", "watcher"]
      .map((role) => this.client(role).kv);
    const after = await watcher.revision();
    const follow = async () => {
      for await (const change of watcher.watch(key, { after })) this.announce(change.text());
    };
    void this.watch(follow());
    return [
      (_, meter) => meter.time("store read", reader.get(key)),
      (number, meter) =>
        Promise.all([
          meter.time("store watch", this.expect(`value ${number}`)),
          meter.time("store write", writer.set(key, `value ${number}`)),
        ]),
    ];
  }

  private async repeat(round: Round): Promise<void> {
    for (let number = 1; !this.isStopping; number += 1) {
      await round(number, this.options.meter);
      await this.pause();
    }
  }

  private client(role: string): Client {
    const client = this.options.newClient(role);
    this.clients.push(client);
    return client;
  }

  private pause(): Promise<void> {
    const { clock, random, paceMs } = this.options;
    return sleep(clock, random.between(1, paceMs));
  }

  private expect(event: string): Promise<void> {
    return new Promise((resolve) => this.awaited.set(event, resolve));
  }

  private announce(event: string): void {
    this.awaited.get(event)?.();
    this.awaited.delete(event);
  }

  private async unlessFailed(tasks: readonly Promise<unknown>[]): Promise<void> {
    await Promise.race([Promise.all(tasks), this.failed.promise]);
  }

  private async watch(task: Promise<unknown>): Promise<void> {
    await task.catch((thrown) => this.fail(thrown));
  }

  private fail(thrown: unknown): void {
    if (!this.isClosed) this.failure ??= thrown;
    this.failed.resolve();
  }
}
