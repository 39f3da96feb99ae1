/**
 * A simulation of a whole deployment: managers, brokers and clients under faults and load, then
 * healed, made to prove that it is well, and read through.
 */

import { sleep } from "../../../base/clock.ts";
import { toTrilogError } from "../../../base/errors.ts";
import { Prng } from "../../../base/prng.ts";
import type { Topic } from "../../../queue/metadata/state.ts";
import { HOMES_TOPIC } from "../../../queue/protocol/mod.ts";
import type { Scheduler } from "../scheduler.ts";
import { NoProgress, PROGRESS_MS, Simulation } from "../simulation.ts";
import type { Operations } from "../system.ts";
import type { ScannedPartition } from "./reference.ts";
import { ConsumerSeat, GROUP, ProducerProgram, readAll, ReaderProgram } from "./clients.ts";
import { Copiers, COPIES } from "./copiers.ts";
import { Deployment, numbered } from "./deployment.ts";
import type { DeploymentFault } from "./faults.ts";
import { complaints, describe } from "./health.ts";
import { DeploymentInjector } from "./injector.ts";
import { HttpClient, KafkaClient, type OtherClient, PATIENCE_MS } from "./other_clients.ts";
import { Operator } from "./operator.ts";
import type { DeploymentOptions } from "./options.ts";
import { PAUSE_TOPICS, PauseAll } from "./pause_all.ts";
import { SimulatedWork } from "./work_group.ts";

/** Longest chain of awaits that ends within its event: server code has longer ones than a core. */
export const MICROTASK_TURNS = 24;

export class DeploymentSimulation extends Simulation<DeploymentOptions, DeploymentFault> {
  readonly deployment: Deployment;
  readonly injector: DeploymentInjector;
  private readonly producers: ProducerProgram[];
  private readonly consumers: ConsumerSeat[];
  private readonly others: OtherClient[];
  private readonly reader: ReaderProgram;
  private readonly work: SimulatedWork;
  private readonly copiers: Copiers;
  /** Its client also reads everything in the end. */
  private readonly operator: Operator;
  private readonly pauseAll: PauseAll;
  private scanned = 0;

  constructor(
    seed: number,
    options: DeploymentOptions,
    faults: readonly DeploymentFault[],
    scheduler: Scheduler,
  ) {
    super(options, faults, scheduler);
    const random = new Prng(seed ^ 0x3c4d5e);
    const deployment = new Deployment(scheduler, options, random.fork());
    this.deployment = deployment;
    this.operator = new Operator(deployment, "operator", random.fork());
    this.reader = new ReaderProgram(deployment, "reader", random.fork());
    const producers = numbered("p", options.producers);
    const consumers = numbered("c", options.consumers);
    this.producers = producers.map((name) => new ProducerProgram(deployment, name, random.fork()));
    this.consumers = consumers.map((name) => new ConsumerSeat(deployment, name, random.fork()));
    // From sources of their own: without these clients everything else stays as it is.
    const apart = new Prng(seed ^ 0x0c11e);
    this.others = options.hasOtherClients
      ? [new KafkaClient(deployment, "kafka", apart), new HttpClient(deployment, "http", apart)]
      : [];
    this.work = new SimulatedWork(deployment, new Prng(seed ^ 0x3070b5));
    const names = [...producers, ...consumers];
    const seats = { consumer: this.consumers, worker: this.work.seats };
    this.copiers = new Copiers(deployment, options.copiers, new Prng(seed ^ 0x2b7e1));
    this.pauseAll = new PauseAll(deployment, seed);
    this.injector = new DeploymentInjector(deployment, names, this.operator, seats);
  }

  override async run(): Promise<void> {
    const { scheduler, producers, consumers, others, options, injector } = this;
    this.deployment.start();
    injector.schedule(this.faults);
    // Servers of the first level make no compacted topic.
    const isCompacted = options.copiers === 1 && !options.isUpgraded;
    const copies = options.copiers === 0 ? [] : [{ ...COPIES, isCompacted }];
    const ready = this.operator.createTopics([...options.topics, ...copies, ...this.work.topics]);
    const seats = [...this.work.seats, ...this.copiers.seats];
    ready.then(() => {
      for (const program of [...producers, ...others, ...consumers, this.reader, ...seats]) {
        program.start();
      }
    });
    await scheduler.runUntil(options.faultsMs);
    injector.heal();
    await this.wait("the topics are there", ready);
    await this.wait("the operator is done", this.operator.finish());
    if (options.kinds.includes("pause_all") && options.faultEveryMs !== null) await this.pause();
    for (const program of [...producers, ...others, this.reader]) program.stop();
    const longestMs = Math.max(PATIENCE_MS, ...producers.map(({ deliveryMs }) => deliveryMs));
    const settled = () => [...producers, ...others].every(({ busy }) => !busy);
    await this.demand("every message is settled", settled, longestMs + PROGRESS_MS);
    await this.demandHealth();
    for (const seat of seats) seat.isCalm = true;
    await this.proveProgress();
    await this.demandHealth();
    await this.scan();
  }

  override get operations(): Operations {
    return {
      acknowledged: this.deployment.reference.acknowledged,
      byOthers: this.others.reduce((sum, { acknowledged }) => sum + acknowledged, 0),
      reads: this.deployment.reference.deliveries,
      scanned: this.scanned,
      ...(this.options.work === null ? {} : this.work.operations),
      ...(this.options.copiers === 0 ? {} : { transactions: this.copiers.committed }),
    };
  }

  protected override describe(): string {
    return describe(this.deployment);
  }

  /** Pauses all servers under load; afterwards a new topic must take messages promptly. */
  private async pause(): Promise<void> {
    const { pauseAll, operator } = this;
    const [during, after] = PAUSE_TOPICS;
    // Request ids are remembered for ten minutes, so a retry that waits out the pause counts again.
    const http = this.others.filter((client) => client instanceof HttpClient);
    for (const client of http) client.stop();
    await this.demand("HTTP requests end", () => !http.some(({ busy }) => busy), 2 * PATIENCE_MS);
    // Programs that kill themselves would be replaced, and retry, throughout the pause.
    for (const seat of this.copiers.seats) seat.isCalm = true;
    pauseAll.arm();
    const created = operator.createTopics([during]).catch((thrown) => {
      if (toTrilogError(thrown).code !== "topic_exists") throw thrown;
    });
    await this.demand("a broker creates a replica", () => pauseAll.endsAtMs !== null);
    await this.scheduler.runUntil(pauseAll.endsAtMs!);
    const resumed = created.then(() => operator.createTopics([after])).then(async () => {
      for (let at = 0; at < after.partitions; at += 1) await this.deliver(after.name, at);
    });
    await this.wait("a new topic takes messages after all servers were paused", resumed);
  }

  /** Checks from time to time: a check after every step would take longer than the steps. */
  private async demandHealth(): Promise<void> {
    const untilMs = this.scheduler.nowMs + PROGRESS_MS;
    for (;;) {
      const found = complaints(this.deployment);
      if (found.length === 0) return;
      if (this.scheduler.nowMs >= untilMs) {
        throw new NoProgress(
          `Within ${PROGRESS_MS} ms after healing the deployment must be well:\n` +
            `${found.join("\n")}\n${this.describe()}`,
        );
      }
      await this.scheduler.runUntil(this.scheduler.nowMs + LOOK_MS);
    }
  }

  /** Those that producers send to: the homes of groups belong to the cluster itself. */
  private topics(): readonly Topic[] {
    const all = this.deployment.metadata?.sortedTopics() ?? [];
    const others = [HOMES_TOPIC, COPIES.name, ...this.work.topics.map(({ name }) => name)];
    return all.filter(({ name }) => !others.includes(name));
  }

  /** One message more in each partition, and the group is handed out everything. */
  private async proveProgress(): Promise<void> {
    for (const { name, partitions } of this.topics()) {
      for (const partition of partitions.keys()) {
        await this.wait(`${name}/${partition} takes a message`, this.deliver(name, partition));
      }
    }
  }

  /** Sends until a message is acknowledged: some producers give each up after a short while. */
  private async deliver(topic: string, partition: number): Promise<void> {
    for (;;) {
      const { outcome } = await this.producers[0].send(topic, partition);
      if (outcome === "acknowledged") return;
      await sleep(this.operator.clock, 10);
    }
  }

  private async scan(): Promise<void> {
    const { operator, work, deployment: { reference } } = this;
    for (const { name: topic, partitions } of this.topics()) {
      for (const [partition, { groupId }] of partitions.entries()) {
        const label = `${topic}/${partition}`;
        const read = readAll(operator, topic, partition);
        const content = await this.wait(`${label} is read through`, read);
        this.scanned += content.values.size;
        reference.audit(topic, partition, content);
        if (!this.options.topics.some(({ name }) => name === topic)) continue;
        const scanned = { ...content, topic, partition, groupId };
        await this.demandConsumed(scanned);
        const isDone = () => work.open(scanned).length === 0;
        const why = () => `open: ${work.open(scanned).join()}`;
        await this.demand(`the workers have done ${label}`, isDone, PROGRESS_MS, why);
        work.audit(scanned, await this.wait("dead letters are read", work.letters(operator)));
        if (this.options.copiers === 0 || reference.hasRecovered) continue;
        const copied = this.copiers.finish(operator, scanned);
        await this.wait(`all of ${label} is copied in transactions`, copied);
      }
    }
  }

  private async demandConsumed(scanned: ScannedPartition): Promise<void> {
    const { topic, partition, groupId } = scanned;
    // What retention has dropped meanwhile is handed out to no consumer any more.
    const missing = () =>
      this.deployment.reference.missing(GROUP, topic, partition, scanned)
        .filter((offset) => offset >= this.deployment.startOffset(groupId));
    for (const { failure } of [...this.consumers, this.reader]) if (failure !== null) throw failure;
    await this.demand(
      `the group is handed out all of ${topic}/${partition}`,
      () => missing().length === 0,
      PROGRESS_MS,
      () => `missing: ${missing().join()}`,
    );
  }
}

const LOOK_MS = 100;
