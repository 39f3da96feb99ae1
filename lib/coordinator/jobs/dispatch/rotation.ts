/**
 * PURE. This module decides which queue of a work group supplies the next job. Priorities that have
 * due jobs share the deliveries 16:4:1. Within a priority, jobs that were delivered before take
 * turns with fresh jobs, and among the former, suspects take turns with the others.
 */

import { PRIORITIES } from "../../../protocol/jobs/work.ts";
import { queueNumber } from "../table/job_states.ts";

const WEIGHTS = [16, 4, 1];
const QUEUES = PRIORITIES.map((priority) => {
  const [fresh, retry, suspect] = (["fresh", "retry", "suspect"] as const)
    .map((kind) => queueNumber(kind, priority));
  const returned = 1 << retry | 1 << suspect;
  return { fresh, retry, suspect, returned, all: returned | 1 << fresh };
});

export class Rotation {
  /** The credits of a smooth weighted round robin. Their sum is always 0. */
  private readonly credits = PRIORITIES.map(() => 0);
  private readonly isFreshNext = PRIORITIES.map(() => false);
  private readonly isRetryNext = PRIORITIES.map(() => false);

  /** Returns the queue whose turn it is. `queues` is the bit mask of those that have due jobs. */
  next(queues: number): number {
    let best = -1;
    for (let at = 0; at < QUEUES.length; at += 1) {
      if ((queues & QUEUES[at].all) === 0) continue;
      if (best < 0 || this.credits[at] + WEIGHTS[at] > this.credits[best] + WEIGHTS[best]) {
        best = at;
      }
    }
    const { fresh, retry, suspect, returned } = QUEUES[best];
    if ((queues & returned) === 0 || (has(queues, fresh) && this.isFreshNext[best])) return fresh;
    return !has(queues, suspect) || (has(queues, retry) && this.isRetryNext[best])
      ? retry
      : suspect;
  }

  /**
   * Records a delivery from a queue. The rotation advances only among queues that had due jobs at
   * the same time. The workers of one topic therefore cannot change which queue is next for another
   * topic.
   */
  advance(queues: number, served: number): void {
    const priority = served % PRIORITIES.length;
    for (let at = 0; at < QUEUES.length; at += 1) {
      if ((queues & QUEUES[at].all) === 0) continue;
      this.credits[at] += WEIGHTS[at];
      this.credits[priority] -= WEIGHTS[at];
    }
    const { fresh, suspect, returned } = QUEUES[priority];
    if (has(queues, fresh) && (queues & returned) !== 0) {
      this.isFreshNext[priority] = served !== fresh;
    }
    if (served !== fresh && (queues & returned) === returned) {
      this.isRetryNext[priority] = served === suspect;
    }
  }
}

function has(queues: number, queue: number): boolean {
  return (queues >>> queue & 1) === 1;
}
