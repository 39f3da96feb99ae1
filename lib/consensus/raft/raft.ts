/**
 * The class `Raft` is the interface of the Raft core. All input goes through {@link Raft.step}, and
 * all output comes from {@link Raft.takeReady}. The core is pure and synchronous, so the same
 * inputs, times and random source give the same outputs. DESIGN.md in this folder explains the
 * design decisions.
 *
 * The host is the code that drives the core and performs its I/O.
 */

import { unreachable } from "../../base/assert.ts";
import type { Random } from "../../base/prng.ts";
import { advanceCommit } from "./commit.ts";
import { Core, emptyOutput } from "./core.ts";
import {
  allowForVoteSync,
  isCampaignDue,
  leaderUnreachable,
  onTimeoutNow,
  onVoteRequest,
  onVoteResponse,
  ownVoteSynced,
  scheduleEarlyElection,
  tickElection,
} from "./election.ts";
import { onAppendRequest, onHeartbeatRequest, onSnapshotInstalled } from "./follower.ts";
import {
  changeMembers,
  checkLeadership,
  flushLeader,
  propose,
  quorumContactMs,
  tickLeader,
  transferLeadership,
} from "./leader.ts";
import { leaseValid } from "./lease.ts";
import { assembleReady } from "./ready.ts";
import { onRemovalNotice } from "./removal.ts";
import { forwardReads, onReadIndexRequest, onReadIndexResponse, read, tickReads } from "./reads.ts";
import {
  continueTransfer,
  deferFollower,
  evictEntries,
  followerUnreachable,
  onAppendResponse,
  onFetchedFor,
  onHeartbeatResponse,
  onSnapshotSent,
  sendDeferred,
} from "./replication.ts";
import { caughtUpMembers, isFullyReplicated, isIdle, nextDeadlineMs, statusOf } from "./status.ts";
import type {
  Entry,
  Index,
  InitialState,
  Input,
  LogId,
  Membership,
  Message,
  RaftOptions,
  RaftStatus,
  Ready,
  ReplicaId,
  Role,
  SnapshotMeta,
  Starvation,
  Term,
} from "./types.ts";

export class Raft {
  private readonly core: Core;
  private sequence = 0;

  /** `initial` is the state that storage recovered, all of which is durable. */
  constructor(options: RaftOptions, initial: InitialState, random: Random) {
    this.core = new Core(options, initial, random);
  }

  /**
   * Processes one input. `nowMs` is monotonic time, and a value below the previous one is treated
   * as no time having passed. Throws `AssertionError` if continuing could violate Raft's safety
   * properties.
   */
  step(input: Input, nowMs: number): void {
    const { core } = this;
    if (nowMs > core.nowMs) core.nowMs = nowMs;
    if (!core.started) start(core, nowMs);
    this.dispatch(input);
  }

  private dispatch(input: Input): void {
    const { core } = this;
    switch (input.kind) {
      case "tick":
        return tick(core, input.starvation, input.held === true);
      case "message":
        return onMessage(core, input.message);
      case "propose":
        return propose(core, input);
      case "change_members":
        return changeMembers(core, input.requestId, input.next, input.timeMs);
      case "read":
        if (core.leadership !== null && !input.isQuiescent) checkLeadership(core, core.leadership);
        return read(core, input.requestId);
      case "transfer_leadership":
        return transferLeadership(core, input.to);
      case "synced":
        return onSynced(core, input.sequence);
      case "applied":
        return onApplied(core, input.index);
      case "fetched":
        return onFetched(core, input.to, input.entries);
      case "compacted":
        return onCompacted(core, input.snapshot);
      case "snapshot_sent":
        return onSnapshotSent(core, input.to, input.ok);
      case "peer_unreachable":
        return onPeerUnreachable(core, input.peer);
      case "defer_follower":
        return deferFollower(core, input.follower);
      case "announce_commit":
        if (core.leadership !== null) core.leadership.needsNewRound = true;
        return;
      case "campaign":
        if (core.leader === null && core.leadership === null) scheduleEarlyElection(core);
        return;
      case "resume":
        // `heardMs` is the last time at which the host knew that the leader was active.
        return onResume(core, input.heardMs ?? core.nowMs);
      default:
        return unreachable(input);
    }
  }

  /**
   * Returns the work that the host must do for all inputs since the last call, or null if there is
   * none.
   */
  takeReady(): Ready | null {
    const { core } = this;
    if (core.leadership !== null) flushLeader(core, core.leadership);
    else forwardReads(core);
    const ready = assembleReady(core, this.sequence + 1);
    if (ready === null) return null;
    this.sequence = ready.sequence;
    core.out = emptyOutput();
    return ready;
  }

  get role(): Role {
    return this.core.role;
  }

  get term(): Term {
    return this.core.term;
  }

  get leader(): ReplicaId | null {
    return this.core.leader;
  }

  /** See {@link Core.likelyLeader}. */
  get likelyLeader(): ReplicaId | null {
    return this.core.likelyLeader;
  }

  /**
   * The node that this node voted for in the current term, which is most likely its last leader.
   */
  get vote(): ReplicaId | null {
    return this.core.vote;
  }

  /**
   * The voters that the current membership change adds. The list is empty once the final
   * configuration of that change is committed. Until then, the group may still need the old voters
   * for a quorum.
   */
  get pendingVoters(): readonly ReplicaId[] {
    const { membership, memberships, log } = this.core;
    const isCommitted = memberships.index <= log.commit;
    const effective = isCommitted || membership.outgoing.length > 0
      ? membership
      : memberships.previous(log.commit);
    const former = effective.outgoing.length > 0 ? effective.outgoing : effective.voters;
    return membership.voters.filter((id) => !former.includes(id));
  }

  /** The newest membership in the log, committed or not. */
  get membership(): Membership {
    return this.core.membership;
  }

  /** The newest membership that this node knows to be committed. */
  get committedMembership(): Membership {
    return this.core.memberships.committedAt(this.core.log.commit).membership;
  }

  get lastIndex(): Index {
    return this.core.log.last.index;
  }

  /** The log id of the last entry. */
  get last(): LogId {
    return this.core.log.last;
  }

  /** The timestamp of the last entry in milliseconds since 1970, or 0 if there is none. */
  get lastTimeMs(): number {
    return this.core.log.lastTimeMs;
  }

  /** See {@link RaftStatus.removed}. */
  get isRemoved(): boolean {
    return this.core.removed;
  }

  /** The highest index that this node knows to be committed. */
  get commitIndex(): Index {
    return this.core.log.commit;
  }

  /**
   * The time by which any lease of an earlier leader has expired. This leader commits nothing
   * before that time. The value is null unless this node is the leader.
   */
  get leaseWaitUntilMs(): number | null {
    return this.core.leadership?.leaseWaitUntilMs ?? null;
  }

  /** The follower whose entries this leader was asked to defer, or null. */
  get deferredFollower(): ReplicaId | null {
    return this.core.leadership?.deferredFollower ?? null;
  }

  /** Returns the time that a follower of this leader took to acknowledge its last entries. */
  lastAckDelayMs(follower: ReplicaId): number {
    return this.core.leadership?.progress.get(follower)?.lastAckDelayMs ?? 0;
  }

  /**
   * Returns the time at which this leader sent the oldest entries that a follower has not
   * acknowledged, or null if there are none.
   */
  unacknowledgedSinceMs(follower: ReplicaId): number | null {
    return this.core.leadership?.progress.get(follower)?.oldest?.sentMs ?? null;
  }

  /** Whether a commit of this leader waits for a learner. See learner_sync.ts. */
  awaitsLearner(id: ReplicaId): boolean {
    return (this.core.leadership?.progress.get(id)?.awaited ?? null) !== null;
  }

  /** Whether this leader has stopped waiting for a learner, which has not caught up since. */
  hasDroppedLearner(id: ReplicaId): boolean {
    return this.core.leadership?.progress.get(id)?.sync === "out_of_sync";
  }

  /** A cheap way to read {@link RaftStatus.idle}. */
  get isIdle(): boolean {
    return isIdle(this.core);
  }

  /** See {@link isFullyReplicated}. */
  get isFullyReplicated(): boolean {
    return isFullyReplicated(this.core);
  }

  /** A cheap way to read {@link RaftStatus.nextDeadlineMs}. */
  get nextDeadlineMs(): number {
    return nextDeadlineMs(this.core);
  }

  /** Whether a tick at `nowMs` would start a campaign, unless the host postpones it. */
  isCampaignDue(nowMs: number): boolean {
    return isCampaignDue(this.core, nowMs);
  }

  /** See {@link caughtUpMembers}. */
  caughtUpMembers(
    sinceMs: number,
    isDown: (id: ReplicaId, sinceMs: number) => boolean,
  ): readonly ReplicaId[] | null {
    return caughtUpMembers(this.core, sinceMs, isDown);
  }

  /**
   * Returns the current status. This costs more than a step, so do not call it for every message.
   */
  status(): RaftStatus {
    return statusOf(this.core);
  }

  /**
   * The index of the no-op that started this leader's term, or Infinity if this node is not the
   * leader.
   */
  get noopIndex(): Index {
    return this.core.leadership?.noop ?? Infinity;
  }

  /**
   * Whether this node is the leader and at least one follower has acknowledged that the no-op of
   * this term is committed. A leader without followers is always established.
   */
  get isEstablished(): boolean {
    const { leadership } = this.core;
    if (leadership === null) return false;
    const { progress, noop } = leadership;
    for (const { acknowledgedCommit } of progress.values()) {
      if (acknowledgedCommit >= noop) return true;
    }
    return progress.size === 0;
  }

  /**
   * Whether this node may serve reads locally at `nowMs`, once it has applied its commit index. It
   * is always false without leases. Call it at the moment of serving, so that a process pause
   * between a step and the response is detected.
   */
  leaseValid(nowMs: number): boolean {
    return leaseValid(this.core, nowMs);
  }
}

/**
 * Starts the timers at the time of the first input. This node may have promised to honor a lease
 * before it restarted, so it assumes that such a lease has just begun.
 */
function start(core: Core, nowMs: number): void {
  core.started = true;
  core.nowMs = nowMs;
  const { leaseMs, formerLeaseMs } = core.options;
  core.grantedLeaseUntilMs = nowMs + Math.max(leaseMs, formerLeaseMs ?? 0);
  core.resetElectionTimer();
  const { voters, outgoing } = core.membership;
  // The only voter need not wait, because no other node can win an election.
  if (voters.length === 1 && voters[0] === core.id && outgoing.length === 0) {
    core.electionDeadlineMs = nowMs;
  }
}

function tick(core: Core, starvation: Starvation | undefined, postponeCampaign: boolean): void {
  // `patienceMs` is the time by which the host currently extends the election timeout.
  core.timeoutExtensionMs = starvation?.patienceMs ?? 0;
  core.loadExtensionMs = starvation?.loadExtensionMs ?? 0;
  if (starvation !== undefined) shiftTimers(core, starvation.pausedMs);
  if (core.leadership !== null) {
    tickLeader(core, core.leadership);
    return;
  }
  tickElection(core, postponeCampaign);
  tickReads(core);
}

/**
 * Shifts the timers because the host did not run for `pausedMs`, so messages from that period may
 * still be unread. Election timeouts and check-quorum count only the time in which messages could
 * be received. Leases are promises in real time and are not shifted.
 */
function shiftTimers(core: Core, pausedMs: number): void {
  if (pausedMs === 0) return;
  const { leadership, nowMs } = core;
  if (leadership !== null) {
    leadership.quorumCheckStartMs = Math.min(nowMs, quorumContactMs(core, leadership) + pausedMs);
    return;
  }
  if (core.hasFailureHint) return;
  const latestMs = nowMs + 2 * core.options.electionTimeoutMs;
  core.electionDeadlineMs = Math.min(core.electionDeadlineMs + pausedMs, latestMs);
  core.leaderContactMs = Math.min(core.leaderContactMs + pausedMs, nowMs);
}

/**
 * Applies the "rules for all servers" of paper figure 2. A higher term is adopted, and a message
 * with a lower term is stale.
 */
function onMessage(core: Core, message: Message): void {
  switch (message.kind) {
    case "vote_request":
      return onVoteRequest(core, message);
    case "snapshot_installed":
      if (message.term > core.term) core.becomeFollower(message.term, null);
      return onSnapshotInstalled(core, message);
    case "append_request":
    case "heartbeat_request":
      if (message.term < core.term) return respondToStaleLeader(core, message);
      if (message.term > core.term) core.becomeFollower(message.term, message.from);
      return message.kind === "append_request"
        ? onAppendRequest(core, message)
        : onHeartbeatRequest(core, message);
    default:
      if (message.term > core.term) core.becomeFollower(message.term, null);
      return onOtherMessage(core, message);
  }
}

/** Handles responses and the remaining kinds of request. */
function onOtherMessage(
  core: Core,
  message: Exclude<
    Message,
    { kind: "vote_request" | "append_request" | "heartbeat_request" | "snapshot_installed" }
  >,
): void {
  const isCurrentTerm = message.term === core.term;
  switch (message.kind) {
    case "vote_response":
      // The response is matched by the term of the campaign that it answers. The voter's own term
      // may be lower, so it is not checked.
      return onVoteResponse(core, message);
    case "append_response":
      if (isCurrentTerm) onAppendResponse(core, message);
      return;
    case "heartbeat_response":
      if (isCurrentTerm) onHeartbeatResponse(core, message);
      return;
    case "read_index_request":
      // The follower can serve the read only when it has the entries up to the read index.
      if (core.leadership?.deferredFollower === message.from) sendDeferred(core, core.leadership);
      return onReadIndexRequest(core, message.from, message.context);
    case "read_index_response":
      if (isCurrentTerm) onReadIndexResponse(core, message.context, message.index);
      return;
    case "timeout_now":
      if (isCurrentTerm) onTimeoutNow(core);
      return;
    case "removal_notice":
      return onRemovalNotice(core, message);
    default:
      return unreachable(message);
  }
}

/** Responds to a deposed leader with the current term, which makes it step down. */
function respondToStaleLeader(
  core: Core,
  message: Extract<Message, { kind: "append_request" | "heartbeat_request" }>,
): void {
  const envelope = { from: core.id, to: message.from, term: core.term, round: message.round };
  if (message.kind === "append_request") {
    const prevIndex = message.prev.index;
    core.send({ kind: "append_response", ...envelope, prevIndex, match: null, hint: null });
  } else {
    core.send({ kind: "heartbeat_response", ...envelope, lastSynced: core.durability.index });
  }
}

function onSynced(core: Core, sequence: number): void {
  const { voteSubmittedMs } = core.durability;
  core.durability.complete(sequence, core.nowMs);
  if (voteSubmittedMs !== null && core.durability.voteSubmittedMs === null) {
    allowForVoteSync(core, core.nowMs - voteSubmittedMs);
  }
  ownVoteSynced(core);
  if (core.leadership !== null) advanceCommit(core, core.leadership);
  if (core.leadership !== null) continueTransfer(core, core.leadership);
  evictEntries(core);
}

function onApplied(core: Core, index: Index): void {
  const { log } = core;
  if (index <= log.applied) return;
  log.applied = Math.min(index, log.applying);
  evictEntries(core);
}

function onFetched(core: Core, to: ReplicaId, entries: readonly Entry[]): void {
  const isOutdated = entries.length > 0 && entries[0].index !== core.fetching.get(to);
  if (!isOutdated) core.fetching.delete(to);
  if (to !== core.id) return onFetchedFor(core, to, entries);
  // Only committed and durable entries are final. The read may have started earlier and returned a
  // tail that has since been replaced by entries with the same indexes but another term.
  const { log } = core;
  const limit = Math.min(log.commit, core.durability.index);
  if (entries[0]?.index !== log.applying + 1) return;
  let count = 0;
  while (count < entries.length && entries[count].index <= limit && log.matches(entries[count])) {
    count += 1;
  }
  core.fetchedToApply = entries.slice(0, count);
}

function onCompacted(core: Core, snapshot: SnapshotMeta): void {
  const { log } = core;
  if (snapshot.last.index <= log.base.index) return;
  // After the compaction, a follower would need the snapshot in place of its deferred entries.
  if (core.leadership !== null) sendDeferred(core, core.leadership);
  log.compact(snapshot.last);
  core.memberships.compact(snapshot.last.index, snapshot.membership);
  if (core.leadership !== null) core.leadership.sendPending = true;
}

function onPeerUnreachable(core: Core, peer: ReplicaId): void {
  if (core.leadership !== null) followerUnreachable(core, core.leadership, peer);
  else if (core.likelyLeader === peer) leaderUnreachable(core);
}

function onResume(core: Core, lastContactMs: number): void {
  if (core.leadership !== null) {
    core.leadership.quorumCheckStartMs = core.nowMs;
    core.leadership.heartbeatDueMs = core.nowMs;
  } else {
    if (core.leader !== null) core.leaderContactMs = Math.min(lastContactMs, core.nowMs);
    core.resetElectionTimer();
  }
}
