/** This module injects the faults of the system `locks`. A fault on a leader hits that of the store. */

import { raftGroupName } from "../../../queue/broker/replica_manifest.ts";
import { COORDINATOR_TOPIC, STORE_PARTITION } from "../../../queue/protocol/mod.ts";
import { DamageBudget } from "../deployment/damage_budget.ts";
import type { Deployment } from "../deployment/deployment.ts";
import { LostMajorities } from "../deployment/lost_majorities.ts";
import type { Machine } from "../deployment/machine.ts";
import type { Operator } from "../deployment/operator.ts";
import { FaultInjector } from "../fault_injector.ts";
import type { FaultTarget } from "../faults.ts";
import { goodLinks } from "../links.ts";
import type { LockFault } from "./faults.ts";
import type { LockLedger } from "./ledger.ts";
import type { Contender } from "./programs.ts";

export class LockInjector extends FaultInjector<LockFault, Machine> {
  private readonly majorityLosses: LostMajorities;

  constructor(
    private readonly deployment: Deployment,
    private readonly operator: Operator,
    private readonly ledger: LockLedger,
    private readonly programs: readonly Contender[],
  ) {
    super(deployment, deployment.links);
    const budget = new DamageBudget(deployment);
    this.majorityLosses = new LostMajorities(deployment, budget, operator, this.afterUnlessHealed);
  }

  /** Sets a machine's wall clock to the true time, which the operator's clock shows, plus an offset. */
  setClock(machine: Machine, offsetMs: number): void {
    machine.jumpClock(this.operator.clock.wallMs() + offsetMs - machine.clock.wallMs());
  }

  override heal(): void {
    this.deployment.links.quality = goodLinks;
    super.heal();
  }

  protected override inject(fault: LockFault): boolean {
    switch (fault.kind) {
      case "clock_step":
        this.setClock(this.machineOf(fault), fault.offsetMs);
        return true;
      case "holder":
        return this.programs[fault.program].injectFault(fault.how, fault.forMs);
      case "recover":
        return this.recover(fault);
      case "clock":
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
    return [...this.deployment.machines, ...this.programs].map(({ name }) => name);
  }

  /** Only `recover` damages disks. */
  protected override tryDamage(): boolean {
    return false;
  }

  private recover({ atMs, survivor, isolatedMs, forMs }: LockFault<"recover">): boolean {
    const topics = this.deployment.metadata?.sortedTopics() ?? [];
    const topic = topics.findIndex(({ name }) => name === COORDINATOR_TOPIC);
    if (topics[topic]?.partitions[STORE_PARTITION] === undefined) return false;
    // Only an even number makes the survivor lag. Modulo three, it still selects any of the replicas.
    const fault = { atMs, topic, partition: STORE_PARTITION, survivor: 2 * survivor, forMs };
    const hasBegun = this.majorityLosses.loseWhileStable({ kind: "recover", ...fault }, isolatedMs);
    if (hasBegun) this.ledger.areSignalsExclusive = false;
    return hasBegun;
  }
}
