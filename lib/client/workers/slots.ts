/**
 * This module keeps a worker within its concurrency while runs give up their slots and take others.
 * Each of the worker's loops normally has one slot. A run that has regained one displaces a loop.
 */

/** Each of these runs keeps its job's record in memory. */
export const MAX_RUNS_WITHOUT_SLOT = 1_000;

/** What a run needs in order to give up its slot. */
export type RunSlots = Pick<Slots, "mayDetach" | "detach">;

export class Slots {
  private readonly regaining: (() => void)[] = [];
  private readonly displacedLoops: (() => void)[] = [];
  private regainedCount = 0;
  /** The ends of the runs that no loop waits for. */
  private readonly detached = new Set<Promise<void>>();

  constructor(private free: number) {}

  /** Returns null if a loop may ask for a job now, and otherwise a promise for that time. */
  turnOfLoop(): Promise<void> | null {
    if (this.displacedLoops.length >= this.regainedCount) return null;
    return new Promise((resolve) => this.displacedLoops.push(resolve));
  }

  /** Returns false if a run has regained the slot while its loop was waiting for a job. */
  take(): boolean {
    if (this.free === 0) return false;
    this.free -= 1;
    return true;
  }

  release(): void {
    const next = this.regaining.shift();
    if (next === undefined) this.free += 1;
    else next();
  }

  get mayDetach(): boolean {
    return this.detached.size < MAX_RUNS_WITHOUT_SLOT;
  }

  /** Lets a run go on without its loop, and returns the function with which it regains a slot. */
  detach(ended: Promise<void>): () => Promise<void> {
    this.detached.add(ended);
    void ended.then(() => this.detached.delete(ended));
    return () =>
      new Promise((resolve) => {
        const occupy = () => {
          this.regainedCount += 1;
          void ended.then(() => this.releaseRegained());
          resolve();
        };
        if (this.take()) occupy();
        else this.regaining.push(occupy);
      });
  }

  /** Returns a promise for the end of all runs without a loop, or null if there are none. */
  endOfDetached(): Promise<unknown> | null {
    return this.detached.size === 0 ? null : Promise.all(this.detached);
  }

  private releaseRegained(): void {
    this.regainedCount -= 1;
    this.release();
    if (this.displacedLoops.length > this.regainedCount) this.displacedLoops.shift()!();
  }
}
