/**
 * This module aims faults at the moment between an early delivery and the commit of its entry. It
 * also counts the early deliveries, those whose entry was lost, and those that were then adopted.
 */

import { raftGroupName } from "../../../../../broker/replicas/replica_manifest.ts";
import { coordinatorPartitionOf } from "../../../../../client/connection/coordinators.ts";
import { CoordinatorPartition } from "../../../../../coordinator/coordinator_partition.ts";
import { COORDINATOR_TOPIC, type WorkJob, type WorkResponse } from "../../../../../protocol/mod.ts";
import type { Deployment } from "../../../deployment/deployment.ts";
import type { Machine } from "../../../deployment/machine.ts";

/** The delay that keeps an entry in flight until its early deliveries have reached their workers. */
const APPEND_DELAY_MS = 40;

/** The leader that has lost its links to the other servers, and a worker that has a job from it. */
export interface Isolation {
  readonly leader: Machine;
  readonly worker: string;
  readonly restore: () => void;
}

interface Trap {
  readonly leader: Machine;
  readonly onIsolated: (isolation: Isolation) => void;
}

export class EarlyDeliveries {
  readonly counts = { early: 0, lostEntries: 0, adopted: 0 };
  private trap: Trap | null = null;
  /** The deliveries that have triggered a fault, and whether a later leader lacks their entry. */
  private readonly inDoubt = new Map<WorkJob, { readonly term: number; isLost: boolean }>();

  constructor(private readonly deployment: Deployment, private readonly group: string) {
    deployment.scheduler.afterEachStep(() => this.inDoubt.size > 0 && this.followEntries());
  }

  /** Returns the machine that leads the group's coordinator partition, with its replica. */
  leader(): ReturnType<Deployment["leader"]> {
    const { partition } = this;
    return partition === undefined ? null : this.deployment.leader(raftGroupName(partition));
  }

  /** Returns the names of all servers but one. */
  serversBesides(machine: Machine): string[] {
    return this.deployment.machines.filter((other) => other !== machine).map(({ name }) => name);
  }

  /**
   * Cuts the leader off from the other servers when a worker next receives an early delivery.
   * Returns false if there is no leader, or if an earlier call is still waiting.
   */
  arm(onIsolated: Trap["onIsolated"]): boolean {
    const leader = this.leader()?.machine;
    if (leader === undefined || this.trap !== null) return false;
    this.trap = { leader, onIsolated };
    this.delayAppends(leader, APPEND_DELAY_MS);
    return true;
  }

  disarm(): void {
    if (this.trap !== null) this.delayAppends(this.trap.leader, 0);
    this.trap = null;
  }

  /** Must be called with each response that a worker receives. */
  observe(worker: string, { isEarly, jobs }: WorkResponse): void {
    if (!isEarly) return;
    this.counts.early += jobs.length;
    const { trap } = this;
    const current = this.leader();
    if (trap === null || current?.machine !== trap.leader) return;
    this.disarm();
    for (const job of jobs) {
      this.inDoubt.set(job, { term: current.replica.raft.term, isLost: false });
    }
    const { leader, onIsolated } = trap;
    const restore = this.deployment.links.isolate(leader.name, this.serversBesides(leader));
    onIsolated({ leader, worker, restore });
  }

  private get partition() {
    return this.deployment.metadata?.topics.get(COORDINATOR_TOPIC)
      ?.partitions[coordinatorPartitionOf(this.group)];
  }

  private delayAppends(leader: Machine, extraMs: number): void {
    for (const to of this.serversBesides(leader)) {
      this.deployment.links.clog(leader.name, to, extraMs);
    }
  }

  private followEntries(): void {
    const leader = this.leader();
    const served = this.deployment.brokers.find((broker) => broker === leader?.machine)
      ?.broker?.hosting.get(this.partition!.raftGroupId)?.partition;
    if (leader === null || !(served instanceof CoordinatorPartition)) return;
    const { raft, store } = leader.replica;
    for (const [job, entry] of this.inDoubt) {
      // The id of an early delivery is the index of an entry that precedes its own.
      const nextTerm = store.termAt(job.delivery + 1);
      if (raft.term <= entry.term || nextTerm === null) continue;
      if (!entry.isLost && nextTerm > entry.term) {
        entry.isLost = true;
        this.counts.lostEntries += 1;
      }
      const stored = served.machine.sharePartition(job.sharePartition)?.table.at(job.offset);
      if (entry.isLost && stored?.deliveryId === job.delivery) this.counts.adopted += 1;
      if (!entry.isLost || stored?.wasDelivered) this.inDoubt.delete(job);
    }
  }
}
