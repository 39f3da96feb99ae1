/**
 * PURE. This module chooses the preferred leaders of one kind of partitions, as part of a plan of
 * `move_planner.ts`. It only reorders replicas, so it copies no data. Every step chooses among the
 * replicas with the lowest leader rank, so balancing never takes a leader out of the leader rack.
 */

import { cheapest, leaderRankOf, type Load, withLeader } from "./placement.ts";
import type { Partition } from "./state.ts";

/** The plan that is being made. */
export interface PlanDraft {
  /** The usable brokers by replica id, with their load after the planned moves. */
  readonly loadOf: ReadonlyMap<string, Load>;
  replicasOf(partition: Partition): readonly string[];
  move(partition: Partition, replicas: readonly string[]): void;
}

export class LeaderPlanner {
  /** `partitions` are those whose preferred leader may change. */
  constructor(
    private readonly plan: PlanDraft,
    private readonly partitions: readonly Partition[],
  ) {}

  /** Replaces each preferred leader that another replica outranks. */
  followRanks(): void {
    for (const partition of this.partitions) {
      const candidates = this.candidatesOf(partition);
      const leader = this.leaderOf(partition);
      if (candidates.length === 0 || candidates.some((load) => load === leader)) continue;
      this.setPreferredLeader(partition, cheapest(candidates, (load) => [load.leaders]));
    }
  }

  /**
   * Balances the preferred leaders. The loop terminates because every change makes the leader
   * counts more even.
   */
  balance(): void {
    for (let isEven = false; !isEven;) {
      isEven = true;
      for (const partition of this.partitions) {
        if (this.preferLeastLoadedLeader(partition)) isEven = false;
      }
      if (isEven) isEven = !this.shiftLeaderAlongChain();
    }
  }

  /**
   * Shifts one leadership along a chain of brokers, each of which gains one leadership and loses
   * one. This is needed if a broker shares no partition with any broker that leads fewer
   * partitions. If no such chain exists, the distribution is optimal.
   */
  private shiftLeaderAlongChain(): boolean {
    const loads = [...this.plan.loadOf.values()];
    const led = new Map<Load, Partition[]>(loads.map((load) => [load, []]));
    for (const partition of this.partitions) {
      const leader = this.leaderOf(partition);
      if (leader !== undefined) led.get(leader)!.push(partition);
    }
    const sources = loads.toSorted((left, right) => right.leaders - left.leaders);
    const visited = new Set<Load>();
    for (const source of sources) {
      const chain = this.chainFrom(source, led, visited);
      for (const [partition, destination] of chain) this.setPreferredLeader(partition, destination);
      if (chain.length > 0) return true;
    }
    return false;
  }

  /**
   * Returns the shortest chain from `source` to a broker that leads at least two fewer partitions,
   * as a list of partitions with their new leaders. `visited` holds the brokers that earlier
   * searches have visited without success. They can be skipped, because those searches started from
   * brokers with at least as many leaderships.
   */
  private chainFrom(
    source: Load,
    led: ReadonlyMap<Load, readonly Partition[]>,
    visited: Set<Load>,
  ): (readonly [Partition, Load])[] {
    const chains = new Map<Load, (readonly [Partition, Load])[]>([[source, []]]);
    for (const [from, chain] of chains) {
      if (visited.has(from)) continue;
      visited.add(from);
      if (source.leaders - from.leaders >= 2) return chain;
      for (const partition of led.get(from)!) {
        for (const destination of this.candidatesOf(partition)) {
          if (!chains.has(destination)) {
            chains.set(destination, [...chain, [partition, destination]]);
          }
        }
      }
    }
    return [];
  }

  /**
   * Makes the least loaded candidate the preferred leader. Returns false unless its broker leads at
   * least two fewer partitions than the current preferred leader.
   */
  private preferLeastLoadedLeader(partition: Partition): boolean {
    const leader = this.leaderOf(partition);
    if (leader === undefined) return false;
    const better = cheapest(this.candidatesOf(partition), (load) => [load.leaders]);
    if (leader.leaders - better.leaders < 2) return false;
    this.setPreferredLeader(partition, better);
    return true;
  }

  private leaderOf(partition: Partition): Load | undefined {
    return this.plan.loadOf.get(this.plan.replicasOf(partition)[0]);
  }

  private candidatesOf(partition: Partition): Load[] {
    const members = this.plan.replicasOf(partition).map((id) => this.plan.loadOf.get(id))
      .filter((load) => load !== undefined);
    const lowest = Math.min(...members.map(leaderRankOf));
    return members.filter((load) => leaderRankOf(load) === lowest);
  }

  private setPreferredLeader(partition: Partition, { replicaId }: Load): void {
    this.plan.move(partition, withLeader(this.plan.replicasOf(partition), replicaId));
  }
}
