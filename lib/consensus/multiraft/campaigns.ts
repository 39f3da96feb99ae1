/**
 * Lets a bounded number of a process's replicas look for a leader at a time. After a restart of all
 * processes thousands of groups have none; were all to campaign at once, votes would come later than
 * timeouts, and no election would ever end.
 *
 * The timer of a replica that waits stands still. It votes all the same, and follows a leader as
 * soon as it hears one. After a start, the replica that led a group before campaigns first, and in a
 * new group the one that is to lead it; the others leave it to that one for as long as its process
 * goes on to campaign. Where a leader is lost, the groups are divided among those that are left.
 * All this changes only when a replica campaigns, never which one may win.
 *
 * Who campaigns first in a group that
 * - had a leader before the start: who voted for itself, if another member is open; a replica that
 *   heard of that leader before it could vote leaves the campaign to any other
 * - is new: its preferred leader; the others wait for three seconds at least
 * - has lost its leader: one of those left, by the group's name; the others after their own groups
 */

import type { Raft } from "../raft/raft.ts";
import type { HardState, Input, ReplicaId, VoteRequest } from "../raft/types.ts";
import { crowdPatienceMs } from "./lateness.ts";

/** In the place of a first leader: another member, but it is not known which. */
const ANOTHER: ReplicaId = "";

/** Who is to lead first after a start. */
export function firstLeaderOf({ term, vote }: HardState): ReplicaId | null {
  return vote ?? (term > 0 ? ANOTHER : null);
}

/** The part of a replica that decides when it campaigns. */
export interface Campaigner {
  readonly group: string;
  readonly raft: Raft;
  /** Who is to lead first after the start; null: any may, as always after there was a leader. */
  firstLeader: ReplicaId | null;
  /** When it was opened, or last woke. */
  readonly awakeSinceMs: number;
  /** Whether it waits for its turn, and has no ticks until then. */
  waitsForTurn: boolean;
  /** When a client last wanted something of it. */
  readonly lastActiveMs: number;
  step(input: Input): void;
}

export interface CampaignContext<Hosted> {
  readonly self: ReplicaId;
  readonly electionTimeoutMs: number;
  /** How many groups have a replica here, and most likely at the other members. */
  countGroups(): number;
  /** Whether a process has ended, as far as is known. */
  isGone(id: ReplicaId): boolean;
  /** The replica ticks again, at once. */
  activate(replica: Hosted): void;
  /** The replica ticks no more. */
  deactivate(replica: Hosted): void;
}

/** Campaigns at a time, and while the process is short of running time. */
const MOST = 64;
const MOST_WHEN_LATE = 32;
/** A campaign makes room for others after so many election timeouts. */
const LONGEST_TIMEOUTS = 2;
/** So does a new leader that its followers do not answer. */
const LEADER_TIMEOUTS = 10;
/** A process that campaigned within so many election timeouts goes on to do so. */
const BUSY_TIMEOUTS = 3;
/** Its second attempt comes after the first of all its groups: so much longer it is waited for. */
const BUSY_PATIENCE = 10;
/** In a new group the others wait so many election timeouts for the one that is to lead it. */
const FOUNDING_TIMEOUTS = 10;
/** After a start they wait for as long, or less: a process with few groups starts soon. */
const GROUP_START_MS = 5;
/** Processes that start together end the opening of their groups so far apart, for each group. */
const GROUP_SPREAD_MS = 1;

export class Campaigns<Hosted extends Campaigner> {
  /** Since when each campaign is under way. */
  private readonly underWay = new Map<Hosted, number>();
  /** Those that wait, in the order in which they have their turn: first those that come first here. */
  private readonly own = new Set<Hosted>();
  private readonly others = new Set<Hosted>();
  private readonly left = new Map<ReplicaId, Set<Hosted>>();
  /** Those that had their turn, and no leader came of it. */
  private readonly again = new Set<Hosted>();
  /** Those that wait for the outcome of their first leader's campaign. */
  private readonly voting = new Set<Hosted>();
  /** When the first leader of each replica began to campaign, as long as no leader came of it. */
  private readonly tried = new Map<Hosted, number>();
  /** When each process last asked for a vote here. */
  private readonly askedMs = new Map<ReplicaId, number>();
  /** When a replica was last opened here. */
  private openedMs = -Infinity;
  /** Where each of those that wait does so. */
  private readonly places = new Map<Hosted, Set<Hosted>>();
  /** The first tick: the replicas of a start are open by then. */
  private startedMs: number | null = null;

  constructor(private readonly context: CampaignContext<Hosted>) {}

  /** Whether no replica waits for its turn. */
  get isIdle(): boolean {
    return this.places.size === 0;
  }

  /** Whether a replica whose timer has run out may campaign now; else it waits for its turn. */
  mayBegin(replica: Hosted, nowMs: number): boolean {
    if (this.underWay.has(replica)) return true;
    if (this.isVoting(replica, nowMs)) {
      this.wait(replica, this.voting);
      return false;
    }
    const place = this.placeOf(replica);
    const isFirst = place === this.own || this.tried.has(replica) ||
      (place !== this.others && !this.isLeft(replica, nowMs));
    if (this.underWay.size < MOST && isFirst) {
      this.underWay.set(replica, nowMs);
      return true;
    }
    this.wait(replica, place);
    return false;
  }

  /** Gives turns to those that wait; call it every tick. `isLate`: the process has enough to do. */
  tick(nowMs: number, isLate: boolean): void {
    this.startedMs ??= nowMs;
    if (this.isIdle) return;
    for (const [replica, sinceMs] of this.underWay) {
      const isVain = replica.raft.leader === null;
      const timeouts = isVain ? LONGEST_TIMEOUTS : LEADER_TIMEOUTS;
      if (nowMs - sinceMs < timeouts * this.context.electionTimeoutMs) continue;
      this.underWay.delete(replica);
      if (isVain) this.wait(replica, this.again);
    }
    const most = isLate ? MOST_WHEN_LATE : MOST;
    while (this.underWay.size < most) {
      const replica = this.next(nowMs);
      if (replica === undefined) return;
      this.leave(replica);
      this.underWay.set(replica, nowMs);
      this.context.activate(replica);
    }
  }

  /**
   * A replica has a leader, or leads. A leader keeps its turn until its followers are level, or
   * until it serves clients with its first entry committed: where followers are slow to answer, more
   * groups would only make them slower.
   */
  found(replica: Hosted): void {
    replica.firstLeader = null;
    if (this.underWay.size + this.places.size + this.tried.size === 0) return;
    if (this.leave(replica)) this.context.activate(replica);
    this.tried.delete(replica);
    const { role, isEstablished } = replica.raft;
    const isUsed = replica.lastActiveMs > (this.underWay.get(replica) ?? 0);
    if (role !== "leader" || isEstablished && isUsed) this.underWay.delete(replica);
  }

  /** A replica has closed, or is a leader whose followers are level. */
  forget(replica: Hosted): void {
    this.leave(replica);
    this.tried.delete(replica);
    this.underWay.delete(replica);
  }

  /** Another process asked for a vote. */
  asked({ from, last }: VoteRequest, replica: Hosted, nowMs: number): void {
    this.askedMs.set(from, nowMs).set(ANOTHER, nowMs);
    if (replica.firstLeader === ANOTHER) replica.firstLeader = from;
    if (replica.firstLeader !== from) return;
    const own = replica.raft.last;
    // With a shorter log it does not get this vote: there is nothing to wait for.
    const isBehind = last.term < own.term || last.term === own.term && last.index < own.index;
    this.tried.set(replica, isBehind ? -Infinity : this.tried.get(replica) ?? nowMs);
    if (!replica.waitsForTurn) return;
    if (!this.isVoting(replica, nowMs)) this.wait(replica, this.again);
    else if (!this.voting.has(replica)) this.wait(replica, this.voting);
  }

  /** A replica was opened here. */
  opened(nowMs: number): void {
    this.openedMs = nowMs;
  }

  /**
   * Another process speaks in a group that is not here. While groups are being made here, it is ahead
   * with them, and has not forgotten the others that it is to lead.
   */
  heardAhead(from: ReplicaId, nowMs: number): void {
    const isMaking = nowMs - this.openedMs < FOUNDING_TIMEOUTS * this.context.electionTimeoutMs;
    if (isMaking) this.askedMs.set(from, nowMs);
  }

  /**
   * A member has opened its replica: the one that is to lead first may win now, and need not wait.
   * Where it asks for votes already, another campaign would only make them void.
   */
  memberOpened(replica: Hosted): void {
    const { leader, role } = replica.raft;
    const isFirst = replica.firstLeader === this.context.self;
    if (!isFirst || leader !== null || role === "candidate") return;
    if (this.again.has(replica)) this.wait(replica, this.own);
    replica.step({ kind: "campaign" });
  }

  /** A process is gone: nothing is left to it. */
  lost(id: ReplicaId): void {
    this.askedMs.delete(id);
    const voting = [...this.voting].filter(({ firstLeader }) => firstLeader === id);
    for (const replica of [...this.left.get(id) ?? [], ...voting]) {
      this.wait(replica, this.placeOf(replica));
    }
  }

  /** The next one whose turn it is. */
  private next(nowMs: number): Hosted | undefined {
    for (const [replica] of [this.own, this.others]) if (replica !== undefined) return replica;
    for (const [replica] of this.left.values()) {
      if (replica !== undefined && !this.isLeft(replica, nowMs)) return replica;
    }
    const [voted] = this.voting;
    if (voted !== undefined && !this.isVoting(voted, nowMs)) return voted;
    const [replica] = this.again;
    return replica;
  }

  /** A second campaign would split the votes of an election, which takes long among many groups. */
  private isVoting(replica: Hosted, nowMs: number): boolean {
    const waitedMs = nowMs - (this.tried.get(replica) ?? -Infinity);
    return waitedMs < LONGEST_TIMEOUTS * this.context.electionTimeoutMs +
        this.patienceMs * (this.isBusy(replica.firstLeader, nowMs) ? BUSY_PATIENCE : 1);
  }

  /** Whether a process goes on to campaign for its groups. */
  private isBusy(id: ReplicaId | null, nowMs: number): boolean {
    if (id === null) return false;
    const quietMs = nowMs - (this.askedMs.get(id) ?? -Infinity);
    return quietMs < BUSY_TIMEOUTS * this.context.electionTimeoutMs + 2 * this.patienceMs;
  }

  private get patienceMs(): number {
    return crowdPatienceMs(this.context.countGroups(), this.context.electionTimeoutMs);
  }

  /** Whether a replica leaves the campaign to its first leader, which may still have to start. */
  private isLeft({ raft, firstLeader, awakeSinceMs }: Hosted, nowMs: number): boolean {
    const timeoutMs = this.context.electionTimeoutMs;
    const longestMs = FOUNDING_TIMEOUTS * timeoutMs;
    const groups = this.context.countGroups();
    const startMs = raft.term === 0 ? longestMs : groups * GROUP_START_MS;
    return this.isBusy(firstLeader, nowMs) ||
      nowMs - awakeSinceMs < Math.min(startMs, longestMs) + this.patienceMs ||
      nowMs - (this.startedMs ?? nowMs) < groups * GROUP_SPREAD_MS;
  }

  private placeOf({ group, raft, firstLeader }: Hosted): Set<Hosted> {
    const { self, isGone } = this.context;
    if (firstLeader === self) return this.own;
    if (firstLeader !== null && !isGone(firstLeader)) {
      const left = this.left.get(firstLeader) ?? new Set();
      this.left.set(firstLeader, left);
      return left;
    }
    // The last leader, which had this vote, is lost.
    const voters = raft.membership.voters.filter((id) => id !== raft.vote && !isGone(id));
    return voters[numberOf(group) % voters.length] === self ? this.own : this.others;
  }

  private wait(replica: Hosted, place: Set<Hosted>): void {
    this.leave(replica);
    place.add(replica);
    this.places.set(replica, place);
    replica.waitsForTurn = true;
    this.context.deactivate(replica);
  }

  /** Whether it was waiting. */
  private leave(replica: Hosted): boolean {
    this.places.get(replica)?.delete(replica);
    replica.waitsForTurn = false;
    return this.places.delete(replica);
  }
}

/** The same in every process. */
function numberOf(group: string): number {
  let sum = 0;
  for (let at = 0; at < group.length; at += 1) sum = (sum * 31 + group.charCodeAt(at)) >>> 0;
  return sum;
}
