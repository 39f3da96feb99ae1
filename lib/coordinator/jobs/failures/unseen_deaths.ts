/**
 * A job whose last attempt crashes its worker, or loses its lease, dies without a worker that could
 * call `onDead`. The leader remembers such jobs until a worker with that callback claims them.
 *
 * They are kept only in memory, like the callback's call after a worker's own report. An application
 * that must learn of every dead job reads the dead-letter topic or the topic of outcomes.
 */

import type { WorkRequest, WorkResult } from "../../../protocol/jobs/work.ts";
import type { GroupMachine } from "../../machine.ts";
import type { UnseenDeath } from "./failure_batch.ts";

/** No worker of a group may ever claim them, so the oldest are dropped. */
const MAX_PER_GROUP = 1_000;

export class UnseenDeaths {
  private readonly byGroup = new Map<string, UnseenDeath[]>();
  /** The worker that has lost one of these jobs may have only stalled, and still report its failure. */
  private readonly claimedByGroup = new Map<string, UnseenDeath[]>();

  constructor(private readonly machine: GroupMachine) {}

  /** Call it when the entry that has ended these attempts is committed. */
  record(deaths: readonly UnseenDeath[]): void {
    for (const death of deaths) {
      const group = this.machine.sharePartition(death.sharePartition)?.group;
      if (group !== undefined) remember(this.byGroup, group, death);
    }
  }

  has(group: string): boolean {
    return this.byGroup.size > 0 && this.byGroup.has(group);
  }

  /** Returns and forgets the oldest job in one of `topics` that is still dead after the same attempt. */
  claim(group: string, topics: readonly string[]): UnseenDeath | null {
    const stillDead = (this.byGroup.get(group) ?? []).filter((death) => this.isDead(death));
    const at = stillDead.findIndex(({ sharePartition }) =>
      topics.includes(this.machine.sharePartition(sharePartition)!.topic)
    );
    const [claimed = null] = at === -1 ? [] : stillDead.splice(at, 1);
    this.keep(group, stillDead);
    if (claimed !== null) remember(this.claimedByGroup, group, claimed);
    return claimed;
  }

  /**
   * A worker that reports a failure late calls `onDead` itself if it is told that the job is dead, so
   * nobody may claim that job any more. Returns the request without the jobs that have been claimed.
   */
  settleLateFailures(request: WorkRequest): WorkRequest {
    const { group, topics, results } = request;
    if (!this.byGroup.has(group) && !this.claimedByGroup.has(group)) return request;
    if (!results.some(isOwnFailure)) return request;
    const claimed = this.claimedByGroup.get(group) ?? [];
    const unclaimed = results.filter((result) =>
      !isOwnFailure(result) || !claimed.some((death) => isOfDeath(result, death))
    );
    const failures = unclaimed.filter(isOwnFailure);
    const isReported = (death: UnseenDeath) =>
      failures.some((result) => isOfDeath(result, death)) &&
      topics.includes(this.machine.sharePartition(death.sharePartition)?.topic ?? "");
    this.keep(group, (this.byGroup.get(group) ?? []).filter((death) => !isReported(death)));
    return { ...request, results: unclaimed };
  }

  forget(group: string): void {
    this.byGroup.delete(group);
    this.claimedByGroup.delete(group);
  }

  private keep(group: string, deaths: UnseenDeath[]): void {
    if (deaths.length === 0) this.byGroup.delete(group);
    else this.byGroup.set(group, deaths);
  }

  private isDead({ sharePartition, offset, attempt }: UnseenDeath): boolean {
    const job = this.machine.sharePartition(sharePartition)?.table.at(offset);
    return (job?.state === "dead" || job?.state === "copied") && job.attempts === attempt;
  }
}

function remember(lists: Map<string, UnseenDeath[]>, group: string, death: UnseenDeath): void {
  const list = lists.getOrInsert(group, []);
  if (list.push(death) > MAX_PER_GROUP) list.shift();
}

function isOwnFailure({ outcome, isAbandoned }: WorkResult): boolean {
  return (outcome === "retry" || outcome === "reject") && !isAbandoned;
}

function isOfDeath({ sharePartition, offset, delivery }: WorkResult, death: UnseenDeath): boolean {
  return offset === death.offset && sharePartition === death.sharePartition &&
    delivery === death.delivery;
}
