/**
 * A program may close its client before a stop is complete: it has not awaited a worker's stop, or
 * the stop has resolved early for a callback that awaits it. The outcomes of the running jobs and a
 * consumer's last commit would then be lost, so the close waits.
 */

export class EarlyStops {
  private readonly unfinished = new Set<Promise<unknown>>();
  private readonly actions: (() => void)[] = [];

  /** Records a stop that is complete when `stopped` settles, before any later reaction to that. */
  add(stopped: Promise<unknown>): void {
    this.unfinished.add(stopped);
    const end = () => {
      this.unfinished.delete(stopped);
      if (this.unfinished.size === 0) { for (const action of this.actions.splice(0)) action(); }
    };
    stopped.then(end, end);
  }

  /** Calls `action` when no recorded stop is incomplete, which is at once if there is none. */
  afterAll(action: () => void): void {
    if (this.unfinished.size === 0) action();
    else this.actions.push(action);
  }
}
