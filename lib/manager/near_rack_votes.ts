/**
 * PURE. Decides from the deliveries of one coordinator partition which rack should lead it.
 *
 * Its queues move together, so each of them must agree. A queue judges by the jobs of all workers
 * whose users may work on it, and nobody else can therefore move it. If one user has all the queues,
 * each of them judges by all jobs.
 */

/** A rack is chosen with the first share of the jobs, and is kept with the second. */
const SHARE = { chosen: 0.8, kept: 0.7 } as const;
/** How long every report must agree, and how many jobs they must have together. */
const AGREEMENT = { ms: 60_000, jobs: 8 } as const;
/** Each further change within `RECENT_MS` doubles the agreement, so that no workload causes a cycle. */
const QUICK_CHANGES = 3;
const RECENT_MS = 24 * 3_600_000;

/** Some jobs whose workers have the same user and are near the same brokers. */
export interface Vote {
  /** The only rack that is near the workers, or null. */
  readonly rack: string | null;
  readonly jobs: number;
  readonly countsFor: (queue: string) => boolean;
}

/** The consecutive reports in which a queue has wanted the same change. */
interface Wish {
  readonly rack: string | null;
  readonly sinceMs: number;
  readonly lastMs: number;
  readonly jobs: number;
  /** The first of the consecutive reports in which it has wanted any change. */
  readonly firstMs: number;
}

export class NearRackVotes {
  private wishes = new Map<string, Wish>();
  private changesMs: number[] = [];

  /** Adds one report. Returns the rack that should lead, which is `current` unless all have agreed. */
  add(
    queues: readonly string[],
    votes: readonly Vote[],
    current: string | null,
    nowMs: number,
  ): string | null {
    const earlier = this.wishes;
    this.wishes = new Map();
    for (const queue of queues) {
      const own = votes.filter(({ countsFor }) => countsFor(queue));
      const wish = extended(earlier.get(queue), own, current, nowMs);
      if (wish !== undefined) this.wishes.set(queue, wish);
    }
    this.changesMs = this.changesMs.filter((atMs) => nowMs - atMs < RECENT_MS);
    const factor = 2 ** Math.max(0, this.changesMs.length + 1 - QUICK_CHANGES);
    const settled = [...this.wishes.values()].filter(({ sinceMs, lastMs, jobs }) =>
      lastMs - sinceMs >= AGREEMENT.ms * factor && jobs >= AGREEMENT.jobs * factor
    );
    if (queues.length === 0 || settled.length < queues.length) return current;
    // All want to leave the current rack, even if they want different ones.
    return settled.every(({ rack }) => rack === settled[0].rack) ? settled[0].rack : null;
  }

  recordChange(nowMs: number): void {
    this.changesMs.push(nowMs);
    this.restart();
  }

  restart(): void {
    this.wishes.clear();
  }
}

/** Returns the wish of a queue after a report, or undefined if it wants no change. */
function extended(
  wish: Wish | undefined,
  votes: readonly Vote[],
  current: string | null,
  nowMs: number,
): Wish | undefined {
  const jobs = jobsOf(votes);
  if (jobs === 0) return wish;
  const shareOf = (rack: string | null) => jobsOf(votes.filter((one) => one.rack === rack)) / jobs;
  if (current !== null && shareOf(current) >= SHARE.kept) return undefined;
  const rack = votes.find((vote) => shareOf(vote.rack) >= SHARE.chosen)?.rack ?? null;
  if (rack === current) return undefined;
  if (wish === undefined) return { rack, sinceMs: nowMs, lastMs: nowMs, jobs, firstMs: nowMs };
  const longer = { ...wish, lastMs: nowMs, jobs: wish.jobs + jobs };
  if (wish.rack === rack) return longer;
  // A queue that wavers between another rack and none must still leave the current one.
  const isWavering = current !== null && nowMs - wish.firstMs >= AGREEMENT.ms;
  if (isWavering) return { ...longer, rack: null };
  return { ...wish, rack, sinceMs: nowMs, lastMs: nowMs, jobs };
}

function jobsOf(votes: readonly Vote[]): number {
  return votes.reduce((sum, { jobs }) => sum + jobs, 0);
}
