/**
 * This module tracks the requests for jobs that got no response, and decides which of them may have
 * cost a job an attempt. The checker cannot know which jobs such a request has leased.
 *
 * If the worker then stays silent for a lease, it may have started those jobs and crashed. If it
 * instead repeats the request or lists its jobs in time, the request is disowned. The jobs are then
 * either released or orphans of a former coordinator, and an orphan loses an attempt only if it was
 * a suspect.
 */

import type { WorkRequest } from "../../../queue/protocol/work.ts";

/** One request of a worker to the group coordinator. */
export interface Call {
  readonly request:
    & Pick<WorkRequest, "worker" | "results" | "maxJobs" | "leased">
    & Partial<Pick<WorkRequest, "immediate" | "sequence">>;
  readonly sentMs: number;
  /** The Raft term of the group coordinator, or null if its partition had no leader. */
  readonly term: number | null;
}

export class LostResponses {
  /** The calls in the order in which they were sent. */
  private readonly unanswered = new Set<Call>();
  private readonly disowned = new Set<Call>();

  constructor(private readonly leaseMs: number) {}

  recordRequest(call: Call): void {
    if (call.request.maxJobs > 0) this.unanswered.add(call);
  }

  recordResponse(call: Call, hasJobs: boolean, nowMs: number): void {
    this.unanswered.delete(call);
    const { worker, sequence = 0, leased } = call.request;
    for (const earlier of this.unanswered) {
      if (earlier.request.worker !== worker || nowMs >= earlier.sentMs + this.leaseMs) continue;
      const earlierSequence = earlier.request.sequence ?? Infinity;
      // A deposed coordinator may still answer a repetition, but without jobs.
      const isRepeated = sequence === earlierSequence && hasJobs;
      if (isRepeated || (sequence > earlierSequence && leased !== null)) this.disowned.add(earlier);
    }
  }

  /**
   * Returns the calls that may each have cost one job an attempt, in the order in which they were
   * sent. `sparesOrphan` says that the job loses no attempt if it first becomes an orphan.
   */
  costly(sparesOrphan: boolean): Call[] {
    const calls = [...this.unanswered];
    const isFirstFree = sparesOrphan && calls.every((call) => this.disowned.has(call));
    return isFirstFree ? calls.slice(1) : calls;
  }
}
