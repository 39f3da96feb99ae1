/** This module makes a partition refuse batches, by wrapping the methods on their way into its log. */

import { TrilogError } from "../../../../../../base/errors.ts";
import type { Prng } from "../../../../../../base/prng.ts";
import type { ServedPartition } from "../../../../../../broker/served_partition.ts";
import type { MixWorld } from "../../../world.ts";

/**
 * The stages at which a batch can fail. At `commit` it is refused when later batches have been
 * proposed. At `response` it is stored, but reported with an unknown outcome.
 */
export const STAGES = ["validation", "capacity", "proposal", "commit", "response"] as const;
type Stage = typeof STAGES[number];

/** Of the next `batches` batches, each fails at this stage with the given probability. */
export interface Refusal {
  readonly stage: Stage;
  readonly probability: number;
  readonly batches: number;
}

export class Refusals {
  private readonly active = new Map<Stage, { probability: number; batches: number }>();
  private readonly wrapped = new WeakSet<ServedPartition>();
  private readonly random: Prng;

  constructor(private readonly world: MixWorld, private readonly topic: string) {
    this.random = world.newRandom("refusals");
  }

  /** Affects the replicas of the first partition that are running now. */
  start(refusal: Refusal): void {
    this.active.set(refusal.stage, { ...refusal });
    for (const partition of this.world.deployment.replicasOf(this.topic, 0)) {
      if (this.wrapped.has(partition)) continue;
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
      if (this.failsAt("validation")) throw this.error("unavailable");
      requireOpen(action);
    };
    machine.requireCapacity = (header, timeMs) => {
      if (this.failsAt("capacity")) throw this.error("overloaded");
      requireCapacity(header, timeMs);
    };
    replica.propose = async (data, timeMs) => {
      if (this.failsAt("proposal")) throw this.error("disk_full");
      if (this.failsAt("commit")) {
        await replica.readBarrier();
        throw this.error("overloaded");
      }
      const applied = await propose(data, timeMs);
      if (this.failsAt("response")) throw this.error("outcome_unknown");
      return applied;
    };
  }

  private failsAt(stage: Stage): boolean {
    const refusal = this.active.get(stage);
    if (this.world.isHealed || refusal === undefined || refusal.batches-- <= 0) return false;
    return this.random.chance(refusal.probability);
  }

  private error(code: TrilogError["code"]): TrilogError {
    return new TrilogError(
      code,
      `Cannot produce to ${this.topic}: the simulator refuses the batch`,
    );
  }
}
