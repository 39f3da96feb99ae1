/**
 * This module provides the cluster of the directed scenarios, which hold and drop single messages to bring
 * about the one order of events in which a mistake does harm.
 */

import { BrokenRule, type CourseRule } from "./course_rules.ts";
import { type ClusterOptions, RaftCluster } from "./raft_cluster.ts";
import { DirectedLinks, dropping } from "./directed_links.ts";
import type { Call } from "./tap.ts";
import type { World } from "./world.ts";

const ELECTION_LIMIT_MS = 10_000;
/** A leader counts as established when all servers have stayed in its term for this long. */
const STABLE_MS = 250;

export class DirectedCluster extends RaftCluster {
  readonly links: DirectedLinks;

  constructor(world: World, size: number, options: ClusterOptions = {}) {
    const directedLinks = new DirectedLinks(world);
    super(world, size, { ...options, directedLinks });
    this.links = directedLinks;
    this.network.longDelays = false;
  }

  termOf(id: number): number {
    return this.raft(id).getState().term;
  }

  leads(id: number): boolean {
    return this.raft(id).getState().isLeader;
  }

  /** Returns all servers except the given ones. */
  others(...excluded: number[]): number[] {
    return this.ids.filter((id) => !excluded.includes(id));
  }

  /** Delivers a request once more, past the gate, and discards the response. */
  repeat(call: Call): void {
    void this.transmit(call);
  }

  /** Lets only one server ask for votes, until it leads or has had time for several elections. */
  async favour(id: number): Promise<void> {
    this.links.gate = dropping(({ from }) => from !== id);
    await this.world.until(4_000, () => this.leads(id));
    this.links.open();
  }

  /** Waits until one of `ids` is the established leader of all of them, and returns it. */
  async establishedLeader(
    ids: readonly number[] = this.ids,
    rule: CourseRule = "leaderElection",
    circumstance = "",
  ): Promise<number> {
    const { world } = this;
    for (const endMs = world.nowMs + ELECTION_LIMIT_MS; world.nowMs < endMs;) {
      const leader = ids.find((id) => this.leads(id));
      const term = leader === undefined ? null : this.termOf(leader);
      await world.sleep(STABLE_MS);
      if (leader === undefined || !this.leads(leader)) continue;
      if (ids.every((id) => this.termOf(id) === term)) return leader;
    }
    throw new BrokenRule(rule, `no lasting leader was elected within 10 s${circumstance}`);
  }
}
