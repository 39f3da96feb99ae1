/**
 * This module simulates the system `clocks`, which has one, three or five servers and a program that
 * depends on their time. Faults happen one after another. After each, new jobs and the schedule must
 * be punctual.
 */

import { Prng } from "../../../base/prng.ts";
import { JUMP_FOLLOWED_AFTER_MS } from "../../../consensus/multiraft/cluster_time.ts";
import { Counts } from "../counts.ts";
import { Deployment } from "../deployment/deployment.ts";
import { describe } from "../deployment/health.ts";
import type { Machine } from "../deployment/machine.ts";
import type { Scheduler } from "../scheduler.ts";
import { Simulation } from "../simulation.ts";
import type { Operations } from "../system.ts";
import type { ClockFault } from "./faults.ts";
import type { ClockSimOptions } from "./options.ts";
import { TimedProgram } from "./program.ts";

/** The time within which jobs and ticks must resume after a fault. */
const RESUMES_WITHIN_MS = 30_000;
/** The time that servers get to reconnect, and to notice that a clock has been corrected. */
const RECONNECT_MS = 2_000;
const CORRECTION_MS = 6_000;

export class ClockSimulation extends Simulation<ClockSimOptions, ClockFault> {
  private readonly fired = new Counts();
  readonly injector = { report: () => Object.fromEntries(this.fired) };
  private readonly deployment: Deployment;
  private readonly program: TimedProgram;

  constructor(
    seed: number,
    options: ClockSimOptions,
    faults: readonly ClockFault[],
    scheduler: Scheduler,
  ) {
    super(options, faults, scheduler);
    const random = new Prng(seed ^ 0xc1051);
    this.deployment = new Deployment(scheduler, options.cluster, random.fork());
    this.program = new TimedProgram(this.deployment, "program", random.fork());
    scheduler.afterEachStep(() => {
      if (this.program.failure !== null) throw this.program.failure;
    });
  }

  override async run(): Promise<void> {
    const { deployment, program } = this;
    for (const machine of deployment.machines) {
      machine.jumpClock(program.clock.wallMs() - machine.clock.wallMs());
    }
    deployment.start();
    await this.wait("the program has started", program.start());
    await this.requirePunctuality();
    for (const fault of this.faults) {
      this.fired.add(fault.kind);
      await (fault.kind === "outage" ? this.outage(fault) : this.wrongClock(fault));
      await this.requirePunctuality();
    }
  }

  override get operations(): Operations {
    return { acknowledged: this.program.sentCount, reads: this.program.ticks.size };
  }

  protected override describe(): string {
    return describe(this.deployment);
  }

  private async requirePunctuality(): Promise<void> {
    const { program } = this;
    const sinceMs = program.clock.wallMs();
    await this.wait("the jobs are sent", program.send());
    await this.waitUntil(
      "the jobs arrive, and the schedule ticks",
      () => program.punctualTickMs > sinceMs && program.awaited.length === 0,
      RESUMES_WITHIN_MS,
      () => `missing: ${program.awaited.join(", ") || "a tick"}`,
    );
    program.trustsClocks = true;
  }

  private async wrongClock(fault: ClockFault<"wrong_clock">): Promise<void> {
    const { program, deployment: { machines } } = this;
    const wrong = fault.nodes.map((node) => machines[node]);
    const isAlone = machines.length === 1;
    program.trustsClocks = !isAlone;
    if (isAlone) program.forgetWaitingJobs();
    this.moveClocks(wrong, fault.byMs, fault.startsWrong);
    await this.pass(RECONNECT_MS);
    this.transferLeaderships(wrong);
    await this.pass(fault.forMs / 2);
    if (!isAlone) await this.wait("the jobs are sent", program.send());
    await this.pass(fault.forMs / 2);
    this.moveClocks(wrong, -fault.byMs, fault.restartsAfter);
    if (!isAlone) return await this.pass(CORRECTION_MS);
    // To a process that has known only the wrong clock, the correction is a forward jump.
    if (fault.byMs < 0 && fault.startsWrong && !fault.restartsAfter) {
      await this.pass(JUMP_FOLLOWED_AFTER_MS);
    }
  }

  private async outage({ forMs }: ClockFault<"outage">): Promise<void> {
    const { deployment, program } = this;
    for (const machine of deployment.machines) deployment.crash(machine, "kill", forMs);
    program.process.block(forMs);
    await this.pass(forMs);
  }

  private moveClocks(machines: readonly Machine[], byMs: number, restarts: boolean): void {
    for (const machine of machines) {
      if (restarts) this.deployment.crash(machine, "kill", 1);
      machine.jumpClock(byMs);
    }
  }

  private transferLeaderships(targets: readonly Machine[]): void {
    for (const replica of this.deployment.machines.flatMap((machine) => machine.replicas())) {
      const target = targets.map((machine) => machine.lastIdIn(replica.group))
        .find((id) => id !== null && replica.raft.membership.voters.includes(id));
      if (replica.isLeader && target) replica.transferLeadership(target);
    }
  }

  private async pass(durationMs: number): Promise<void> {
    await this.scheduler.runUntil(this.scheduler.nowMs + durationMs);
  }
}
