/**
 * This module runs the steps workload. Clients add and approve the orders of `steps_jobs.ts`, while
 * workers come and go without a shutdown. At the end, every order must have finished, and the steps
 * and the topics are audited.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { textOf } from "../../base/encoding/bytes.ts";
import { sleep } from "../../base/time/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import { counted } from "../../base/text/units.ts";
import { coordinatorPartitionOf } from "../../client/connection/coordinators.ts";
import type { Client, JobHandle } from "../../client/mod.ts";
import { COORDINATOR_TOPIC, hasEnded } from "../../protocol/mod.ts";
import { QueueServers } from "./queue_servers.ts";
import { auditEndings, auditMessages, auditSteps } from "./steps_audit.ts";
import {
  APPROVAL,
  expectedResultOf,
  Handlers,
  MESSAGES,
  type Order,
  ORDERS,
  OUTCOMES,
  PART_ENDINGS,
  PARTS,
  type Queues,
  queuesOf,
} from "./steps_jobs.ts";
import { type RunContext, type RunSummary, Workers, type Workload } from "./workload.ts";

const PRODUCERS = 3;
const WORKERS = 2;
const CONCURRENCY = 10;
const MAX_PARTS = 4;
const TOPICS = { [MESSAGES]: 2, [OUTCOMES]: 1 };
const WORKER_LIFE_MS = [500, 3_000] as const;
const POLL_MS = 50;
const RESPONSE_TIMEOUT_MS = 120_000;
/**
 * A job or a message counts as stuck after this many answered polls without any progress, which take
 * at least a minute. A deadline would also blame the cluster for a machine that is only slow.
 */
const MAX_IDLE_POLLS = 60_000 / POLL_MS;
const MAX_SHOWN_PROBLEMS = 20;

export async function startSteps(context: RunContext): Promise<Workload> {
  const servers = await QueueServers.startCombined(context);
  for (const [topic, count] of Object.entries(TOPICS)) await servers.createTopic(topic, count);
  const clients = new StepsClients(context, servers);
  await clients.start();
  return {
    async leaders() {
      const leaders = await servers.leaders();
      return new Map([ORDERS, PARTS].flatMap((queue) => {
        const leader = leaders.get(`${COORDINATOR_TOPIC}/${coordinatorPartitionOf(queue)}`);
        return leader === undefined ? [] : [[queue, leader] as const];
      }));
    },
    cluster: servers,
    waitUntilHealthy: () => servers.waitUntilHealthy(),
    check: () => clients.check(),
    close: () => clients.close(),
    finish: () => clients.finish(),
  };
}

class StepsClients {
  private readonly handlers: Handlers;
  private readonly queues: Queues;
  private readonly producers = new Workers();
  /** The workers and the client that cancels parts, which run until all orders have ended. */
  private readonly consumers = new Workers();
  private readonly workerClients = new Set<Client>();
  private readonly added = new Map<Order, JobHandle<string>>();
  private orderCount = 0;
  private crashCount = 0;
  /** Whether the run waits for the last orders, during which no worker is lost. */
  private isDraining = false;

  constructor(private readonly context: RunContext, private readonly servers: QueueServers) {
    this.handlers = new Handlers(context.random, context.history);
    this.queues = queuesOf(servers.client);
  }

  async start(): Promise<void> {
    for (const queue of Object.values(this.queues)) await untilAnswered(() => queue.counts());
    await this.servers.waitUntilHealthy();
    for (let at = 0; at < PRODUCERS; at += 1) this.producers.start(() => this.addOrder());
    for (let at = 0; at < WORKERS; at += 1) this.consumers.start(() => this.runWorker());
    this.consumers.start(() => this.cancelParts());
  }

  check(): void {
    this.producers.check();
    this.consumers.check();
    requireNone(auditSteps(this.handlers.returns));
  }

  close(): void {
    this.isDraining = false;
    for (const loops of [this.producers, this.consumers]) {
      loops.stop().catch(ignoreBecause("the run is over"));
    }
    for (const client of [this.servers.client, ...this.workerClients]) client.close();
  }

  async finish(): Promise<RunSummary> {
    const lostWorkers = counted(this.crashCount, "lost worker");
    this.isDraining = true;
    await this.servers.waitUntilHealthy();
    await this.producers.stop();
    await this.requireEndings();
    this.isDraining = false;
    await this.consumers.stop();
    this.check();
    const orders = [...this.added.keys()];
    const messages = this.handlers.expectedMessagesOf(orders);
    await this.requireMessages(MESSAGES, messages, (text) => text);
    await this.requireMessages(OUTCOMES, orders.map(({ name }) => `${name} done`), (text) => {
      const { id, state } = JSON.parse(text);
      return `${id} ${state}`;
    });
    const { returns } = this.handlers;
    const steps = new Set(returns.map(({ step }) => step)).size;
    const skipped = returns.filter(({ computed }) => computed === null).length;
    const parts = orders.reduce((sum, { parts }) => sum + parts.length, 0);
    return {
      claim: "no stored step ran again, no parent is left waiting, and each message was sent once",
      work: `${counted(orders.length, "order")}, ${lostWorkers}`,
      lines: [
        `${counted(steps, "step")} kept the first value through ${counted(skipped, "later call")}`,
        `every parent learned how each child ended: ${counted(parts, "child job")}`,
        `the topics hold ${counted(messages.length, "message")} and ` +
        `${counted(orders.length, "outcome")}, once each, and nothing from a failed attempt`,
      ],
    };
  }

  /** Adds an order and approves it, sometimes before it waits and sometimes afterwards. */
  private async addOrder(): Promise<void> {
    const { random, history } = this.context;
    const name = `order ${++this.orderCount}`;
    const length = random.between(1, MAX_PARTS);
    const order = { name, parts: Array.from({ length }, () => random.pick(PART_ENDINGS)) };
    const adding = history.invoke({ process: name, f: "add", value: order.parts });
    const job = await untilAnswered(() => this.queues.orders.add(order, { id: name }));
    adding.ok(job.address);
    this.added.set(order, job);
    await sleep(systemClock, random.between(0, 300));
    const signalling = history.invoke({ process: name, f: "signal" });
    const signal = () =>
      job.signal(APPROVAL, name).catch((thrown) => {
        // An earlier request whose response was lost may have let the order finish.
        if (toTrilogError(thrown).code === "job_finished") return false;
        throw thrown;
      });
    signalling.ok(await untilAnswered(signal));
  }

  /** Runs a worker for a while, and then closes its connections, so that it can release no job. */
  private async runWorker(): Promise<void> {
    const client = this.servers.newClient();
    this.workerClients.add(client);
    const queues = queuesOf(client);
    const options = {
      concurrency: CONCURRENCY,
      prefetch: CONCURRENCY,
      stopOnSignal: false,
      onError() {},
    };
    const workers = [
      queues.orders.process((job) => this.handlers.runOrder(job, queues), options),
      queues.parts.process((job) => this.handlers.runPart(job), options),
    ];
    try {
      await Promise.race([this.workerLife(), ...workers.map(({ finished }) => finished)]);
    } finally {
      client.close();
      this.workerClients.delete(client);
      for (const worker of workers) void worker.stop({ graceMs: 0 });
    }
    this.crashCount += 1;
  }

  private async workerLife(): Promise<void> {
    await sleep(systemClock, this.context.random.between(...WORKER_LIFE_MS));
    while (this.isDraining) await sleep(systemClock, POLL_MS);
  }

  private async cancelParts(): Promise<void> {
    const { toCancel } = this.handlers;
    await Promise.all([...toCancel].map(async (address) => {
      await untilAnswered(() => this.queues.parts.cancel(address));
      toCancel.delete(address);
    }));
    await sleep(systemClock, POLL_MS);
  }

  private async requireEndings(): Promise<void> {
    const isProgressing = progressCheck(() =>
      new Set(this.handlers.returns.map(({ step }) => step)).size
    );
    const endings = [];
    for (const [order, job] of this.added) {
      let status = await untilAnswered(() => job.status());
      while (!hasEnded(status.state) && isProgressing()) {
        this.check();
        await sleep(systemClock, POLL_MS);
        status = await untilAnswered(() => job.status());
      }
      const detail = status.result ?? status.error?.message;
      const actual = detail === undefined ? status.state : `${status.state}: ${detail}`;
      endings.push({ job: order.name, actual, expected: `done: ${expectedResultOf(order)}` });
    }
    requireNone(auditEndings(endings));
  }

  /** Reads a topic until it is as long as expected, because the outbox is sent after a job's ending. */
  private async requireMessages(
    topic: keyof typeof TOPICS,
    expected: readonly string[],
    describe: (text: string) => string,
  ): Promise<void> {
    const { client } = this.servers;
    const readers = Array.from(
      { length: TOPICS[topic] },
      (_, partition) => client.reader(topic, partition, { from: 0, maxWaitMs: POLL_MS }),
    );
    const found: string[] = [];
    const isProgressing = progressCheck(() => new Set(found).size);
    do {
      for (const [partition, reader] of readers.entries()) {
        const end = await untilAnswered(() => client.offset(topic, partition, "latest"));
        do {
          const { records } = await untilAnswered(() => reader.next());
          found.push(...records.map(({ value }) => describe(textOf(value!))));
        } while (reader.offset < end);
      }
    } while (new Set(found).size < expected.length && isProgressing());
    requireNone(auditMessages(expected, found));
  }
}

/** Returns a function that counts a poll, and returns false once `progress` has stopped growing. */
function progressCheck(progress: () => number): () => boolean {
  let [highest, idlePolls] = [progress(), 0];
  return () => {
    const current = progress();
    idlePolls = current > highest ? 0 : idlePolls + 1;
    highest = Math.max(highest, current);
    return idlePolls < MAX_IDLE_POLLS;
  };
}

/** Repeats a request that may safely take effect twice, for as long as a fault can explain its errors. */
async function untilAnswered<T>(request: () => Promise<T>): Promise<T> {
  const untilMs = systemClock.monotonicMs() + RESPONSE_TIMEOUT_MS;
  for (;; await sleep(systemClock, POLL_MS)) {
    try {
      return await request();
    } catch (thrown) {
      const { retryable, outcomeUnknown } = toTrilogError(thrown);
      if (!(retryable || outcomeUnknown) || systemClock.monotonicMs() > untilMs) throw thrown;
    }
  }
}

function requireNone(problems: readonly string[]): void {
  if (problems.length === 0) return;
  const list = problems.slice(0, MAX_SHOWN_PROBLEMS).join("\n");
  const state = `${counted(problems.length, "problem")}:\n${list}`;
  throw new TrilogError("corrupt", `Cannot match the jobs with their guarantees: ${state}`);
}
