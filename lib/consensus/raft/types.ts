/**
 * This module defines the types of the Raft core, which takes inputs and produces a {@link Ready}.
 * In this folder, "paper" refers to Ongaro and Ousterhout, "In Search of an Understandable
 * Consensus Algorithm" (extended version), and "thesis" to Ongaro's dissertation of 2014.
 */

/**
 * The identity of a replica, which is the random id of its data directory (16 hexadecimal digits).
 */
export type ReplicaId = string;

/** An election term (Raft paper §5.1), from 1 to below 2^53. It is 0 before the first election. */
export type Term = number;

/** A log index, from 1 to below 2^53. Index 0 precedes the first entry. */
export type Index = number;

/** Identifies an entry. Two logs that contain the same log id have the same prefix (Raft paper §5.3). */
export interface LogId {
  readonly index: Index;
  readonly term: Term;
}

/** The kinds of entry. The numbers are stored and sent, so never reuse one. */
export const EntryKind = {
  /** The entry that every new leader appends (Raft paper §8). Its `data` is empty. */
  noop: 0,
  /** A command whose `data` the state machine interprets. */
  command: 1,
  /** A membership, effective as soon as it is in the log (Raft paper §6). */
  membership: 2,
  /**
   * A committed command that a later command has superseded. The storage layer has discarded the
   * command, so `data` is empty. A leader never appends such an entry.
   */
  emptied: 3,
} as const;
export type EntryKind = typeof EntryKind[keyof typeof EntryKind];

export interface Entry {
  readonly index: Index;
  readonly term: Term;
  readonly kind: EntryKind;
  /**
   * The log append time in milliseconds since 1970. It is the leader's clock, or the previous
   * entry's time if that is later, so it never decreases along a log.
   */
  readonly timeMs: number;
  readonly data: Uint8Array;
}

/** The name and address of a replica. */
export interface NodeInfo {
  /**
   * The node name, such as `a1`. It is unique among the members and is kept when a node's identity
   * changes.
   */
  readonly name: string;
  /** The `host:port` that other nodes connect to. */
  readonly address: string;
}

/**
 * A configuration (Raft paper §6, thesis 4.3). All lists are sorted and have no duplicates. The
 * configuration is joint if `outgoing` is not empty, and decisions then need a majority of both
 * `voters` and `outgoing`.
 */
export interface Membership {
  readonly voters: readonly ReplicaId[];
  /** The voters of the old configuration during a change. It is otherwise empty. */
  readonly outgoing: readonly ReplicaId[];
  /**
   * The members that receive entries but never vote or campaign. They are in neither voter list.
   */
  readonly learners: readonly ReplicaId[];
  /** The outgoing voters that become learners when the joint configuration is left. */
  readonly learnersNext: readonly ReplicaId[];
  /** The name and address of every member. */
  readonly nodes: Readonly<Record<ReplicaId, NodeInfo>>;
  /**
   * The feature level from this entry on (`lib/base/levels.ts`). It is omitted for the first level.
   */
  readonly level?: number;
}

/** A requested membership. The core derives the joint configuration that leads to it. */
export interface MembershipTarget {
  readonly voters: readonly ReplicaId[];
  readonly learners: readonly ReplicaId[];
  readonly nodes: Readonly<Record<ReplicaId, NodeInfo>>;
  /** The group's new feature level. The level is never lowered. */
  readonly level?: number;
}

/**
 * The "persistent state" of paper figure 2, plus the commit index as a hint for a faster restart.
 */
export interface HardState {
  readonly term: Term;
  /** The candidate that this node voted for in `term`, or null. */
  readonly vote: ReplicaId | null;
  /** The highest index known to be committed. It may lag behind but is never too high. */
  readonly commit: Index;
}

/**
 * Describes a snapshot, which is the state after applying all entries up to and including `last`.
 */
export interface SnapshotMeta {
  readonly last: LogId;
  /** The `timeMs` of the entry `last.index`, so that log time cannot go back after compaction. */
  readonly timeMs: number;
  /** The newest membership at or before `last.index`. */
  readonly membership: Membership;
}

/**
 * A term and its first index. An ascending list of these describes the terms of a whole log
 * compactly.
 */
export type TermRun = readonly [term: Term, first: Index];

/**
 * A node's role (Raft paper §5.1). A pre-candidate runs a pre-vote before it starts a new term (thesis
 * 9.6).
 */
export type Role = "follower" | "pre_candidate" | "candidate" | "leader";

/**
 * A message between the replicas of one group. Every message names its sender, its receiver and the
 * sender's term. A pre-vote request carries the term in which the sender would campaign.
 */
export type Message =
  | VoteRequest
  | VoteResponse
  | AppendRequest
  | AppendResponse
  | HeartbeatRequest
  | HeartbeatResponse
  | SnapshotInstalled
  | ReadIndexRequest
  | ReadIndexResponse
  | TimeoutNow
  | RemovalNotice;

interface Envelope {
  readonly from: ReplicaId;
  readonly to: ReplicaId;
  readonly term: Term;
}

/** RequestVote (paper figure 2). With `preVote`, it changes no state on the receiver. */
export interface VoteRequest extends Envelope {
  readonly kind: "vote_request";
  readonly preVote: boolean;
  readonly last: LogId;
  /**
   * Whether the leader requested this campaign (thesis 3.10), which overrides leader stickiness.
   */
  readonly transfer: boolean;
}

export interface VoteResponse extends Envelope {
  readonly kind: "vote_response";
  readonly preVote: boolean;
  /** The term of the request, so that a response to an older campaign is never counted. */
  readonly requestTerm: Term;
  readonly granted: boolean;
  /**
   * The longest remaining leader lease that the voter must honor, in milliseconds. It is 0 without
   * leases.
   */
  readonly remainingLeaseMs: number;
}

/** AppendEntries with entries, or an empty probe (paper figure 2). */
export interface AppendRequest extends Envelope {
  readonly kind: "append_request";
  readonly prev: LogId;
  readonly entries: readonly Entry[];
  readonly commit: Index;
  /**
   * The number of the leader's latest round in this term. A response to round n proves that its
   * sender followed this leader at or after the time when n was first sent. Reads, check-quorum and
   * leases all rely on this. Round numbers are never reused within a term.
   */
  readonly round: number;
  /**
   * The lease that the leader asks its followers to honor, in milliseconds. It is 0 without leases.
   */
  readonly leaseMs: number;
}

export interface AppendResponse extends Envelope {
  readonly kind: "append_response";
  readonly round: number;
  /** The `prev.index` of the request. */
  readonly prevIndex: Index;
  /**
   * If the request was accepted, the highest index that matches the leader's log **and is durable
   * on the follower**. It is null if the request was rejected.
   */
  readonly match: Index | null;
  /**
   * If the request was rejected, the follower's last log id that may match, skipping the
   * conflicting term.
   */
  readonly hint: LogId | null;
}

/**
 * A heartbeat prevents followers from campaigning and carries the commit index. It checks no log
 * position.
 */
export interface HeartbeatRequest extends Envelope {
  readonly kind: "heartbeat_request";
  /**
   * The lower of the leader's commit index and the follower's match index, which the follower can
   * safely adopt.
   */
  readonly commit: Index;
  readonly round: number;
  readonly leaseMs: number;
  /**
   * The leader's last durable index, or 0 while its term is not durable. The commit index may be
   * higher.
   */
  readonly synced: Index;
}

export interface HeartbeatResponse extends Envelope {
  readonly kind: "heartbeat_response";
  readonly round: number;
  /**
   * The follower's last durable index. It lets the leader detect lost appends without a timeout.
   */
  readonly lastSynced: Index;
}

/** An input to the receiver's core once all chunks of a snapshot are stored. It is never sent. */
export interface SnapshotInstalled extends Envelope {
  readonly kind: "snapshot_installed";
  readonly meta: SnapshotMeta;
}

/** A follower asks its leader for a read index (thesis 6.4). */
export interface ReadIndexRequest extends Envelope {
  readonly kind: "read_index_request";
  /** The follower's unique number for the batch of waiting reads. */
  readonly context: number;
}

export interface ReadIndexResponse extends Envelope {
  readonly kind: "read_index_response";
  readonly context: number;
  /**
   * The read may be served once this index is applied. It is null if the sender cannot confirm the
   * read.
   */
  readonly index: Index | null;
}

/**
 * Asks the receiver to campaign at once, without a pre-vote, to transfer leadership (thesis 3.10).
 */
export interface TimeoutNow extends Envelope {
  readonly kind: "timeout_now";
}

/** The response to a candidate that a committed membership excludes. See removal.ts. */
export interface RemovalNotice extends Envelope {
  readonly kind: "removal_notice";
  /** The log id of that membership's entry, or of the snapshot that contains it. */
  readonly membership: LogId;
}

/** The information that a host adds to a tick if it is short of CPU time. See `Input`. */
export interface Starvation {
  /** The time since the last tick during which the host did not run, in milliseconds. */
  readonly pausedMs: number;
  /** The time by which the election timeout and the check-quorum window are currently extended. */
  readonly patienceMs: number;
  /**
   * The part of `patienceMs` that allows for queueing on a host with many Raft groups, where the
   * messages of one group wait behind those of the others.
   */
  readonly loadExtensionMs?: number;
}

/**
 * Everything that can happen to a core. A run can be replayed from the list of inputs and their
 * times.
 */
export type Input =
  /**
   * Time has passed. The host sends a tick every few milliseconds, but may suspend ticks while the
   * core is idle ({@link RaftStatus.idle}). Time during which the host did not run counts for
   * leases but not for timeouts. If `held` is true, a due campaign is postponed, so that the
   * campaigns of the host's other groups go first.
   */
  | {
    readonly kind: "tick";
    readonly starvation?: Starvation | undefined;
    readonly held?: boolean | undefined;
  }
  | { readonly kind: "message"; readonly message: Message }
  /** `timeMs` is the host's wall clock time, which becomes the entry's timestamp. */
  | {
    readonly kind: "propose";
    readonly requestId: number;
    readonly data: Uint8Array;
    readonly timeMs: number;
    /** Commands that are appended directly before `data`, or rejected together with it. */
    readonly preceding?: readonly Uint8Array[];
  }
  | {
    readonly kind: "change_members";
    readonly requestId: number;
    readonly next: MembershipTarget;
    readonly timeMs: number;
  }
  /** Requests a linearizable read. A follower forwards it to the leader. */
  | {
    readonly kind: "read";
    readonly requestId: number;
    /** The host has stopped the timers, so their expiry is no reason to step down. */
    readonly isQuiescent?: boolean;
  }
  | { readonly kind: "transfer_leadership"; readonly to: ReplicaId }
  /** Every Ready up to this `sequence` is durable. */
  | { readonly kind: "synced"; readonly sequence: number }
  /** The state machine has applied everything up to `index`. */
  | { readonly kind: "applied"; readonly index: Index }
  /**
   * The entries requested in `Ready.fetches`, or a prefix of them. The list is empty if they were
   * compacted.
   */
  | { readonly kind: "fetched"; readonly to: ReplicaId; readonly entries: readonly Entry[] }
  /** The log now starts after `snapshot`. A follower that is further behind needs the snapshot. */
  | { readonly kind: "compacted"; readonly snapshot: SnapshotMeta }
  /** A snapshot transfer to a follower ended. */
  | { readonly kind: "snapshot_sent"; readonly to: ReplicaId; readonly ok: boolean }
  /**
   * The last connection to a peer closed and reconnecting was refused. This suggests, but does not
   * prove, that the peer's process died.
   */
  | { readonly kind: "peer_unreachable"; readonly peer: ReplicaId }
  /**
   * The leader sends the entries that it has deferred, and then defers those of `follower` until
   * the next such input. Null defers none. See deferral.ts.
   */
  | { readonly kind: "defer_follower"; readonly follower: ReplicaId | null }
  /** The leader sends its commit index at once, instead of with its next entries or heartbeat. */
  | { readonly kind: "announce_commit" }
  /** The host wants this node to lead. The node campaigns at once if there is no leader. */
  | { readonly kind: "campaign" }
  /**
   * The host resumes ticking an idle group. A follower's election timeout and a leader's
   * check-quorum window restart now. `heardMs` is the time at which the host last knew the leader
   * to be active, and defaults to now.
   */
  | { readonly kind: "resume"; readonly heardMs?: number | undefined };

export type RejectReason =
  | "not_leader"
  /** Leadership is being transferred. Retry shortly. */
  | "transferring"
  /** Too many proposed bytes are not yet committed. */
  | "overloaded"
  /** A membership change was requested before the new leader's no-op was committed. */
  | "not_ready"
  /** Another change is not committed yet, or its joint configuration has not been left yet. */
  | "membership_change_in_progress"
  | "invalid_membership"
  /** Leadership was lost before a read could be confirmed. */
  | "leadership_lost";

/** The result of a `propose`, `change_members` or `read` input. */
export type Outcome =
  /**
   * The entry is in the leader's log at `id`. The request succeeds when an entry with exactly that
   * id is applied.
   */
  | { readonly kind: "accepted"; readonly requestId: number; readonly id: LogId }
  /** The read may be served once `index` is applied. */
  | { readonly kind: "readable"; readonly requestId: number; readonly index: Index }
  | {
    readonly kind: "rejected";
    readonly requestId: number;
    readonly reason: RejectReason;
    readonly leader: ReplicaId | null;
  };

/** The core's request to its host to read old entries from storage. */
export interface Fetch {
  /**
   * The follower that needs the entries, or the core's own id if they are to be applied. A second
   * fetch for the same `to` is issued while one is pending only if `to` now needs different
   * entries.
   */
  readonly to: ReplicaId;
  readonly from: Index;
  /**
   * The limit on the size of the entries' data. At least one entry must be returned, regardless of
   * its size.
   */
  readonly maxBytes: number;
}

/** The work that the host must do. Unused parts are empty lists or null. */
export interface Ready {
  /**
   * The number of this Ready, counted from 1, to be passed to `synced`. A log id could not identify
   * a Ready, because a Ready may store only a vote and no entry.
   */
  readonly sequence: number;
  /**
   * The changed term, vote or commit index. Write it to the same log as `entries`, and before them.
   */
  readonly hardState: HardState | null;
  /**
   * Whether the host must make this Ready durable and then report `synced`. This is the case if it
   * changes the term, vote, log or snapshot. It is also the case if it has `messagesAfterSync`
   * while an earlier Ready is not yet synced, even if it has nothing to write. If false,
   * `messagesAfterSync` may be sent at once.
   */
  readonly mustSync: boolean;
  /**
   * A received snapshot to adopt. Restore the state machine from it and discard the log that it
   * replaces.
   */
  readonly snapshot: SnapshotMeta | null;
  /**
   * The entries to append. If the first one is at or below the last index, they replace the log
   * from there.
   */
  readonly entries: readonly Entry[];
  /** The messages that may be sent at once. */
  readonly messages: readonly Message[];
  /**
   * The messages to send once this Ready is durable, such as votes and acknowledgements of entries
   * and snapshots.
   */
  readonly messagesAfterSync: readonly Message[];
  /** The entries to apply, in order and exactly once. */
  readonly committed: readonly Entry[];
  readonly fetches: readonly Fetch[];
  /** The followers that need the group's snapshot. Report each transfer with `snapshot_sent`. */
  readonly snapshotsToSend: readonly ReplicaId[];
  readonly outcomes: readonly Outcome[];
}

export interface RaftOptions {
  readonly id: ReplicaId;
  /** The election timeout t in milliseconds. Each timeout is randomized in [t, 2t) (Raft paper §5.2). */
  readonly electionTimeoutMs: number;
  readonly heartbeatMs: number;
  /**
   * The leader lease in milliseconds, or 0 to disable leases. It starts when the leader sends a
   * round that a quorum responds to, and is shortened by `clockErrorRatio`.
   */
  readonly leaseMs: number;
  /**
   * The longest lease in milliseconds that this node may have promised before it was restarted with
   * other settings. The node honors it from its start. The default is `leaseMs`.
   */
  readonly formerLeaseMs?: number | undefined;
  /** The assumed maximum rate difference between two monotonic clocks, such as 0.01. */
  readonly clockErrorRatio: number;
  readonly maxAppendBytes: number;
  readonly maxInflightMessages: number;
  readonly maxInflightBytes: number;
  readonly maxUncommittedBytes: number;
  /**
   * The number of bytes of synced and applied entries that a leader caches for a lagging follower.
   */
  readonly entryCacheBytes: number;
  /** Returns a lower limit for that cache while the process has little memory for each group. */
  readonly cacheRoomBytes?: (() => number) | undefined;
  /**
   * A leader steps down if its disk has made no progress for this long while its followers commit
   * entries.
   */
  readonly diskStallMs: number;
  /**
   * Returns the lowest feature level at which this node may lead. A new leader raises a lower one
   * before its no-op. By default it keeps the level.
   */
  readonly leaderLevel?: (() => number) | undefined;
  /** Makes a group's only voter wait for its learners. By default, learners delay no commit. */
  readonly learners?: LearnerPolicy | undefined;
}

/** See learner_sync.ts. */
export interface LearnerPolicy {
  /** How long an entry waits for a learner, which is then out of sync. */
  readonly timeoutMs: number;
  /** Returns the time since a member's process was last heard, or Infinity if it is down or stalled. */
  silenceMs(id: ReplicaId): number;
  /** Is called when an entry has waited for a member for the whole timeout, as on a full disk. */
  onStall(id: ReplicaId): void;
}

/** A learner is `joining` until it has caught up for the first time. */
export type LearnerSync = "joining" | "in_sync" | "out_of_sync";

/** The state that storage recovered, from which a core starts. */
export interface InitialState {
  readonly hardState: HardState;
  /** The snapshot is null if the log starts at index 1. */
  readonly snapshot: SnapshotMeta | null;
  /** The highest index that the restored state machine already contains. */
  readonly applied: Index;
  /**
   * The last entry of the log, or else of the snapshot, or else zero. Everything up to it is
   * durable.
   */
  readonly last: LogId;
  /** Each term and its first index, from the snapshot's last entry to the log's last entry. */
  readonly termRuns: readonly TermRun[];
  /** The `timeMs` of the last entry. */
  readonly lastTimeMs: number;
  /**
   * Every membership in the log after the snapshot, in ascending order. A truncation reverts to an
   * earlier one.
   */
  readonly memberships: readonly { readonly index: Index; readonly membership: Membership }[];
  /**
   * The membership before the first element of `memberships`, from the snapshot or from bootstrap.
   */
  readonly baseMembership: Membership;
}

/** The replication progress of one replica, as the leader sees it. */
export interface ProgressStatus {
  readonly id: ReplicaId;
  readonly match: Index;
  readonly next: Index;
  readonly state: "probe" | "replicate" | "snapshot";
  readonly inflightMessages: number;
  /** The monotonic time of the replica's last response in this term, or null. */
  readonly lastHeardMs: number | null;
  /** The monotonic time since which the current leader has tracked the replica. */
  readonly sinceMs: number;
}

export interface RaftStatus {
  readonly id: ReplicaId;
  readonly role: Role;
  readonly term: Term;
  readonly vote: ReplicaId | null;
  readonly leader: ReplicaId | null;
  readonly commit: Index;
  readonly applied: Index;
  readonly last: LogId;
  readonly synced: Index;
  readonly firstIndex: Index;
  readonly membership: Membership;
  /** The index of the entry that set `membership`, or 0 for the base membership. */
  readonly membershipIndex: Index;
  /**
   * On a leader, the first index of its term from which `membership` has been in effect. Compaction
   * does not change it. It is 0 on other nodes.
   */
  readonly membershipSince: Index;
  /**
   * Whether the node has nothing to do until the next input. A leader is idle if every member has
   * its log and commit index, and no read, membership change or transfer is pending. A follower is
   * idle if it has a leader and all its entries are committed and applied.
   */
  readonly idle: boolean;
  /** Whether this node is the leader and its no-op is committed, so that it may serve reads. */
  readonly readReady: boolean;
  /**
   * The monotonic time until which a leader may serve reads locally, or null if it has no lease.
   */
  readonly leaseUntilMs: number | null;
  readonly transferTo: ReplicaId | null;
  /**
   * Whether another replica reported that a committed membership excludes this one. A removed
   * replica does not campaign.
   */
  readonly removed: boolean;
  /**
   * On a leader that waits for its learners, the state of the best one. Unless it is `in_sync`, the
   * leader commits alone. It is null on every other node.
   */
  readonly learnerSync: LearnerSync | null;
  /** The progress of the other members. It is empty unless this node is the leader. */
  readonly progress: readonly ProgressStatus[];
  /** The monotonic time at which the next tick is needed, so that a host can sleep until then. */
  readonly nextDeadlineMs: number;
}
