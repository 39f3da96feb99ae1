/**
 * A group's only voter could commit alone, and would lose acknowledged entries with its disk. With
 * `RaftOptions.learners`, it also waits for each learner that is in sync, as Kafka waits for its
 * in-sync replicas. The rule only delays commits, so it cannot affect Raft's safety properties.
 */

import type { Core, Leadership } from "./core.ts";
import type { Progress } from "./progress.ts";
import type { Index, LearnerPolicy, LearnerSync } from "./types.ts";

/** Returns the policy if this leader is the only voter, and has a learner. */
function policyOf(core: Core, { progress }: Leadership): LearnerPolicy | undefined {
  if (progress.size === 0) return undefined;
  const { voters, outgoing } = core.membership;
  const isOnlyVoter = voters.length === 1 && voters[0] === core.id && outgoing.length === 0;
  return isOnlyVoter ? core.options.learners : undefined;
}

/**
 * A process that is silent or stalled is not waited for again in each of its groups, or one job would
 * wait for the timeout in its partition, and once more in its coordinator.
 */
function deadlineMs(core: Core, policy: LearnerPolicy, { id, awaited }: Progress): number {
  return Math.min(awaited?.sinceMs ?? core.nowMs, core.nowMs - policy.silenceMs(id)) +
    policy.timeoutMs;
}

/**
 * Returns how far the leader may commit, if a quorum has stored the entries up to `index`. Drops the
 * learners for which it has waited too long.
 */
export function limitToLearners(core: Core, leadership: Leadership, index: Index): Index {
  const policy = policyOf(core, leadership);
  if (policy === undefined) return index;
  let limit = index;
  for (const learner of leadership.progress.values()) {
    if (learner.awaited !== null && learner.match >= learner.awaited.index) learner.awaited = null;
    if (learner.sync !== "in_sync" || learner.match >= index) continue;
    learner.awaited ??= { index, sinceMs: core.nowMs };
    const hasStalled = core.nowMs >= learner.awaited.sinceMs + policy.timeoutMs;
    if (core.nowMs < deadlineMs(core, policy, learner)) limit = Math.min(limit, learner.match);
    else learner.dropFromSync();
    if (hasStalled) policy.onStall(learner.id);
  }
  return limit;
}

/** Returns the time at which the leader stops waiting for a learner, or Infinity if it does not wait. */
export function learnerDeadlineMs(core: Core, leadership: Leadership): number {
  const policy = policyOf(core, leadership);
  if (policy === undefined) return Infinity;
  const awaited = leadership.progress.values().filter(({ awaited }) => awaited !== null);
  return Math.min(...awaited.map((learner) => Math.max(0, deadlineMs(core, policy, learner))));
}

/** See `RaftStatus.learnerSync`. */
export function learnerSyncOf(core: Core): LearnerSync | null {
  const { leadership } = core;
  const policy = leadership === null ? undefined : policyOf(core, leadership);
  if (leadership === null || policy === undefined) return null;
  const states = [...leadership.progress.values()].map(({ id, sync }) =>
    policy.silenceMs(id) < policy.timeoutMs ? sync : "out_of_sync"
  );
  return (["in_sync", "joining"] as const).find((state) => states.includes(state)) ?? "out_of_sync";
}
