/**
 * This module simulates the system `producers`, which has one manager, three brokers, and idempotent
 * Kafka producers. Every batch that a producer reports as delivered must be stored once and in order.
 */

import { Prng } from "../../../base/prng.ts";
import { readAll } from "../deployment/clients.ts";
import { Deployment } from "../deployment/deployment.ts";
import { describe } from "../deployment/health.ts";
import { Operator } from "../deployment/operator.ts";
import { BrokenInvariant } from "../oracle.ts";
import type { Scheduler } from "../scheduler.ts";
import { Simulation } from "../simulation.ts";
import type { Operations } from "../system.ts";
import { MAX_FAULT_MS, type ProducerFault } from "./faults.ts";
import { ProducerInjector } from "./injector.ts";
import { type ProducerSimOptions, TOPIC } from "./options.ts";
import type { IdempotentProducer } from "./producer.ts";
import { ProducingProgram } from "./program.ts";

export class ProducerSimulation extends Simulation<ProducerSimOptions, ProducerFault> {
  readonly injector: ProducerInjector;
  private readonly deployment: Deployment;
  private readonly operator: Operator;
  private readonly programs: readonly ProducingProgram[];
  private reads = 0;

  constructor(
    seed: number,
    options: ProducerSimOptions,
    faults: readonly ProducerFault[],
    scheduler: Scheduler,
  ) {
    super(options, faults, scheduler);
    const random = new Prng(seed ^ 0x9d051);
    const deployment = this.deployment = new Deployment(scheduler, options.cluster, random.fork());
    this.operator = new Operator(deployment, "operator", random.fork());
    this.programs = Array.from(
      { length: options.programs },
      (_, at) => new ProducingProgram(deployment, `p${at + 1}`, random.fork()),
    );
    this.injector = new ProducerInjector(deployment, random.fork());
    scheduler.afterEachStep(() => {
      for (const { producers } of this.programs) {
        const failure = producers.at(-1)?.failure;
        if (failure) throw failure;
      }
    });
  }

  override async run(): Promise<void> {
    const { deployment, operator, injector, programs, scheduler } = this;
    for (const machine of deployment.machines) machine.maxLevel = this.options.level;
    deployment.start();
    const topic = { name: TOPIC, partitions: 1, retentionBytes: 0 };
    await this.wait("the topic is created", operator.createTopics([topic]));
    for (const program of programs) void program.run();
    if (this.options.raisesLevel) {
      // A transaction creates the coordinator partitions, without which no partition rises.
      const raised = operator.client.transaction((it) => it.produce(TOPIC, { value: "operator" }));
      await this.wait("the partition's level is raised", raised);
    }
    let delayMs = 0;
    for (const fault of this.faults) {
      await scheduler.runUntil(fault.atMs + delayMs);
      if (fault.kind === "idle") await this.idle(fault);
      else injector.schedule([{ ...fault, atMs: scheduler.nowMs }]);
      delayMs = scheduler.nowMs - fault.atMs;
    }
    await scheduler.runUntil(this.options.faultsMs + delayMs);
    injector.heal();
    await this.finishBatches();
    const { values } = await this.wait("the topic is read", readAll(operator, TOPIC, 0));
    this.audit([...values.values()]);
  }

  override get operations(): Operations {
    const acknowledged = this.producers.reduce((sum, { delivered }) => sum + delivered, 0);
    return { acknowledged, reads: this.reads, producers: this.producers.length };
  }

  protected override describe(): string {
    return describe(this.deployment);
  }

  private get producers(): IdempotentProducer[] {
    return this.programs.flatMap(({ producers }) => producers);
  }

  /** No request may remain in the network, because a forgotten producer's retry is stored twice. */
  private async idle(fault: ProducerFault<"idle">): Promise<void> {
    const { scheduler } = this;
    await this.finishBatches();
    await scheduler.runUntil(scheduler.nowMs + 2 * MAX_FAULT_MS);
    this.injector.schedule([{ ...fault, atMs: scheduler.nowMs }]);
    await scheduler.runUntil(scheduler.nowMs + fault.forMs);
    for (const program of this.programs) program.isSuspended = false;
  }

  private finishBatches(): Promise<void> {
    const { programs } = this;
    for (const program of programs) program.isSuspended = true;
    return this.waitUntil("every batch is delivered", () => programs.every(({ isIdle }) => isIdle));
  }

  private audit(values: readonly string[]): void {
    this.reads = values.length;
    const byProducer = Map.groupBy(values.map((value) => value.split(" ")), ([name]) => name);
    for (const { name, delivered } of this.producers) {
      const stored = (byProducer.get(name) ?? []).map(([, number]) => Number(number));
      if (stored.length === delivered && stored.every((number, at) => number === at)) continue;
      throw new BrokenInvariant(
        `producers: ${name} reported ${delivered} batches as delivered, but the log has the ` +
          `batches [${stored.join(", ")}]`,
      );
    }
  }
}
