/** This module defines the base class of the programs of all transactional workloads. */

import type { Prng } from "../../../base/prng.ts";
import type { Deployment } from "../deployment/deployment.ts";
import type { Ledger } from "./ledger.ts";
import type { TransactionOptions } from "./options.ts";

/** The longest time that a program works between two steps of a transaction. */
export const MAX_THINK_TIME_MS = 60;

export abstract class Program {
  readonly name: string;
  /**
   * Whether all faults have healed. From then on, the program no longer misbehaves on purpose, and
   * finishes its work.
   */
  isHealed = false;
  abstract readonly speaksKafka: boolean;
  /** The consumer group whose offsets the program commits, or null if there is none. */
  abstract readonly group: string | null;

  constructor(
    protected readonly deployment: Deployment,
    protected readonly ledger: Ledger,
    /** The number by which faults refer to the program, counted from 0. */
    protected readonly number: number,
    protected readonly random: Prng,
    protected readonly options: TransactionOptions,
  ) {
    this.name = `p${number + 1}`;
  }

  /** Whether the program has finished its work after the faults healed, and writes nothing more. */
  abstract get isDone(): boolean;

  abstract start(): void;

  /**
   * Pauses the program's process and starts a second one. Returns false if that is not possible
   * now.
   */
  startSuccessor(_pauseMs: number): boolean {
    return false;
  }

  /** Ends the simulation if `work` rejects. */
  protected supervise(work: Promise<void>): void {
    work.catch((thrown) => this.ledger.failure ??= thrown);
  }
}
