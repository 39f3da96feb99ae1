/**
 * This module simulates a whole deployment. Managers, brokers and clients run under faults and
 * load. Then the faults heal, the deployment must recover and make progress, and all partitions are
 * read and audited.
 */

import { sleep } from "../../../base/clock.ts";
import { toTrilogError } from "../../../base/errors.ts";
import { Prng } from "../../../base/prng.ts";
import type { Topic } from "../../../queue/metadata/state.ts";
import { COORDINATOR_TOPIC } from "../../../queue/protocol/mod.ts";
import type { Scheduler } from "../scheduler.ts";
import { NoProgress, PROGRESS_MS, Simulation } from "../simulation.ts";
import type { Operations } from "../system.ts";
import type { ScannedPartition } from "./reference.ts";
import { ConsumerSlot, GROUP, ProducerProgram, readAll, ReaderProgram } from "./clients.ts";
import { Copiers, COPIES } from "./copiers.ts";
import { Deployment, numberedNames } from "./deployment.ts";
import type { DeploymentFault } from "./faults.ts";
import { describe, healthProblems } from "./health.ts";
import { DeploymentInjector } from "./injector.ts";
import { DELIVERY_TIMEOUT_MS, HttpClient, KafkaClient, type OtherClient } from "./other_clients.ts";
import { Operator } from "./operator.ts";
import type { DeploymentOptions } from "./options.ts";
import { PAUSE_TOPICS, PauseAll } from "./pause_all.ts";
import { SimulatedWork } from "./work_group.ts";

export class DeploymentSimulation extends Simulation<DeploymentOptions, DeploymentFault> {
  readonly deployment: Deployment;
  readonly injector: DeploymentInjector;
  private readonly producers: ProducerProgram[];
  private readonly consumers: ConsumerSlot[];
  private readonly otherClients: OtherClient[];
  private readonly reader: ReaderProgram;
  private readonly work: SimulatedWork;
  private readonly copiers: Copiers;
  /** The operator, whose client also reads all partitions at the end. */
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
    const producers = numberedNames("p", options.producers);
    const consumers = numberedNames("c", options.consumers);
    this.producers = producers.map((name) => new ProducerProgram(deployment, name, random.fork()));
    this.consumers = consumers.map((name) => new ConsumerSlot(deployment, name, random.fork()));
    // These clients have their own random generator, so that adding them changes no other random
    // choice.
    const separateRandom = new Prng(seed ^ 0x0c11e);
    this.otherClients = options.hasOtherClients
      ? [
        new KafkaClient(deployment, "kafka", separateRandom),
        new HttpClient(deployment, "http", separateRandom),
      ]
      : [];
    this.work = new SimulatedWork(deployment, new Prng(seed ^ 0x3070b5));
    const names = [...producers, ...consumers];
    const slots = { consumer: this.consumers, worker: this.work.slots };
    this.copiers = new Copiers(deployment, options.copiers, new Prng(seed ^ 0x2b7e1));
    this.pauseAll = new PauseAll(deployment, seed);
    this.injector = new DeploymentInjector(
      deployment,
      names,
      this.operator,
      slots,
      this.work.early,
    );
  }

  override async run(): Promise<void> {
    const { scheduler, producers, consumers, otherClients, options, injector } = this;
    this.deployment.start();
    injector.schedule(this.faults);
    // Servers at the first feature level cannot create compacted topics.
    const isCompacted = options.copiers === 1 && !options.isUpgraded;
    const copies = options.copiers === 0 ? [] : [{ ...COPIES, isCompacted }];
    const ready = this.operator.createTopics([...options.topics, ...copies, ...this.work.topics]);
    const slots = [...this.work.slots, ...this.copiers.slots];
    ready.then(() => {
      void this.work.configure(this.operator);
      for (const program of [...producers, ...otherClients, ...consumers, this.reader, ...slots]) {
        program.start();
      }
    });
    await scheduler.runUntil(options.faultsMs);
    injector.heal();
    await this.wait("the topics are created", ready);
    await this.wait("the operator's commands finish", this.operator.finish());
    if (options.kinds.includes("pause_all") && options.faultEveryMs !== null) await this.pause();
    for (const program of [...producers, ...otherClients, this.reader]) program.stop();
    const maxDeliveryMs = Math.max(
      DELIVERY_TIMEOUT_MS,
      ...producers.map(({ deliveryMs }) => deliveryMs),
    );
    const allOutcomesKnown = () => [...producers, ...otherClients].every(({ busy }) => !busy);
    await this.waitUntil(
      "the outcome of every message is known",
      allOutcomesKnown,
      maxDeliveryMs + PROGRESS_MS,
    );
    await this.requireHealthy();
    for (const slot of slots) slot.isHealed = true;
    await this.verifyProgress();
    await this.requireHealthy();
    await this.scan();
  }

  override get operations(): Operations {
    return {
      acknowledged: this.deployment.reference.acknowledged,
      byOthers: this.otherClients.reduce((sum, { acknowledged }) => sum + acknowledged, 0),
      reads: this.deployment.reference.deliveries,
      scanned: this.scanned,
      ...(this.options.work === null ? {} : this.work.operations),
      ...(this.options.copiers === 0 ? {} : { transactions: this.copiers.committed }),
    };
  }

  protected override describe(): string {
    return describe(this.deployment);
  }

  /** Pauses all servers under load. Afterwards, a new topic must accept messages promptly. */
  private async pause(): Promise<void> {
    const { pauseAll, operator } = this;
    const [during, after] = PAUSE_TOPICS;
    // The HTTP clients stop first. Request ids are remembered for ten minutes, so a retry after the
    // pause would be applied again.
    const http = this.otherClients.filter((client) => client instanceof HttpClient);
    for (const client of http) client.stop();
    await this.waitUntil(
      "HTTP requests end",
      () => !http.some(({ busy }) => busy),
      2 * DELIVERY_TIMEOUT_MS,
    );
    // The copiers (programs that copy messages in transactions) stop killing themselves, because
    // each replacement process would retry its requests throughout the pause.
    for (const slot of this.copiers.slots) slot.isHealed = true;
    pauseAll.arm();
    const created = operator.createTopics([during]).catch((thrown) => {
      if (toTrilogError(thrown).code !== "topic_exists") throw thrown;
    });
    await this.waitUntil("a broker creates a replica", () => pauseAll.endsAtMs !== null);
    await this.scheduler.runUntil(pauseAll.endsAtMs!);
    const resumed = created.then(() => operator.createTopics([after])).then(async () => {
      for (let at = 0; at < after.partitions; at += 1) await this.deliver(after.name, at);
    });
    await this.wait("a new topic accepts messages after all servers were paused", resumed);
  }

  /**
   * Waits until the deployment is healthy. It polls, because a check after every step would take
   * longer than the steps themselves.
   */
  private async requireHealthy(): Promise<void> {
    const untilMs = this.scheduler.nowMs + PROGRESS_MS;
    for (;;) {
      const problems = healthProblems(this.deployment);
      if (problems.length === 0) return;
      if (this.scheduler.nowMs >= untilMs) {
        throw new NoProgress(
          `The deployment did not become healthy within ${PROGRESS_MS} ms after healing:\n` +
            `${problems.join("\n")}\n` + `${this.describe()}`,
        );
      }
      await this.scheduler.runUntil(this.scheduler.nowMs + HEALTH_POLL_MS);
    }
  }

  /**
   * Returns the topics that the producers send to. This excludes the internal topic of the
   * coordinator partitions.
   */
  private topics(): readonly Topic[] {
    const all = this.deployment.metadata?.sortedTopics() ?? [];
    const otherClients = [
      COORDINATOR_TOPIC,
      COPIES.name,
      ...this.work.topics.map(({ name }) => name),
    ];
    return all.filter(({ name }) => !otherClients.includes(name));
  }

  /** Checks that every partition accepts one more message. */
  private async verifyProgress(): Promise<void> {
    for (const { name, partitions } of this.topics()) {
      for (const partition of partitions.keys()) {
        await this.wait(`${name}/${partition} accepts a message`, this.deliver(name, partition));
      }
    }
  }

  /**
   * Sends messages until one is acknowledged, because some producers have a short delivery timeout.
   */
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
      for (const [partition, { raftGroupId }] of partitions.entries()) {
        const label = `${topic}/${partition}`;
        const read = readAll(operator, topic, partition);
        const content = await this.wait(`${label} is read to its end`, read);
        this.scanned += content.values.size;
        reference.audit(topic, partition, content);
        if (!this.options.topics.some(({ name }) => name === topic)) continue;
        const scanned = { ...content, topic, partition, raftGroupId };
        await this.requireConsumed(scanned);
        const isDone = () => work.unfinishedOffsets(scanned).length === 0;
        const details = () => `unfinished offsets: ${work.unfinishedOffsets(scanned).join()}`;
        await this.waitUntil(
          `the workers finish all jobs of ${label}`,
          isDone,
          PROGRESS_MS,
          details,
        );
        work.audit(scanned, await this.wait("dead letters are read", work.letters(operator)));
        if (this.options.copiers === 0 || reference.hasRecovered) continue;
        const copied = this.copiers.finish(operator, scanned);
        await this.wait(`all of ${label} is copied in transactions`, copied);
      }
    }
  }

  private async requireConsumed(scanned: ScannedPartition): Promise<void> {
    const { topic, partition, raftGroupId } = scanned;
    // Messages that retention has deleted meanwhile can no longer be delivered.
    const missing = () =>
      this.deployment.reference.missing(GROUP, topic, partition, scanned)
        .filter((offset) => offset >= this.deployment.startOffset(raftGroupId));
    for (const { failure } of [...this.consumers, this.reader]) if (failure !== null) throw failure;
    await this.waitUntil(
      `the consumer group receives all of ${topic}/${partition}`,
      () => missing().length === 0,
      PROGRESS_MS,
      () => `missing offsets: ${missing().join()}`,
    );
  }
}

const HEALTH_POLL_MS = 100;
