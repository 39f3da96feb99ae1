/** What every simulation has: faults for a while, then a healed system that must go on. */

import type { Scheduler } from "./scheduler.ts";
import type { Operations } from "./system.ts";
import type { TlaWriter } from "./tla_trace.ts";

/** Virtual time that a healed system has for each thing that is asked of it. */
export const PROGRESS_MS = 60_000;

/** Something that a healed system has to do was not done in time. */
export class NoProgress extends Error {
  override readonly name = "NoProgress";
}

export abstract class Simulation<Options, Fault> {
  constructor(
    protected readonly options: Options,
    protected readonly faults: readonly Fault[],
    readonly scheduler: Scheduler,
  ) {}

  /** Resolves when everything was done and checked. */
  abstract run(): Promise<void>;

  /** Its report has how often each kind of fault happened. */
  abstract readonly injector: { report(): Record<string, number> };

  abstract get operations(): Operations;

  /** Writes the run as a trace of the Raft specification, where there is one; before {@link run}. */
  writeTla?(write: TlaWriter): void;

  /** The state of the system, to find out why nothing goes on. */
  protected abstract describe(): string;

  /** Lets time pass until something holds; what takes too long is no progress. */
  protected async demand(
    what: string,
    holds: () => boolean,
    withinMs: number = PROGRESS_MS,
    why: () => string = () => "",
  ): Promise<void> {
    if (await this.scheduler.runUntil(this.scheduler.nowMs + withinMs, holds)) return;
    const message = `Within ${withinMs} ms after healing it must hold that ${what}`;
    throw new NoProgress(`${message}\n${why()}\n${this.describe()}`);
  }

  /** Lets time pass until a promise is settled. */
  protected async wait<T>(what: string, promise: Promise<T>): Promise<T> {
    let settled = false;
    const done = () => settled = true;
    promise.then(done, done);
    await this.demand(what, () => settled);
    return await promise;
  }
}
