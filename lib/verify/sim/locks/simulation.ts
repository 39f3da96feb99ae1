/**
 * This module simulates the system `locks`, which has one manager, three brokers, and programs that
 * make fenced writes under locks. After the faults, every program must get every lock once more.
 */

import { Prng } from "../../../base/prng.ts";
import { Deployment } from "../deployment/deployment.ts";
import { describe } from "../deployment/health.ts";
import type { Scheduler } from "../scheduler.ts";
import { Simulation } from "../simulation.ts";
import type { Operations } from "../system.ts";
import type { LockFault } from "./faults.ts";
import { LockInjector } from "./injector.ts";
import { LockLedger } from "./ledger.ts";
import type { LockSimOptions } from "./options.ts";
import { Programs } from "./programs.ts";

export class LockSimulation extends Simulation<LockSimOptions, LockFault> {
  readonly injector: LockInjector;
  private readonly deployment: Deployment;
  private readonly ledger = new LockLedger();
  private readonly programs: Programs;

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
    this.programs = new Programs(deployment, options, ledger, random.fork());
    this.injector = new LockInjector(deployment, ledger, this.programs, random.fork());
    scheduler.afterEachStep(() => {
      if (ledger.failure !== null) throw ledger.failure;
    });
  }

  override async run(): Promise<void> {
    const { deployment, ledger, programs, injector, options } = this;
    for (const machine of deployment.machines) injector.setClock(machine, 0);
    deployment.start();
    injector.schedule(this.faults);
    programs.start();
    await this.scheduler.runUntil(options.faultsMs);
    injector.heal();
    await this.wait("the store is restored", injector.restoring ?? Promise.resolve());
    await this.wait("the store is recovered", injector.operator.finish());
    for (const program of programs.contenders) program.isHealed = true;
    await this.waitUntil(
      "every program gets every lock",
      () => programs.contenders.every((one) => one.isDone),
    );
    await this.waitUntil(
      "the observer sees that the lock is free",
      () => programs.observer!.seesFreeLock,
    );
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
}
