/** This module defines the options and the result of `simulate`. */

import type { CommandOf, Machine, VersionContext } from "../../apps/library/machine.ts";
import type { Prng } from "../../base/prng.ts";

/** The options of `simulate`. */
export interface SimulateOptions<M extends Machine> {
  /** Draws a command that the given version accepts. Use few names, so that commands meet. */
  readonly command: (random: Prng, context: VersionContext) => CommandOf<M>;
  /** Determines the commands and the faults. The default is 1. */
  readonly seed?: number | undefined;
  /** The number of commands after each of which the copies are compared. The default is 200. */
  readonly commands?: number | undefined;
  /** Returns what your reads look at, so that it is compared too. It may contain maps and sets. */
  readonly view?: ((machine: M) => unknown) | undefined;
  /**
   * Creates the machine of the previous release. At that one's version, both must give the same results
   * and read each other's snapshots.
   */
  readonly previous?: (() => Machine) | undefined;
}

/** What the simulated cluster has gone through. */
export interface SimulationReport {
  /** The seed of the run. */
  readonly seed: number;
  /** The number of acknowledged commands. */
  readonly commands: number;
  /** The number of scheduled faults. */
  readonly faults: number;
}
