/**
 * This module defines the base class of all simulations. Each injects faults for a while, heals the
 * system by ending all faults, and then requires the system to make progress.
 */

import type { Scheduler } from "./scheduler.ts";
import type { Operations } from "./groups/system.ts";
import type { TlaWriter } from "./groups/tla_trace.ts";

/** The virtual time within which a healed system must meet each requirement. */
export const PROGRESS_MS = 60_000;

/** The error for a healed system that did not meet a requirement in time. */
export class NoProgress extends Error {
  override readonly name = "NoProgress";
}

export abstract class Simulation<Options, Fault> {
  constructor(
    protected readonly options: Options,
    protected readonly faults: readonly Fault[],
    readonly scheduler: Scheduler,
  ) {}

  /** Resolves when the run and all its checks have finished. */
  abstract run(): Promise<void>;

  /** The fault injector, whose report counts the faults of each kind. */
  abstract readonly injector: { report(): Record<string, number> };

  abstract get operations(): Operations;

  /**
   * Writes the run as a trace for the TLA+ specification of Raft, if the system supports that. Call
   * it before {@link run}.
   */
  writeTla?(write: TlaWriter): void;

  /** Describes the state of the system, to help diagnose a run that makes no progress. */
  protected abstract describe(): string;

  /** Advances time until a condition holds, and throws `NoProgress` if that takes too long. */
  protected async waitUntil(
    description: string,
    holds: () => boolean,
    withinMs: number = PROGRESS_MS,
    details: () => string = () => "",
  ): Promise<void> {
    if (await this.scheduler.runUntil(this.scheduler.nowMs + withinMs, holds)) return;
    const message =
      `This condition was not met within ${withinMs} ms after healing: ${description}`;
    throw new NoProgress(`${message}\n${details()}\n${this.describe()}`);
  }

  /** Advances time until a promise is settled. */
  protected async wait<T>(description: string, promise: Promise<T>): Promise<T> {
    let settled = false;
    const done = () => settled = true;
    promise.then(done, done);
    await this.waitUntil(description, () => settled);
    return await promise;
  }
}
