/** This module injects the faults of the system `locks`. A fault on a leader hits that of the store. */

import type { Prng } from "../../../base/prng.ts";
import { raftGroupName } from "../../../queue/broker/replica_manifest.ts";
import { COORDINATOR_TOPIC, STORE_PARTITION } from "../../../queue/protocol/mod.ts";
import { DamageBudget } from "../deployment/damage_budget.ts";
import type { Deployment } from "../deployment/deployment.ts";
import { LostMajorities } from "../deployment/lost_majorities.ts";
import type { Machine } from "../deployment/machine.ts";
import { Operator } from "../deployment/operator.ts";
import { FaultInjector } from "../fault_injector.ts";
import type { FaultTarget } from "../faults.ts";
import { goodLinks } from "../links.ts";
import type { LockFault } from "./faults.ts";
import type { LockLedger } from "./ledger.ts";
import type { Programs } from "./programs.ts";
import { backUpAndRestore } from "./restores.ts";

/** How far slow clocks are behind. It is longer than the time during which faults are injected. */
const SLOW_CLOCK_MS = 30_000;

export class LockInjector extends FaultInjector<LockFault, Machine> {
  operator!: Operator;
  /** The fault `restore` that is in progress, from its backup to the restart of the programs. */
  restoring: Promise<void> | null = null;
  private majorityLosses!: LostMajorities;
  /** The time at which the latest fault `recover` destroys its replicas. */
  private majorityLostAtMs = 0;
  private hasWrongClocks = false;
  private isHealed = false;

  constructor(
    private readonly deployment: Deployment,
    private readonly ledger: LockLedger,
    readonly programs: Programs,
    private readonly random: Prng,
  ) {
    super(deployment, deployment.links);
    this.startOperator();
  }

  loseCluster({ how, forMs }: LockFault<"restore">): boolean {
    if (this.isHealed) return false;
    const { deployment } = this;
    this.programs.kill();
    this.operator.process.kill();
    this.startOperator();
    this.hasWrongClocks = how === "slow_clocks";
    if (this.hasWrongClocks) this.ledger.areSignalsExclusive = false;
    for (const machine of deployment.machines) {
      deployment.rebuild(machine, forMs);
      this.setClock(machine, this.hasWrongClocks ? -SLOW_CLOCK_MS : 0);
    }
    deployment.oracles.clear();
    return true;
  }

  private startOperator(): void {
    const { deployment } = this;
    const operator = this.operator = new Operator(deployment, "operator", this.random.fork());
    const budget = new DamageBudget(deployment);
    this.majorityLosses = new LostMajorities(deployment, budget, operator, this.afterUnlessHealed);
  }

  /** Sets a machine's wall clock to the true time, which the operator's clock shows, plus an offset. */
  setClock(machine: Machine, offsetMs: number): void {
    machine.jumpClock(this.operator.clock.wallMs() + offsetMs - machine.clock.wallMs());
  }

  override heal(): void {
    this.deployment.links.quality = goodLinks;
    this.isHealed = true;
    super.heal();
  }

  protected override inject(fault: LockFault): boolean {
    switch (fault.kind) {
      case "clock_step":
        this.setClock(this.machineOf(fault), fault.offsetMs);
        return true;
      case "holder":
        return this.programs.contenders[fault.program].injectFault(fault.how, fault.forMs);
      case "recover":
        return this.restoring === null && this.recover(fault);
      case "restore":
        return this.restore(fault);
      case "clock":
        if (this.restoring !== null) return false;
        this.hasWrongClocks = true;
        this.ledger.areSignalsExclusive = false;
        return this.injectShared(fault);
      default:
        return this.injectShared(fault);
    }
  }

  protected override machineOf({ node, leaderOf = null }: FaultTarget): Machine {
    const { deployment } = this;
    const store = deployment.metadata?.topics.get(COORDINATOR_TOPIC)?.partitions[STORE_PARTITION];
    const leader = leaderOf === null || !store ? null : deployment.leader(raftGroupName(store));
    return leader?.machine ?? deployment.machines[node];
  }

  protected override names(): string[] {
    return [...this.deployment.machines, ...this.programs.contenders].map(({ name }) => name);
  }

  /** Only `recover` and `restore` damage disks. */
  protected override tryDamage(): boolean {
    return false;
  }

  private recover({ atMs, survivor, isolatedMs, forMs }: LockFault<"recover">): boolean {
    const topics = this.deployment.metadata?.sortedTopics() ?? [];
    const topic = topics.findIndex(({ name }) => name === COORDINATOR_TOPIC);
    if (topics[topic]?.partitions[STORE_PARTITION] === undefined) return false;
    // Only an odd number makes the survivor lag. Modulo three, it still selects any of the replicas.
    const fault = { atMs, topic, partition: STORE_PARTITION, survivor: 2 * survivor + 1, forMs };
    const hasBegun = this.majorityLosses.loseWhileStable({ kind: "recover", ...fault }, isolatedMs);
    if (hasBegun) this.ledger.areSignalsExclusive = false;
    if (hasBegun) this.majorityLostAtMs = Math.max(this.majorityLostAtMs, atMs + isolatedMs);
    return hasBegun;
  }

  /** Tokens may repeat if a wrong clock has raised the revision of the lost cluster. */
  private restore(fault: LockFault<"restore">): boolean {
    const isBusy = this.restoring !== null || fault.atMs <= this.majorityLostAtMs;
    if (isBusy || this.hasWrongClocks || this.programs.observer === null) return false;
    this.restoring = backUpAndRestore(this, fault)
      .catch((thrown) => void (this.ledger.failure ??= thrown))
      .finally(() => this.restoring = null);
    return true;
  }
}
