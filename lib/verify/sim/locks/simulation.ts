/**
 * This module simulates the system `locks`, which has one manager, three brokers, and programs that
 * make fenced writes under locks. After the faults, every program must get every lock once more.
 */

import { sleep } from "../../../base/clock.ts";
import { Prng } from "../../../base/prng.ts";
import { Deployment, numberedNames } from "../deployment/deployment.ts";
import { describe } from "../deployment/health.ts";
import { Operator } from "../deployment/operator.ts";
import type { Scheduler } from "../scheduler.ts";
import { Simulation } from "../simulation.ts";
import type { Operations } from "../system.ts";
import type { LockFault } from "./faults.ts";
import { LockInjector } from "./injector.ts";
import { LockLedger } from "./ledger.ts";
import type { LockSimOptions } from "./options.ts";
import { Contender, Observer } from "./programs.ts";

export class LockSimulation extends Simulation<LockSimOptions, LockFault> {
  readonly injector: LockInjector;
  private readonly deployment: Deployment;
  private readonly ledger = new LockLedger();
  private readonly operator: Operator;
  private readonly programs: readonly Contender[];
  private readonly observer: Observer;

  constructor(
    seed: number,
    options: LockSimOptions,
    faults: readonly LockFault[],
    scheduler: Scheduler,
  ) {
    super(options, faults, scheduler);
    const { ledger } = this;
    const random = new Prng(seed ^ 0x10c51);
    const deployment = this.deployment = new Deployment(scheduler, options.cluster, random.fork());
    this.operator = new Operator(deployment, "operator", random.fork());
    this.observer = new Observer(deployment, "observer", random.fork());
    this.programs = numberedNames("p", options.programs)
      .map((name) => new Contender(deployment, options, ledger, name, random.fork()));
    this.injector = new LockInjector(deployment, this.operator, ledger, this.programs);
    scheduler.afterEachStep(() => {
      if (ledger.failure !== null) throw ledger.failure;
    });
  }

  override async run(): Promise<void> {
    const { deployment, ledger, programs, observer, injector, options } = this;
    for (const machine of deployment.machines) injector.setClock(machine, 0);
    deployment.start();
    injector.schedule(this.faults);
    this.startPrograms().catch((thrown) => ledger.failure ??= thrown);
    await this.scheduler.runUntil(options.faultsMs);
    injector.heal();
    await this.wait("the store is recovered", this.operator.finish());
    for (const program of programs) program.isHealed = true;
    await this.waitUntil(
      "every program gets every lock",
      () => programs.every((one) => one.isDone),
    );
    await this.waitUntil("the observer sees that the lock is free", () => observer.seesFreeLock);
    ledger.audit();
    if (ledger.failure !== null) throw ledger.failure;
  }

  override get operations(): Operations {
    const { grants, writes, refusedWrites, observations } = this.ledger;
    return {
      acknowledged: writes.length,
      reads: observations,
      locks: grants.length,
      fenced: refusedWrites,
    };
  }

  protected override describe(): string {
    return describe(this.deployment);
  }

  /** A new cluster refuses to create the store until it has reached the store's feature level. */
  private async startPrograms(): Promise<void> {
    const { client, clock } = this.operator;
    while (await client.kv.revision().catch(() => null) === null) await sleep(clock, 100);
    for (const program of this.programs) program.start();
    await this.observer.run(this.options.lockNames[0], this.ledger);
  }
}
