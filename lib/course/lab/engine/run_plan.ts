/**
 * This module defines a plan, which describes a whole run as data: the system, the seed, and the
 * actions with their times.
 */

/**
 * The systems that can run in the lab: a plain log of words, the bank, the key-value store, and a
 * queue partition.
 */
export const LAB_SYSTEMS = ["log", "atm", "kv", "queue"] as const;
export type LabSystem = typeof LAB_SYSTEMS[number];

/** An external action on the run, such as `crash n1`. See `actions.ts`. */
export interface TimedAction {
  /**
   * The virtual time in milliseconds. The action happens after all events that are due at that
   * time.
   */
  readonly atMs: number;
  readonly text: string;
}

export interface RunPlan {
  readonly system: LabSystem;
  /** The number of nodes, from 3 to 7. */
  readonly nodes: number;
  readonly seed: number;
  /**
   * The kind of simulation. `lab` is a fault-free cluster that runs slowly enough to watch. `sim`
   * is the simulation of `trilog sim --seed`, with its faults and clients.
   */
  readonly world: "lab" | "sim";
  /** Whether the leaders of a `lab` run answer reads locally under a lease. */
  readonly leases: boolean;
  /** The kinds of faults in a `sim` run. If it is null, the seed determines them. */
  readonly faults: readonly string[] | null;
  /** The name of the lesson that controls the run, or null. */
  readonly lesson: string | null;
  /** The name of a mistake to inject (see `mistakes.ts`), or null. */
  readonly mistake: string | null;
  readonly actions: readonly TimedAction[];
}

export const DEFAULT_PLAN: RunPlan = {
  system: "log",
  nodes: 5,
  seed: 1,
  world: "lab",
  leases: false,
  faults: null,
  lesson: null,
  mistake: null,
  actions: [],
};
