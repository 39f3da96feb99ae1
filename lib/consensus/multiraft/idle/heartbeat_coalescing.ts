/**
 * This module makes idle Raft groups free of cost. A group becomes "quiescent" when it is idle and
 * all members hold the same committed log. Its replicas then stop ticking and sending heartbeats.
 * One "coalesced heartbeat" between two processes replaces the heartbeats of all quiescent groups
 * that they share.
 *
 * The leader sends `quiesce(term, last index)` to every member and stops the group's timers. A
 * follower that agrees does the same. Every coalesced heartbeat carries a digest of the quiescent
 * groups that the sender leads and the receiver follows, and the reply carries the receiver's
 * digest of the same set. If the digests keep differing, a frame was lost or a group has changed.
 * The shared groups then wake in batches, oldest first, and normal Raft heartbeats resolve the
 * difference.
 *
 * When a member is down, a few groups stay awake to measure how long it has been unreachable. The
 * other groups quiesce without it if they still have a quorum, and the member contacts them when it
 * returns.
 *
 * Only a coalesced heartbeat proves that a leader is alive, and only a reply proves that a follower
 * is. Other frames show that the process runs, but not that it still has a given replica. Coalesced
 * heartbeats replace the election timer: a process that stops receiving them campaigns in the
 * groups that it followed. A process that gets no replies from a quorum wakes its leaders, which
 * then have one election timeout to reach a quorum.
 *
 * These frames concern one group:
 * - `quiesce` carries the leader's term and last index. The receiver quiesces if its term, leader
 *   and log match.
 * - `wake` wakes the receiver. A follower sends it if it does not agree to quiesce, or if another
 *   member woke it. A leader that wakes sends it to followers that its entries would not wake.
 * - `gone` reports that a replica is closed or never existed. A follower that receives it campaigns
 *   within 10 ms, and a leader probes the sender.
 * - `commitNotice` follows writes that did not wake the group (see quiescent_writes.ts).
 * - `opened` is sent by a newly opened replica to ask what it acknowledged before. It wakes the
 *   leader (see returning_members.ts).
 *
 * The coalesced heartbeat and its reply concern a pair of processes. If the digest that they carry
 * differs from the local digest for 100 ms, some groups wake. If the digests match and the receiver
 * sends coalesced heartbeats in the other direction, its reply travels with the next of those. That
 * saves a write to the socket and a wake-up of the peer, and no election waits for a reply.
 *
 * Failure cases, and how each is resolved:
 * - The leader's replica is closed (it is quarantined, or its broker drops it): The leader sends
 *   `gone`.
 * - That `gone` is lost, and other groups of that leader are quiescent: The next digest differs.
 * - That `gone` is lost, and no other group of that leader is quiescent: An election timeout passes
 *   without a coalesced heartbeat.
 * - The leader's replica is closed after it woke but before it sent a heartbeat: The two previous
 *   cases apply, because a woken leader is no longer in the digest.
 * - `quiesce` is lost on its way to one follower: The digests differ, both sides wake, and the
 *   leader asks again.
 * - `quiesce` reaches a process that has no replica: That process replies with `gone`.
 * - A follower's replica is closed: The leader probes it after `gone`, or sees a different digest
 *   if `gone` is lost. The leader then stays awake.
 * - A follower's state has diverged and the deciding checksums are lost: The follower refuses to
 *   quiesce and queries again.
 * - A quiescent leader steps down or is deposed: This requires an input that wakes it.
 * - A process restarts within a timeout: Its replicas are awake and missing from the digests, or
 *   its coalesced heartbeats stop.
 * - A member returns, and its `opened` does not reach the leader: The leader probes it with a
 *   `quiesce` that the member refuses (see left_out_members.ts).
 * - Coalesced heartbeats or replies are lost or delayed beyond an election timeout: Both sides
 *   wake, and normal Raft heartbeats take over.
 * - The leader's replica is closed because its group ends (deletion or a new epoch): Nothing is
 *   sent, because the managers notify every process.
 */

import { extensionForGroupCountMs } from "../health/starvation.ts";
import type { Logger } from "../../../base/logging/logger.ts";
import type { Packable } from "../../../base/encoding/msgpack.ts";
import type { Random } from "../../../base/prng.ts";
import { quorumVote } from "../../raft/quorum.ts";
import type { Index, ReplicaId, Starvation } from "../../raft/types.ts";
import {
  type CoalescedHeartbeat,
  coalescedHeartbeatCodec,
  type CommitNotice,
  commitNoticeCodec,
  FrameKind,
  heartbeatOf,
  PROCESS_GROUP,
  type Quiesce,
  quiesceCodec,
} from "../frames.ts";
import { LeftOutMembers } from "./left_out_members.ts";
import type { Replica } from "../replica.ts";

export interface CoalescerContext {
  readonly logger: Logger;
  readonly random: Random;
  /** Returns the time by which timeouts are extended because this process hosts many groups. */
  loadExtensionMs(): number;
  /** Returns the time since a process last sent any frame. */
  msSinceLastContact(id: ReplicaId): number;
  /** Called when all reachable followers of a leader have caught up. */
  onFollowersCaughtUp(replica: Replica): void;
  /** Returns the number of replicas that receive ticks. */
  countActive(): number;
  /** Whether a peer's process is known to have exited. */
  isDown(id: ReplicaId): boolean;
  /** Returns the monotonic time. */
  nowMs(): number;
  send(to: ReplicaId, group: string, body: Packable): void;
  replica(group: string): Replica | undefined;
  /** Resumes the replica's ticks. */
  activate(replica: Replica): void;
  /** Stops the replica's ticks. */
  deactivate(replica: Replica): void;
  /** Has the replica's log marked soon (see log_marks.ts). */
  requestMark(replica: Replica): void;
}

export interface CoalescerTiming {
  readonly intervalMs: number;
  /** The time without contact from a peer after which the quiescent groups shared with it wake. */
  readonly timeoutMs: number;
  /** The idle time after which a group becomes quiescent. */
  readonly quiesceAfterMs: number;
}

/** The state that this process keeps about another process. */
interface PeerProcess {
  /** The time of the peer's last coalesced heartbeat or `quiesce` request. */
  lastHeartbeatMs: number;
  /**
   * The timeout for the peer's coalesced heartbeats. When it expires, local replicas campaign in
   * the groups that the peer led.
   */
  electionTimeoutMs: number;
  /** The time of the peer's last reply, or of the first coalesced heartbeat sent to it. */
  lastReplyMs: number;
  /** Whether the peer's reply has timed out. The peer then counts towards no quorum. */
  isUnresponsive: boolean;
  lastSentMs: number;
  sequence: number;
  /**
   * The shared quiescent groups that this process leads. `followedGroups` holds those that the peer
   * leads.
   */
  readonly led: QuiescentGroups;
  readonly followedGroups: QuiescentGroups;
  /** The digest that was sent with the latest coalesced heartbeat. */
  sentDigest: number;
  /** The sequence number of the reply that waits for the next coalesced heartbeat to the peer. */
  deferredReply: number | null;
}

export class HeartbeatCoalescer {
  private readonly peers = new Map<ReplicaId, PeerProcess>();
  private readonly leftOut: LeftOutMembers;

  constructor(
    readonly self: ReplicaId,
    private readonly context: CoalescerContext,
    private readonly timing: CoalescerTiming,
  ) {
    this.leftOut = new LeftOutMembers(
      timing.timeoutMs,
      (leader, member) => this.askToQuiesce(leader, member, PROBE),
    );
  }

  /**
   * Quiesces an idle leader's group if its members have responded since the group last woke, and
   * returns whether it did. Call it only if the Raft core has nothing left to send, because later
   * messages would wake the followers.
   */
  tryQuiesce(replica: Replica, nowMs: number): boolean {
    const { raft, awakeSinceMs } = replica;
    if (raft.role !== "leader" || replica.divergence.wantsChecksums) return false;
    if (nowMs - replica.lastActiveMs < this.timing.quiesceAfterMs) return false;
    const sinceMs = Math.max(nowMs - this.timing.timeoutMs, awakeSinceMs);
    const isDown = (id: ReplicaId, trackedMs: number) =>
      this.context.isDown(id) ||
      nowMs - Math.max(trackedMs, awakeSinceMs) >= this.responseTimeoutMs(id);
    const members = raft.caughtUpMembers(sinceMs, isDown);
    if (members !== null) this.context.onFollowersCaughtUp(replica);
    const hasAllMembers = members?.length === Object.keys(raft.membership.nodes).length - 1;
    if (!hasAllMembers && this.context.countActive() <= MAX_AWAKE_GROUPS) return false;
    if (members === null || !members.every((id) => this.isResponsive(this.peer(id), nowMs))) {
      return false;
    }
    replica.divergence.sendLogEndChecksum();
    for (const other of members) {
      this.peer(other).led.add(replica.group, raft.term);
      this.askToQuiesce(replica, other, { term: raft.term, lastIndex: raft.lastIndex });
    }
    const isLeftOut = (id: ReplicaId) => id !== this.self && !members.includes(id);
    this.leftOut.add(replica, Object.keys(raft.membership.nodes).filter(isLeftOut), nowMs);
    this.setQuiescent(replica);
    return true;
  }

  /** Whether a quiescent leader is searching for a member, and so knows that it is absent. */
  isLeftOut(replica: Replica, member: ReplicaId): boolean {
    return this.leftOut.has(replica, member);
  }

  private askToQuiesce({ group }: Replica, member: ReplicaId, request: Quiesce): void {
    this.context.send(member, group, [FrameKind.quiesce, quiesceCodec.encode(request)]);
  }

  /**
   * Returns the timeout for a member's response. It is longer while the member's process is busy
   * with other groups.
   */
  private responseTimeoutMs(id: ReplicaId): number {
    const { timeoutMs } = this.timing;
    return timeoutMs +
      (this.context.msSinceLastContact(id) < timeoutMs ? this.context.loadExtensionMs() : 0);
  }

  /**
   * Whether a process replies to coalesced heartbeats. If none are being sent to that process yet,
   * the timeout for its reply starts now.
   */
  private isResponsive(peer: PeerProcess, nowMs: number): boolean {
    if (peer.led.size > 0) return !peer.isUnresponsive;
    peer.lastReplyMs = nowMs;
    peer.isUnresponsive = false;
    return true;
  }

  /**
   * Whether a member is quiescent under the local leader. A member that was down when the group
   * quiesced is not. Neither is one whose process has stopped replying, although the group stays
   * quiescent as long as it has a quorum.
   */
  isQuiescentWith(replica: Replica, member: ReplicaId): boolean {
    const peer = this.peers.get(member);
    return peer?.isUnresponsive === false && peer.led.has(replica.group);
  }

  /** Whether all other members are quiescent under the local leader, and their processes reply. */
  isQuiescentWithAll({ group, raft }: Replica): boolean {
    for (const id in raft.membership.nodes) {
      if (id === this.self) continue;
      const peer = this.peers.get(id);
      if (peer === undefined || peer.isUnresponsive || !peer.led.has(group)) return false;
    }
    return true;
  }

  /** Sends the commit notice of a quiescent leader whose log is fully replicated. */
  sendCommitNotice(replica: Replica): void {
    const { group, raft: { term, lastIndex: index } } = replica;
    const notice = { term, index, checksum: replica.divergence.checksumForNotice() };
    const body = [FrameKind.commitNotice, commitNoticeCodec.encode(notice)];
    for (const [id, { led }] of this.peers) {
      if (!led.has(group)) continue;
      led.add(group, term, index);
      // The follower will remember that this replica has synced the entries.
      replica.rollbackCheck.recordSent(heartbeatOf(this.self, id, notice));
      this.context.send(id, group, body);
    }
  }

  /**
   * Records a commit notice in the digest, and returns whether the replica may act on it. If it may
   * not, the group is waking, or will wake because the digests differ.
   */
  acceptCommitNotice(from: ReplicaId, replica: Replica, { term, index }: CommitNotice): boolean {
    const { group, raft } = replica;
    const followed = this.peers.get(from)?.followedGroups;
    if (!followed?.has(group) || raft.term !== term || index > raft.lastIndex) return false;
    followed.add(group, term, index);
    return true;
  }

  /**
   * Returns the time of a process's last reply, or the time at which coalesced heartbeats to it
   * began.
   */
  lastReplyMsOf(id: ReplicaId): number {
    return this.peers.get(id)?.lastReplyMs ?? -Infinity;
  }

  /**
   * Handles a leader's request to quiesce. The replica agrees only if its term, leader and log
   * match exactly.
   */
  onQuiesce(from: ReplicaId, replica: Replica, { term, lastIndex }: Quiesce, nowMs: number): void {
    const raft = replica.raft;
    const agreed = raft.role === "follower" && raft.term === term && raft.leader === from &&
      raft.lastIndex === lastIndex && raft.isIdle && !replica.divergence.isDisputed;
    if (!agreed) return this.context.send(from, replica.group, [FrameKind.wake, null]);
    const peer = this.peer(from);
    peer.lastHeartbeatMs = nowMs;
    peer.followedGroups.add(replica.group, term);
    this.setQuiescent(replica);
  }

  /**
   * Wakes a quiescent replica. `from` is the member whose input caused the wake-up, if any. Unless
   * that member is the leader, the leader is woken too, because it must send a heartbeat before
   * this replica's election timer expires.
   */
  wake(replica: Replica, from: ReplicaId | null = null): void {
    if (!replica.quiescent) return;
    replica.quiescent = false;
    replica.awakeSinceMs = this.context.nowMs();
    const { leader } = replica.raft;
    const lastContactMs = this.peers.get(leader ?? "")?.lastHeartbeatMs;
    if (leader !== null && leader !== this.self && leader !== from) {
      this.context.send(leader, replica.group, [FrameKind.wake, null]);
    }
    if (leader === this.self && replica.staysQuiescent) this.wakeFollowers(replica);
    this.forgetGroup(replica);
    this.context.activate(replica);
    // `heardMs` is the time of the last contact with the leader.
    replica.step({ kind: "resume", heardMs: lastContactMs });
  }

  /**
   * Wakes followers that entries would not wake. The frame precedes the next digest, whereas a
   * heartbeat could follow it and make the digests differ.
   */
  private wakeFollowers({ group }: Replica): void {
    for (const [id, { led }] of this.peers) {
      if (led.has(group)) this.context.send(id, group, [FrameKind.wake, null]);
    }
  }

  /**
   * Handles a process that has most likely exited. Wakes the groups that it led and the groups that
   * need it for a quorum.
   */
  onPeerDown(id: ReplicaId): void {
    const peer = this.peers.get(id);
    if (peer === undefined) return;
    for (const group of [...peer.followedGroups.keys()]) this.wakeGroup(group, id);
    this.markUnresponsive(peer);
    // The process will have forgotten its quiescent groups when it restarts.
    for (const group of peer.led.keys()) {
      peer.led.remove(group);
      const replica = this.context.replica(group);
      if (replica !== undefined) this.leftOut.add(replica, [id], this.context.nowMs());
    }
  }

  /**
   * Marks a process as unresponsive, and wakes the locally led groups that have no quorum without
   * it.
   */
  private markUnresponsive(peer: PeerProcess): void {
    peer.isUnresponsive = true;
    const isQuiescentIn = (group: string) => (id: ReplicaId) => {
      const other = this.peers.get(id);
      return id === this.self || (other?.isUnresponsive === false && other.led.has(group)) ||
        undefined;
    };
    for (const group of [...peer.led.keys()]) {
      const replica = this.context.replica(group);
      if (replica === undefined) continue;
      if (quorumVote(replica.raft.membership, isQuiescentIn(group)) !== "won") this.wake(replica);
    }
  }

  /** Removes a group from all digests, and ends the search for its left-out members. */
  forgetGroup(replica: Replica): void {
    this.leftOut.forget(replica);
    for (const peer of this.peers.values()) {
      peer.led.remove(replica.group);
      peer.followedGroups.remove(replica.group);
    }
  }

  /** The earliest time at which the coalesced heartbeats of a peer can time out. */
  get nextTimeoutMs(): number {
    let timeoutMs = Infinity;
    for (const { followedGroups, lastHeartbeatMs, electionTimeoutMs } of this.peers.values()) {
      if (followedGroups.size === 0) continue;
      timeoutMs = Math.min(timeoutMs, lastHeartbeatMs + electionTimeoutMs);
    }
    return timeoutMs;
  }

  /**
   * Sends the coalesced heartbeats that are due and detects unresponsive peers. Call it on every
   * tick.
   */
  tick(nowMs: number, starvation?: Starvation): void {
    const { logger } = this.context;
    const timeoutExtensionMs = starvation?.patienceMs ?? 0;
    const { timeoutMs } = this.timing;
    if (starvation !== undefined) this.excludePause(starvation.pausedMs, nowMs);
    this.leftOut.tick(nowMs);
    for (const [id, peer] of this.peers) {
      const extensionMs = timeoutExtensionMs +
        extensionForGroupCountMs(peer.followedGroups.size, timeoutMs);
      if (
        peer.followedGroups.size > 0 &&
        nowMs - peer.lastHeartbeatMs > peer.electionTimeoutMs + extensionMs
      ) {
        logger.debug(
          "coalesced heartbeats timed out; campaigning in the groups that the peer led",
          { peer: id },
        );
        this.campaignFor(id, peer);
      }
      const replyTimeoutMs = timeoutMs + timeoutExtensionMs +
        extensionForGroupCountMs(peer.led.size, timeoutMs);
      if (!peer.isUnresponsive && peer.led.size > 0 && nowMs - peer.lastReplyMs > replyTimeoutMs) {
        logger.debug("no replies to coalesced heartbeats; waking the groups that need the peer", {
          peer: id,
        });
        this.markUnresponsive(peer);
      }
      if (nowMs - peer.lastSentMs >= this.timing.intervalMs * DUE_FRACTION) {
        if (peer.deferredReply !== null) this.sendReply(id, peer, peer.deferredReply);
        if (peer.led.size > 0) this.sendHeartbeat(id, peer, nowMs);
      }
    }
  }

  private sendHeartbeat(id: ReplicaId, peer: PeerProcess, nowMs: number): void {
    peer.lastSentMs = nowMs;
    peer.sequence += 1;
    peer.sentDigest = peer.led.digest;
    const heartbeat = { sequence: peer.sequence, digest: peer.sentDigest };
    this.send(id, FrameKind.beat, heartbeat);
  }

  private sendReply(id: ReplicaId, peer: PeerProcess, sequence: number): void {
    peer.deferredReply = null;
    this.send(id, FrameKind.beatReply, { sequence, digest: peer.followedGroups.digest });
  }

  private send(id: ReplicaId, kind: number, content: CoalescedHeartbeat): void {
    this.context.send(id, PROCESS_GROUP, [kind, coalescedHeartbeatCodec.encode(content)]);
  }

  /**
   * Starts elections in all groups that a peer led, after its coalesced heartbeats were missing for
   * an election timeout.
   */
  private campaignFor(id: ReplicaId, peer: PeerProcess): void {
    peer.electionTimeoutMs = this.electionTimeoutMs();
    for (const group of [...peer.followedGroups.keys()]) {
      this.wakeGroup(group, id);
      this.context.replica(group)?.step({ kind: "peer_unreachable", peer: id });
    }
  }

  /** Returns a random election timeout in [t, 2t), as the Raft core does. */
  private electionTimeoutMs(): number {
    return this.timing.timeoutMs * (1 + this.context.random.next());
  }

  /** Extends the peers' timeouts by the time in which this process did not run. */
  private excludePause(pausedMs: number, nowMs: number): void {
    for (const peer of this.peers.values()) {
      peer.lastHeartbeatMs = Math.min(peer.lastHeartbeatMs + pausedMs, nowMs);
      peer.lastReplyMs = Math.min(peer.lastReplyMs + pausedMs, nowMs);
    }
  }

  onHeartbeat(from: ReplicaId, { sequence, digest }: CoalescedHeartbeat, nowMs: number): void {
    const peer = this.peer(from);
    peer.lastHeartbeatMs = nowMs;
    const mayDefer = peer.led.size > 0 && digest === peer.followedGroups.digest &&
      peer.deferredReply === null && this.hasTimeToDefer;
    if (mayDefer) peer.deferredReply = sequence;
    else this.sendReply(from, peer, sequence);
    this.wakeOnDigestMismatch(peer.followedGroups, digest, nowMs);
  }

  /** With hundreds of groups, frames wait for each other and may need the whole timeout. */
  private get hasTimeToDefer(): boolean {
    const { intervalMs, timeoutMs } = this.timing;
    return timeoutMs >= MIN_INTERVALS_TO_DEFER * intervalMs && this.context.loadExtensionMs() === 0;
  }

  onHeartbeatReply(from: ReplicaId, { sequence, digest }: CoalescedHeartbeat, nowMs: number): void {
    const peer = this.peer(from);
    peer.lastReplyMs = nowMs;
    peer.isUnresponsive = false;
    // A difference counts only in the reply to the latest coalesced heartbeat, and only if the local
    // digest has not changed since.
    const isComparable = sequence === peer.sequence && peer.led.digest === peer.sentDigest;
    if (isComparable || digest === peer.led.digest) {
      this.wakeOnDigestMismatch(peer.led, digest, nowMs);
    }
  }

  /**
   * Wakes some groups if the digests keep differing. They differ briefly whenever a third process
   * wakes a group, and permanently if a frame was lost. So groups wake only after several heartbeat
   * intervals, starting with those that have been quiescent longest. Groups that did not cause the
   * difference quiesce again.
   */
  private wakeOnDigestMismatch(groups: QuiescentGroups, digest: number, nowMs: number): void {
    if (digest === groups.digest) groups.wakeMs = null;
    else groups.wakeMs ??= nowMs + MAX_MISMATCH_INTERVALS * this.timing.intervalMs;
    if (groups.wakeMs === null || nowMs < groups.wakeMs) return;
    groups.wakeMs = nowMs + this.timing.timeoutMs;
    const count = Math.max(MIN_WAKE_BATCH, Math.ceil(groups.size / WAKE_BATCH_DIVISOR));
    for (const group of [...groups.keys()].slice(0, count)) this.wakeGroup(group);
  }

  private wakeGroup(group: string, from: ReplicaId | null = null): void {
    const replica = this.context.replica(group);
    if (replica !== undefined) this.wake(replica, from);
  }

  private setQuiescent(replica: Replica): void {
    if (replica.staysQuiescent || !replica.mark()) this.context.requestMark(replica);
    replica.quiescent = true;
    this.context.deactivate(replica);
  }

  private peer(id: ReplicaId): PeerProcess {
    let peer = this.peers.get(id);
    if (peer === undefined) {
      peer = {
        lastHeartbeatMs: -Infinity,
        electionTimeoutMs: this.electionTimeoutMs(),
        lastReplyMs: -Infinity,
        isUnresponsive: false,
        lastSentMs: -Infinity,
        sequence: 0,
        led: new QuiescentGroups(),
        followedGroups: new QuiescentGroups(),
        sentDigest: 0,
        deferredReply: null,
      };
      this.peers.set(id, peer);
    }
    return peer;
  }
}

/**
 * A coalesced heartbeat is due after this fraction of its interval, because ticks come slightly
 * early or late.
 */
const DUE_FRACTION = 0.82;
/**
 * Replies are deferred only if the timeout is at least this many heartbeat intervals. An idle
 * process ticks every second interval, so two deferred replies can be four intervals apart.
 */
const MIN_INTERVALS_TO_DEFER = 6;
/**
 * The request with which a leader searches for a left-out member. Every release refuses it, because
 * no leader has the term 0. A member that agreed would be in only one of the two digests.
 */
const PROBE: Quiesce = { term: 0, lastIndex: 0 };
/** The number of groups that stay awake when a member is down. */
const MAX_AWAKE_GROUPS = 16;
/** The number of heartbeat intervals for which digests may differ before groups wake. */
const MAX_MISMATCH_INTERVALS = 2;
/**
 * When digests differ, groups wake in batches. A batch holds the shared groups divided by
 * `WAKE_BATCH_DIVISOR`, but at least `MIN_WAKE_BATCH` groups.
 */
const MIN_WAKE_BATCH = 64;
const WAKE_BATCH_DIVISOR = 32;

/** The hashes of quiescent groups by name, in the order of their last changes. */
class QuiescentGroups extends Map<string, number> {
  digest = 0;
  /**
   * The time at which some groups wake because the peer's digest differs, or null if the digests
   * match.
   */
  wakeMs: number | null = null;

  /** `noticeIndex` is the index in the last commit notice since the group quiesced, if any. */
  add(group: string, term: number, noticeIndex?: Index): void {
    this.remove(group);
    this.set(group, hashOf(group, term, noticeIndex));
    this.digest = (this.digest ^ this.get(group)!) >>> 0;
  }

  remove(group: string): void {
    this.digest = (this.digest ^ (this.get(group) ?? 0)) >>> 0;
    this.delete(group);
  }
}

/** Returns the FNV-1a hash of a group's name, its term and its last commit notice. */
function hashOf(group: string, term: number, noticeIndex?: Index): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < group.length; at += 1) {
    hash = Math.imul(hash ^ group.charCodeAt(at), 0x01000193);
  }
  hash = Math.imul(hash ^ (term >>> 0), 0x01000193);
  hash = Math.imul(hash ^ Math.floor(term / 2 ** 32), 0x01000193);
  if (noticeIndex !== undefined) hash = Math.imul(hash ^ (noticeIndex >>> 0), 0x01000193);
  return (hash ^ (hash >>> 15)) >>> 0;
}
