/** What the programs of all transactional workloads have in common. */

import type { Prng } from "../../../base/prng.ts";
import type { Deployment } from "../deployment/deployment.ts";
import type { Ledger } from "./ledger.ts";

/** The longest time that a program works between two steps of a transaction. */
export const THINK_MS = 60;

export abstract class Program {
  readonly name: string;
  /** The faults have ended: the program causes no more trouble, and comes to its end. */
  isCalm = false;
  abstract readonly speaksKafka: boolean;
  /** The consumer group whose offsets it commits; null if there is none. */
  abstract readonly group: string | null;

  constructor(
    protected readonly deployment: Deployment,
    protected readonly ledger: Ledger,
    /** Counted from 0, as faults name programs. */
    protected readonly number: number,
    protected readonly random: Prng,
  ) {
    this.name = `p${number + 1}`;
  }

  /** Whether it has shown after the faults that it can commit, and writes nothing more. */
  abstract get isDone(): boolean;

  abstract start(): void;

  /** Pauses the program's process and starts a second one; false if the program cannot have one now. */
  startSuccessor(_pauseMs: number): boolean {
    return false;
  }

  /** Ends the simulation if `work` rejects. */
  protected supervise(work: Promise<void>): void {
    work.catch((thrown) => this.ledger.failure ??= thrown);
  }
}
