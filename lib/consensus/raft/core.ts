/**
 * This module holds the state that all parts of the Raft core share, their output since the last
 * Ready, and the transition to follower, which any part may trigger. It is internal to this folder.
 */

import { appended, NO_ITEMS } from "../../base/collections/short_lists.ts";
import type { Random } from "../../base/prng.ts";
import { Durability } from "./durability.ts";
import { Log } from "./log.ts";
import { isVoter, MembershipHistory } from "./membership.ts";
import { Progress } from "./progress.ts";
import { ReadQueue } from "./read_queue.ts";
import { Rounds } from "./rounds.ts";
import type {
  Entry,
  Fetch,
  HardState,
  Index,
  InitialState,
  Membership,
  Message,
  Outcome,
  RaftOptions,
  RejectReason,
  ReplicaId,
  Role,
  SnapshotMeta,
  Term,
} from "./types.ts";

/** The output that has been produced since the last Ready. */
export interface Output {
  messages: readonly Message[];
  messagesAfterSync: readonly Message[];
  outcomes: readonly Outcome[];
  fetches: readonly Fetch[];
  snapshotsToSend: readonly ReplicaId[];
  snapshot: SnapshotMeta | null;
}

export function emptyOutput(): Output {
  return {
    messages: NO_ITEMS,
    messagesAfterSync: NO_ITEMS,
    outcomes: NO_ITEMS,
    fetches: NO_ITEMS,
    snapshotsToSend: NO_ITEMS,
    snapshot: null,
  };
}

/** A leadership transfer in progress (thesis 3.10). */
export interface Transfer {
  readonly to: ReplicaId;
  /** The time at which the transfer is abandoned. */
  readonly deadlineMs: number;
  /** Whether the target was asked to campaign. */
  requested: boolean;
}

/** The state that only a leader has. It is created anew for each term. */
export class Leadership {
  /** The replication progress of every other member. */
  readonly progress: Map<ReplicaId, Progress> = new Map();
  readonly rounds: Rounds = new Rounds();
  /**
   * The index of the leader's no-op entry. Until it is committed, the leader serves no reads and
   * accepts no membership changes.
   */
  readonly noop: Index;
  heartbeatDueMs: number;
  /** The earliest time from which check-quorum measures its timeout. */
  quorumCheckStartMs: number;
  /** The size of the cached entries that are not yet committed. */
  uncommittedBytes = 0;
  /** The time that the followers needed for the last entry that they committed without the leader. */
  followerCommitMs = 0;
  transfer: Transfer | null = null;
  /**
   * The time by which any lease of an earlier leader has expired. This leader commits nothing
   * before that time.
   */
  readonly leaseWaitUntilMs: number;
  /** Whether a leadership transfer has released the lease for the rest of the term. */
  leaseReleased = false;
  /**
   * Whether a new heartbeat round (see rounds.ts) must be opened, because the host asked for it or
   * a member was added. The leader counts a new member's responses only from the next round on.
   */
  needsNewRound = false;
  /** Whether there may be something to send to followers. */
  sendPending = true;
  /** The follower whose entries the host wants to defer (see deferral.ts), or null. */
  deferredFollower: ReplicaId | null = null;

  constructor(noop: Index, nowMs: number, leaseWaitUntilMs: number) {
    this.noop = noop;
    this.heartbeatDueMs = nowMs;
    this.quorumCheckStartMs = nowMs;
    this.leaseWaitUntilMs = leaseWaitUntilMs;
  }
}

export class Core {
  readonly options: RaftOptions;
  readonly id: ReplicaId;
  readonly random: Random;
  readonly log: Log;
  readonly memberships: MembershipHistory;
  readonly durability: Durability;
  readonly reads: ReadQueue;

  role: Role = "follower";
  term: Term;
  vote: ReplicaId | null;
  leader: ReplicaId | null = null;
  /** This is non-null exactly while the node is the leader. */
  leadership: Leadership | null = null;

  /** The time of the current step. */
  nowMs = 0;
  started = false;
  electionDeadlineMs = 0;
  /** The time that is added to timeouts while the host is short of CPU time. */
  timeoutExtensionMs = 0;
  /**
   * The part of `timeoutExtensionMs` that allows for messages to queue on a host with many Raft
   * groups.
   */
  loadExtensionMs = 0;
  /**
   * The time of the last message from the current leader, or minus infinity if there is no leader
   * to wait for.
   */
  leaderContactMs = -Infinity;
  /**
   * Whether the host has reported that the last leader's process has probably died. This report is
   * called a hint. After a hint, the node campaigns and retries early.
   */
  hasFailureHint = false;
  /** The number of early campaigns since the hint, which determines the backoff. */
  hintedCampaigns = 0;
  /**
   * Whether another node reported that a committed membership excludes this node. A removed node
   * does not campaign.
   */
  removed = false;
  /** The time until which this node has promised to honor a leader's lease. */
  grantedLeaseUntilMs = 0;

  /** The votes in the current campaign, keyed by voter so that none counts twice. */
  readonly votes: Map<ReplicaId, boolean> = new Map();
  /** The time until which the voters of the current campaign may be syncing their votes. */
  votesDueMs = 0;
  /**
   * Whether the current campaign is part of a leadership transfer, which means that the old leader
   * requested it (thesis 3.10).
   */
  isTransferCampaign = false;
  /**
   * The latest time at which an earlier leader's lease may expire, according to the votes that this
   * node has received.
   */
  reportedLeaseUntilMs = 0;

  out: Output = emptyOutput();
  /** The hard state that was last passed to storage. */
  stored: HardState;
  /**
   * The first index of each storage read in progress. The key is the follower that needs the
   * entries, or this node's id if the entries are to be applied. A read stays pending while its
   * entries are corrupt. The index is recorded because the recipient may need different entries by
   * the time that the read completes.
   */
  readonly fetching: Map<ReplicaId, Index> = new Map();
  /** Old entries that were fetched to be applied on this node. */
  fetchedToApply: readonly Entry[] = [];

  /** Callbacks for `quorumValue`. They are created once, so that counting allocates nothing. */
  readonly matchOf = (id: ReplicaId): number =>
    id === this.id ? this.durability.index : this.leadership?.progress.get(id)?.match ?? 0;
  readonly roundOf = (id: ReplicaId): number =>
    id === this.id
      ? this.leadership?.rounds.latest ?? 0
      : this.leadership?.progress.get(id)?.round ?? 0;
  /** Returns the send time of the latest round that a member responded to. */
  readonly contactOf = (id: ReplicaId): number =>
    id === this.id ? this.nowMs : this.leadership?.progress.get(id)?.roundSentMs ?? -Infinity;
  /**
   * Like `contactOf`, but never earlier than the time at which the member was added. This gives a
   * new member a grace period in which to respond.
   */
  readonly graceContactOf = (id: ReplicaId): number => {
    if (id === this.id) return this.nowMs;
    const progress = this.leadership?.progress.get(id);
    return progress === undefined ? -Infinity : Math.max(progress.roundSentMs, progress.sinceMs);
  };

  constructor(options: RaftOptions, initial: InitialState, random: Random) {
    const { hardState } = initial;
    this.options = options;
    this.id = options.id;
    this.random = random;
    this.log = new Log(initial);
    this.memberships = new MembershipHistory(initial.baseMembership, initial.memberships);
    this.durability = new Durability(initial.last.index, hardState.term, hardState.vote);
    this.reads = new ReadQueue(random);
    this.term = hardState.term;
    this.vote = hardState.vote;
    this.stored = hardState;
  }

  get membership(): Membership {
    return this.memberships.current;
  }

  /**
   * The leader, or else the candidate that this node voted for, which may have won without
   * announcing it yet.
   */
  get likelyLeader(): ReplicaId | null {
    return this.leader ?? this.vote;
  }

  get isVoter(): boolean {
    return isVoter(this.membership, this.id);
  }

  /**
   * Whether this node may campaign. A voter may campaign. So may a former voter, as long as it does
   * not know that the membership entry which removed its vote is committed. The reason is that the
   * other nodes may lack that entry, and then none of them can win against this node's longer log.
   * This node must then lead until the entry is committed, without counting its own vote (thesis
   * 4.2.2).
   */
  get mayCampaign(): boolean {
    if (this.removed) return false;
    const { memberships, log: { commit } } = this;
    return this.isVoter ||
      (memberships.index > commit && isVoter(memberships.previous(commit), this.id));
  }

  /** Queues a message that may be sent at once. */
  send(message: Message): void {
    this.out.messages = appended(this.out.messages, message);
  }

  /** Queues a message that may be sent only when all state changes so far are durable. */
  sendAfterSync(message: Message): void {
    this.out.messagesAfterSync = appended(this.out.messagesAfterSync, message);
  }

  report(outcome: Outcome): void {
    this.out.outcomes = appended(this.out.outcomes, outcome);
  }

  reject(requestId: number, reason: RejectReason): void {
    this.report({ kind: "rejected", requestId, reason, leader: this.leader });
  }

  /**
   * Answers a read. `from` is null for a local read, and `index` is null if the read cannot be
   * confirmed.
   */
  respondToRead(from: ReplicaId | null, requestId: number, index: Index | null): void {
    if (from !== null) {
      this.send({
        kind: "read_index_response",
        from: this.id,
        to: from,
        term: this.term,
        context: requestId,
        index,
      });
    } else if (index === null) this.reject(requestId, "leadership_lost");
    else this.report({ kind: "readable", requestId, index });
  }

  /** Fails all pending reads. After a change of leader, none of them can be confirmed. */
  failReads(): void {
    const { waiting, early, forwarded, unforwarded, idle } = this.reads;
    if (idle) return;
    for (const { from, number: requestId } of [...waiting.splice(0), ...early.splice(0)]) {
      this.respondToRead(from, requestId, null);
    }
    for (const { requestIds } of forwarded.splice(0)) {
      for (const requestId of requestIds) this.reject(requestId, "leadership_lost");
    }
    for (const requestId of unforwarded.splice(0)) this.reject(requestId, "leadership_lost");
  }

  /** Starts a new election timeout, chosen at random in [t, 2t) (Raft paper §5.2). */
  resetElectionTimer(): void {
    const timeout = this.options.electionTimeoutMs;
    this.electionDeadlineMs = this.nowMs + timeout + this.random.next() * timeout;
  }

  /**
   * Becomes a follower of `leader` in `term`. `leader` is null if it is unknown. A vote in the
   * current term is kept, because stepping down must not allow a second vote in the same term
   * (Raft paper §5.2).
   */
  becomeFollower(term: Term, leader: ReplicaId | null): void {
    const termChanged = term > this.term;
    if (termChanged) {
      this.term = term;
      this.vote = null;
    }
    const wasLeader = this.role === "leader";
    const changedLeader = this.leader !== leader;
    this.role = "follower";
    this.leader = leader;
    if (changedLeader || termChanged) this.failReads();
    this.leadership = null;
    this.votes.clear();
    if (wasLeader || leader !== null) this.clearFailureHint();
    if (leader !== null) this.recordLeaderContact();
    else if (wasLeader) this.resetElectionTimer();
    if (wasLeader || (termChanged && leader === null)) this.leaderContactMs = -Infinity;
  }

  /** Records a message from the current leader and restarts the election timer. */
  recordLeaderContact(): void {
    this.removed = false;
    this.leaderContactMs = this.nowMs;
    this.clearFailureHint();
    this.resetElectionTimer();
  }

  clearFailureHint(): void {
    this.hasFailureHint = false;
    this.hintedCampaigns = 0;
  }

  /**
   * Updates the leader's progress table for a new membership, which takes effect when it is
   * appended rather than when it is committed (Raft paper §6).
   */
  membershipChanged(): void {
    const leadership = this.leadership;
    if (leadership === null) return;
    const { voters, outgoing, learners } = this.membership;
    const members = new Set([...voters, ...outgoing, ...learners]);
    members.delete(this.id);
    for (const id of leadership.progress.keys()) {
      if (!members.has(id)) leadership.progress.delete(id);
    }
    for (const id of members) {
      if (leadership.progress.has(id)) continue;
      const sinceRound = leadership.rounds.latest + 1;
      const progress = new Progress(id, this.log.last.index + 1, this.nowMs, sinceRound);
      leadership.progress.set(id, progress);
      leadership.needsNewRound = true;
    }
  }
}
