/**
 * This module lets a leader examine a new member before it admits it, and again before it makes it a
 * voter. A learner that has stored the log may still be unable to apply it. As a voter it would then
 * be missing from the majority, without which it cannot be removed.
 */

import { toTrilogError, type TrilogError } from "../../base/errors.ts";
import type { NodeContext } from "./context.ts";
import type { JoinRequest } from "./protocol.ts";

/** The application's questions to a new member. */
export interface Examiner {
  /** Resolves with the reason why the node cannot be a member, or with null if none is known. */
  refusalOf(candidate: JoinRequest): Promise<TrilogError | null>;
  /** Resolves when the learner has applied what the leader has, and has the same state as a quorum. */
  requireSameState(learner: JoinRequest): Promise<void>;
}

/** How long the result of a comparison counts. After that, the learner is examined again. */
const RESULT_MS = 1_000;

interface Comparison {
  /** It is infinite while the comparison runs. */
  expiresMs: number;
  hasPassed: boolean;
  hasWarned: boolean;
}

export class CandidateChecks {
  /** The last refusal at admission, by name. */
  private readonly refusals = new Map<string, { error: TrilogError; askedMs: number }>();
  /** The last comparison, by replica id. */
  private readonly comparisons = new Map<string, Comparison>();

  constructor(
    private readonly context: Pick<NodeContext, "clock" | "logger">,
    private readonly examiner: Examiner,
  ) {}

  /** Throws the reason why the node cannot be a member. */
  async requireAdmissible(candidate: JoinRequest): Promise<void> {
    const askedMs = this.context.clock.monotonicMs();
    const error = await this.examiner.refusalOf(candidate);
    if (error === null) return void this.refusals.delete(candidate.name);
    this.refusals.set(candidate.name, { error, askedMs });
    throw error;
  }

  /** An older refusal is left out, because the node may have been deployed again since. */
  refusalSince(name: string, sinceMs: number): TrilogError | null {
    const refusal = this.refusals.get(name);
    return refusal !== undefined && refusal.askedMs >= sinceMs ? refusal.error : null;
  }

  /** Returns whether the learner has just passed a comparison, and starts one if it is due. */
  mayPromote(learner: JoinRequest): boolean {
    const last = this.comparisons.get(learner.replicaId);
    if (last !== undefined && this.context.clock.monotonicMs() < last.expiresMs) {
      return last.hasPassed;
    }
    const next = { expiresMs: Infinity, hasPassed: false, hasWarned: last?.hasWarned ?? false };
    this.comparisons.set(learner.replicaId, next);
    void this.compare(learner, next);
    return false;
  }

  /** Call it while this node is not the leader. */
  clear(): void {
    this.refusals.clear();
    this.comparisons.clear();
  }

  private async compare(learner: JoinRequest, comparison: Comparison): Promise<void> {
    const { clock, logger } = this.context;
    try {
      await this.examiner.requireSameState(learner);
      comparison.hasPassed = true;
    } catch (thrown) {
      if (comparison.hasWarned) return;
      comparison.hasWarned = true;
      logger.warn("a new member stays a learner until it has shown that it has the same state", {
        member: learner.name,
        reason: toTrilogError(thrown).message,
        advice: "If it does not become a voter, read its log",
      });
    } finally {
      comparison.expiresMs = clock.monotonicMs() + RESULT_MS;
    }
  }
}
