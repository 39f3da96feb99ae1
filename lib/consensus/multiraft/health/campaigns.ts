/**
 * This module limits how many replicas of a process campaign at the same time. After all processes
 * restart, thousands of Raft groups have no leader. If they all campaigned at once, votes would
 * arrive after the timeouts and no election would ever finish.
 *
 * A replica needs one of a limited number of "slots" to campaign. While it waits for a slot, its
 * election timer is stopped, but it still votes and follows any leader that contacts it. The "first
 * leader" of a group is the replica that should campaign first. The other replicas defer to it for
 * as long as its process keeps starting campaigns. These rules affect only the time at which a
 * replica campaigns. They never affect which replica may win.
 *
 * The first leader is chosen as follows:
 * - If the group had a leader before the restart, it is the replica that voted for itself. That
 *   replica campaigns once another member has opened its own replica. A replica that followed the
 *   previous leader without having voted defers to any other member.
 * - If the group is new, it is the preferred leader. The others wait for at least three seconds.
 * - If the group has lost its leader, it is one of the remaining voters, chosen by a hash of the
 *   group's name. The others campaign only after the groups in which they are the first leader.
 *   If the chosen voter turns out to have the shorter log, the other one takes over at once.
 */

import type { Raft } from "../../raft/raft.ts";
import type { HardState, Input, LogId, ReplicaId, VoteRequest } from "../../raft/types.ts";
import { extensionForGroupCountMs } from "./starvation.ts";

/** A placeholder which means that the first leader is another member whose id is unknown. */
const UNKNOWN_MEMBER: ReplicaId = "";

/** Returns the replica that should campaign first after a start, or null if any replica may. */
export function firstLeaderOf({ term, vote }: HardState): ReplicaId | null {
  return vote ?? (term > 0 ? UNKNOWN_MEMBER : null);
}

/** The part of a replica that decides when it campaigns. */
export interface Campaigner {
  readonly group: string;
  readonly raft: Raft;
  /**
   * The replica that should campaign first after the start. It is null if any replica may, which is
   * always so once the group has had a leader.
   */
  firstLeader: ReplicaId | null;
  /** The time at which the replica was opened or last woke up. */
  readonly awakeSinceMs: number;
  /** Whether the replica is waiting for a campaign slot. It receives no ticks meanwhile. */
  isWaitingForSlot: boolean;
  /** The time of the last client request to the replica. */
  readonly lastActiveMs: number;
  step(input: Input): void;
}

export interface CampaignContext<HostedReplica> {
  readonly self: ReplicaId;
  readonly electionTimeoutMs: number;
  /**
   * Returns the number of groups in this process. Other members most likely have a similar number.
   */
  countGroups(): number;
  /** Whether a peer's process is known to have exited. */
  isDown(id: ReplicaId): boolean;
  /** Resumes the replica's ticks immediately. */
  activate(replica: HostedReplica): void;
  /** Stops the replica's ticks. */
  deactivate(replica: HostedReplica): void;
}

/** The number of campaign slots. The lower limit applies while the process is short of CPU time. */
const MAX_CAMPAIGNS = 64;
const MAX_CAMPAIGNS_WHEN_STARVED = 32;
/** A campaign releases its slot after this many election timeouts. */
const MAX_CAMPAIGN_TIMEOUTS = 2;
/**
 * A new leader whose followers do not respond releases its slot after this many election timeouts.
 */
const LEADER_TIMEOUTS = 10;
/**
 * A process that requested a vote within this many election timeouts counts as still campaigning.
 */
const BUSY_TIMEOUTS = 3;
/**
 * The factor by which the wait for a busy first leader is extended. The first leader's process
 * retries a group only after it has tried all its groups once.
 */
const BUSY_WAIT_FACTOR = 10;
/**
 * The number of election timeouts for which the members of a new group wait for its preferred
 * leader.
 */
const BOOTSTRAP_TIMEOUTS = 10;
/**
 * After a restart, a replica waits for its first leader. This is the waiting time per group of the
 * process, because a process with more groups takes longer to start. The total is capped at
 * `BOOTSTRAP_TIMEOUTS` election timeouts.
 */
const GROUP_START_MS = 5;
/**
 * The expected skew, per group, between the times at which processes that start together finish
 * opening their groups.
 */
const GROUP_SPREAD_MS = 1;

export class CampaignLimiter<HostedReplica extends Campaigner> {
  /** The start time of each campaign that holds a slot. */
  private readonly inFlight = new Map<HostedReplica, number>();
  /**
   * The queues of waiting replicas, in order of priority: first leaders that a client waits for, other
   * first leaders, replicas with no first leader to defer to, and those that defer to another process.
   */
  private readonly requested = new Set<HostedReplica>();
  private readonly preferred = new Set<HostedReplica>();
  private readonly others = new Set<HostedReplica>();
  private readonly deferred = new Map<ReplicaId, Set<HostedReplica>>();
  /** Replicas whose campaign produced no leader and that wait to retry. */
  private readonly retrying = new Set<HostedReplica>();
  /** Replicas that wait for the outcome of their first leader's campaign. */
  private readonly awaitingOutcome = new Set<HostedReplica>();
  /**
   * The time at which each replica's first leader began to campaign. The entry is removed once the
   * group has a leader.
   */
  private readonly firstLeaderCampaignMs = new Map<HostedReplica, number>();
  /** The time of the last vote request from each process. */
  private readonly lastVoteRequestMs = new Map<ReplicaId, number>();
  /** The time at which this process last opened a replica. */
  private openedMs = -Infinity;
  /** The queue that each waiting replica is in. */
  private readonly queueByReplica = new Map<HostedReplica, Set<HostedReplica>>();
  /** The time of the first tick. All replicas that are opened at startup are open by then. */
  private startedMs: number | null = null;

  constructor(private readonly context: CampaignContext<HostedReplica>) {}

  /** Whether no replica is waiting for a slot. */
  get isIdle(): boolean {
    return this.queueByReplica.size === 0;
  }

  /**
   * Returns whether a replica whose election timer has expired may campaign now. If not, the
   * replica is queued.
   */
  mayCampaign(replica: HostedReplica, nowMs: number): boolean {
    if (this.inFlight.has(replica)) return true;
    if (this.isAwaitingOutcome(replica, nowMs)) {
      this.enqueue(replica, this.awaitingOutcome);
      return false;
    }
    const queue = this.queueFor(replica);
    const hasPriority = queue === this.preferred || this.firstLeaderCampaignMs.has(replica) ||
      (queue !== this.others && !this.isDeferring(replica, nowMs));
    if (this.inFlight.size < MAX_CAMPAIGNS && hasPriority) {
      this.inFlight.set(replica, nowMs);
      return true;
    }
    this.enqueue(replica, queue);
    return false;
  }

  /**
   * Assigns free slots to waiting replicas. Call it on every tick. `isStarved` is true if the process
   * is short of CPU time.
   */
  tick(nowMs: number, isStarved: boolean): void {
    this.startedMs ??= nowMs;
    if (this.isIdle) return;
    for (const [replica, sinceMs] of this.inFlight) {
      const hasFailed = replica.raft.leader === null;
      const timeouts = hasFailed ? MAX_CAMPAIGN_TIMEOUTS : LEADER_TIMEOUTS;
      if (nowMs - sinceMs < timeouts * this.context.electionTimeoutMs) continue;
      this.inFlight.delete(replica);
      if (hasFailed) this.enqueue(replica, this.retrying);
    }
    const maxCampaigns = isStarved ? MAX_CAMPAIGNS_WHEN_STARVED : MAX_CAMPAIGNS;
    while (this.inFlight.size < maxCampaigns) {
      const replica = this.next(nowMs);
      if (replica === undefined) return;
      this.dequeue(replica);
      this.inFlight.set(replica, nowMs);
      this.context.activate(replica);
    }
  }

  /**
   * Records that a replica's group has a leader. A leader keeps its slot until its followers have
   * caught up, or until it has committed its first entry and serves clients. The reason is that
   * campaigns in more groups would further delay followers that already respond slowly.
   */
  onLeaderKnown(replica: HostedReplica): void {
    replica.firstLeader = null;
    if (this.inFlight.size + this.queueByReplica.size + this.firstLeaderCampaignMs.size === 0) {
      return;
    }
    if (this.dequeue(replica)) this.context.activate(replica);
    this.firstLeaderCampaignMs.delete(replica);
    const { role, isEstablished } = replica.raft;
    const servesClients = replica.lastActiveMs > (this.inFlight.get(replica) ?? 0);
    if (role !== "leader" || isEstablished && servesClients) this.inFlight.delete(replica);
  }

  /**
   * Removes a replica from the queues and frees its slot. Call it when the replica has closed, or
   * when it leads and its followers have caught up.
   */
  forget(replica: HostedReplica): void {
    this.dequeue(replica);
    this.firstLeaderCampaignMs.delete(replica);
    this.inFlight.delete(replica);
  }

  /** Records a vote request from another process. */
  onVoteRequest({ from, last }: VoteRequest, replica: HostedReplica, nowMs: number): void {
    this.lastVoteRequestMs.set(from, nowMs).set(UNKNOWN_MEMBER, nowMs);
    if (replica.firstLeader === UNKNOWN_MEMBER) replica.firstLeader = from;
    if (replica.firstLeader !== from) return;
    // A candidate with a shorter log will not get this replica's vote, so there is no reason to
    // wait for that candidate.
    const isBehind = isShorter(last, replica.raft.last);
    this.firstLeaderCampaignMs.set(
      replica,
      isBehind ? -Infinity : this.firstLeaderCampaignMs.get(replica) ?? nowMs,
    );
    if (!replica.isWaitingForSlot) return;
    if (!this.isAwaitingOutcome(replica, nowMs)) this.enqueue(replica, this.retrying);
    else if (!this.awaitingOutcome.has(replica)) this.enqueue(replica, this.awaitingOutcome);
  }

  /**
   * Gives priority to a replica whose group has lost its leader, if its campaign is due and the
   * candidate that requested its vote cannot win with a shorter log. Returns whether the replica has
   * a slot now.
   */
  takeOver({ last }: VoteRequest, replica: HostedReplica, nowMs: number): boolean {
    const { raft, firstLeader } = replica;
    if (firstLeader !== null || !isShorter(last, raft.last) || !raft.isCampaignDue(nowMs)) {
      return false;
    }
    if (this.inFlight.has(replica)) return true;
    if (this.inFlight.size >= MAX_CAMPAIGNS) {
      this.enqueue(replica, this.preferred);
      return false;
    }
    if (this.dequeue(replica)) this.context.activate(replica);
    this.inFlight.set(replica, nowMs);
    return true;
  }

  /** Moves a first leader ahead of the idle ones. Any other replica would split the votes. */
  prioritize(replica: HostedReplica): void {
    if (this.preferred.has(replica)) this.enqueue(replica, this.requested);
  }

  /** Records that this process opened a replica. */
  onReplicaOpened(nowMs: number): void {
    this.openedMs = nowMs;
  }

  /**
   * Records a message for a group that does not exist in this process. While this process is
   * creating groups, such a message shows that the sender is further ahead and will still campaign
   * in its other groups.
   */
  onUnknownGroupMessage(from: ReplicaId, nowMs: number): void {
    const isCreatingGroups =
      nowMs - this.openedMs < BOOTSTRAP_TIMEOUTS * this.context.electionTimeoutMs;
    if (isCreatingGroups) this.lastVoteRequestMs.set(from, nowMs);
  }

  /**
   * Starts a campaign when another member has opened its replica, because the first leader may now
   * win. A replica that is already a candidate is left alone, because a new campaign would
   * invalidate its votes.
   */
  onMemberOpened(replica: HostedReplica): void {
    const { leader, role } = replica.raft;
    const hasPriority = replica.firstLeader === this.context.self;
    if (!hasPriority || leader !== null || role === "candidate") return;
    if (this.retrying.has(replica)) this.enqueue(replica, this.preferred);
    replica.step({ kind: "campaign" });
  }

  /** Stops deferring to a process that has exited. */
  onPeerDown(id: ReplicaId): void {
    this.lastVoteRequestMs.delete(id);
    const awaitingOutcome = [...this.awaitingOutcome].filter(({ firstLeader }) =>
      firstLeader === id
    );
    for (const replica of [...this.deferred.get(id) ?? [], ...awaitingOutcome]) {
      this.enqueue(replica, this.queueFor(replica));
    }
  }

  /** Returns the waiting replica that gets the next slot. */
  private next(nowMs: number): HostedReplica | undefined {
    for (const [replica] of [this.requested, this.preferred, this.others]) {
      if (replica !== undefined) return replica;
    }
    for (const [replica] of this.deferred.values()) {
      if (replica !== undefined && !this.isDeferring(replica, nowMs)) return replica;
    }
    const [awaitingReplica] = this.awaitingOutcome;
    if (awaitingReplica !== undefined && !this.isAwaitingOutcome(awaitingReplica, nowMs)) {
      return awaitingReplica;
    }
    const [replica] = this.retrying;
    return replica;
  }

  /**
   * Whether the replica should still wait for its first leader's campaign. A second campaign would
   * split the votes, and elections are slow when there are many groups.
   */
  private isAwaitingOutcome(replica: HostedReplica, nowMs: number): boolean {
    const waitedMs = nowMs - (this.firstLeaderCampaignMs.get(replica) ?? -Infinity);
    return waitedMs < MAX_CAMPAIGN_TIMEOUTS * this.context.electionTimeoutMs +
        this.timeoutExtensionMs * (this.isBusy(replica.firstLeader, nowMs) ? BUSY_WAIT_FACTOR : 1);
  }

  /** Whether a process is still starting campaigns for its groups. */
  private isBusy(id: ReplicaId | null, nowMs: number): boolean {
    if (id === null) return false;
    const quietMs = nowMs - (this.lastVoteRequestMs.get(id) ?? -Infinity);
    return quietMs < BUSY_TIMEOUTS * this.context.electionTimeoutMs + 2 * this.timeoutExtensionMs;
  }

  private get timeoutExtensionMs(): number {
    return extensionForGroupCountMs(this.context.countGroups(), this.context.electionTimeoutMs);
  }

  /** Whether a replica still defers to its first leader, whose process may not have started yet. */
  private isDeferring({ raft, firstLeader, awakeSinceMs }: HostedReplica, nowMs: number): boolean {
    const timeoutMs = this.context.electionTimeoutMs;
    const maxWaitMs = BOOTSTRAP_TIMEOUTS * timeoutMs;
    const groups = this.context.countGroups();
    const startMs = raft.term === 0 ? maxWaitMs : groups * GROUP_START_MS;
    return this.isBusy(firstLeader, nowMs) ||
      nowMs - awakeSinceMs < Math.min(startMs, maxWaitMs) + this.timeoutExtensionMs ||
      nowMs - (this.startedMs ?? nowMs) < groups * GROUP_SPREAD_MS;
  }

  private queueFor({ group, raft, firstLeader }: HostedReplica): Set<HostedReplica> {
    const { self, isDown } = this.context;
    if (firstLeader === self) return this.preferred;
    if (firstLeader !== null && !isDown(firstLeader)) {
      const deferred = this.deferred.get(firstLeader) ?? new Set();
      this.deferred.set(firstLeader, deferred);
      return deferred;
    }
    // The previous leader, for which this replica voted, is down. A hash of the group's name
    // selects one of the remaining voters to campaign first.
    const voters = raft.membership.voters.filter((id) => id !== raft.vote && !isDown(id));
    return voters[hashOf(group) % voters.length] === self ? this.preferred : this.others;
  }

  private enqueue(replica: HostedReplica, queue: Set<HostedReplica>): void {
    this.dequeue(replica);
    queue.add(replica);
    this.queueByReplica.set(replica, queue);
    replica.isWaitingForSlot = true;
    this.context.deactivate(replica);
  }

  /** Removes a replica from its queue. Returns whether it was waiting. */
  private dequeue(replica: HostedReplica): boolean {
    this.queueByReplica.get(replica)?.delete(replica);
    replica.isWaitingForSlot = false;
    return this.queueByReplica.delete(replica);
  }
}

/** Whether a log that ends with `last` is less up to date than one that ends with `other`. */
function isShorter(last: LogId, other: LogId): boolean {
  return last.term < other.term || last.term === other.term && last.index < other.index;
}

/** Returns a hash of a group's name that is the same in every process. */
function hashOf(group: string): number {
  let hash = 0;
  for (let at = 0; at < group.length; at += 1) hash = (hash * 31 + group.charCodeAt(at)) >>> 0;
  return hash;
}
