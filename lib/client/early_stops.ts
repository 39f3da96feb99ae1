/**
 * A stop resolves early for a callback that awaits it. If that callback then closes the client, the
 * outcomes of the running jobs and a consumer's last commit would be lost, so the close waits.
 */

export class EarlyStops {
  private readonly unfinished = new Set<Promise<unknown>>();

  /** Records a stop that has resolved for its caller, and that is complete when `stopped` settles. */
  add(stopped: Promise<unknown>): void {
    const ended: Promise<unknown> = Promise.allSettled([stopped])
      .then(() => this.unfinished.delete(ended));
    this.unfinished.add(ended);
  }

  /** Calls `action` when all recorded stops are complete, which is at once if there are none. */
  afterAll(action: () => void): void {
    if (this.unfinished.size === 0) action();
    else void Promise.all(this.unfinished).then(action);
  }
}
