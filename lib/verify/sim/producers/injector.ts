/**
 * This module injects the faults of the system `producers`. A fault on a leader hits that of the
 * topic. To refuse batches, it wraps the methods that a batch passes on its way into the log.
 */

import { TrilogError } from "../../../base/errors.ts";
import type { Prng } from "../../../base/prng.ts";
import { raftGroupName } from "../../../queue/broker/replica_manifest.ts";
import { ServedPartition } from "../../../queue/broker/served_partition.ts";
import type { Deployment } from "../deployment/deployment.ts";
import type { Machine } from "../deployment/machine.ts";
import { FaultInjector } from "../fault_injector.ts";
import type { FaultTarget } from "../faults.ts";
import { goodLinks } from "../links.ts";
import type { ProducerFault, Stage } from "./faults.ts";
import { TOPIC } from "./options.ts";

export class ProducerInjector extends FaultInjector<ProducerFault, Machine> {
  private readonly refusals = new Map<Stage, { probability: number; batches: number }>();
  private readonly wrapped = new WeakSet<ServedPartition>();

  constructor(private readonly deployment: Deployment, private readonly random: Prng) {
    super(deployment, deployment.links);
    deployment.scheduler.afterEachStep(() => this.wrapNewReplicas());
  }

  override heal(): void {
    this.refusals.clear();
    this.deployment.links.quality = goodLinks;
    super.heal();
  }

  protected override inject(fault: ProducerFault): boolean {
    if (fault.kind === "refuse") {
      this.refusals.set(fault.stage, { ...fault });
      return false;
    }
    if (fault.kind !== "idle") return this.injectShared(fault);
    const { machines, clientProcesses } = this.deployment;
    for (const { process } of machines) process.block(fault.forMs);
    for (const process of clientProcesses) process.block(fault.forMs);
    return true;
  }

  protected override machineOf({ node, leaderOf = null }: FaultTarget): Machine {
    const { deployment } = this;
    const partition = deployment.metadata?.topics.get(TOPIC)?.partitions[0];
    const leader = leaderOf === null || !partition
      ? null
      : deployment.leader(raftGroupName(partition));
    return leader?.machine ?? deployment.machines[node];
  }

  protected override names(): string[] {
    return this.deployment.machines.map(({ name }) => name);
  }

  /** No fault of this system damages a disk. */
  protected override tryDamage(): boolean {
    return false;
  }

  private wrapNewReplicas(): void {
    for (const { running, broker } of this.deployment.brokers) {
      const partition = running ? broker?.servedReplica(TOPIC, 0) : undefined;
      if (!(partition instanceof ServedPartition) || this.wrapped.has(partition)) continue;
      this.wrapped.add(partition);
      this.wrap(partition);
    }
  }

  private wrap(partition: ServedPartition): void {
    const { machine, replica } = partition;
    const requireOpen = partition.requireOpen.bind(partition);
    const requireCapacity = machine.requireCapacity.bind(machine);
    const propose = replica.propose.bind(replica);
    partition.requireOpen = (action) => {
      if (this.failsAt("validation")) throw injectedError("unavailable");
      requireOpen(action);
    };
    machine.requireCapacity = (header, timeMs) => {
      if (this.failsAt("capacity")) throw injectedError("overloaded");
      requireCapacity(header, timeMs);
    };
    replica.propose = async (data, timeMs) => {
      if (this.failsAt("proposal")) throw injectedError("disk_full");
      if (this.failsAt("commit")) {
        await replica.readBarrier();
        throw injectedError("overloaded");
      }
      const applied = await propose(data, timeMs);
      if (this.failsAt("response")) throw injectedError("outcome_unknown");
      return applied;
    };
  }

  private failsAt(stage: Stage): boolean {
    const refusal = this.refusals.get(stage);
    if (refusal === undefined || refusal.batches-- <= 0) return false;
    if (!this.random.chance(refusal.probability)) return false;
    this.fired.add("refuse");
    return true;
  }
}

function injectedError(code: TrilogError["code"]): TrilogError {
  return new TrilogError(code, `Cannot produce to ${TOPIC}/0: the simulator refuses the batch`);
}
