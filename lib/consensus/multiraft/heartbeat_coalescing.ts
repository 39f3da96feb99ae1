/**
 * Quiescent groups cost nothing. A group whose members all hold the same committed log and in which
 * nothing happens becomes quiescent: its leader and followers stop ticking and heartbeating, and one
 * beat between the two processes replaces the heartbeats of all such groups.
 *
 * A leader's process sends `quiesce(term, last index)` to every member and forgets the group's timers;
 * a follower that agrees does the same. Every beat carries a digest of the groups that the sender
 * holds quiescent as leader together with the receiver; the receiver's reply carries its digest of
 * those it holds quiescent under that leader. Digests that go on to differ show that a frame was
 * lost or a group moved on: then the oldest of what both share wakes, a part at a time, and Raft's
 * own heartbeats sort it out.
 *
 * A member that is gone keeps a few groups awake, which so notice how long it is silent, but not
 * thousands: where the others are a quorum these rest without it, and it asks when it returns.
 *
 * Only a beat vouches for a leader, and only a reply for a follower: other frames show that the
 * process lives, not that its replica of a group does. Beats take the place of an election timer: a
 * process that gets none campaigns for the groups that it followed. One that gets no replies from a
 * quorum wakes its leaders, which then have an election timeout to hear one.
 *
 * Frames of a group:
 * - `quiesce`, by the leader, with term and last index: the receiver rests if term, leader and log
 *   are the same as here
 * - `wake`, by a follower that does not agree, or that another one woke: the leader wakes
 * - `gone`, where a replica is closed or never was: a follower campaigns within 10 ms, a leader
 *   probes
 * - `opened`, by a new replica that asks for its earlier promises: the leader wakes (returns.ts)
 *
 * Frames of a process, each with a digest of the groups at rest that both share: `beat`, by the
 * leaders' process, and `reply`. Where a digest differs from the own one for 100 ms, some groups
 * wake.
 *
 * Windows, and what ends them:
 * - a leader's replica is closed (quarantine, a broker that gives it up): `gone`
 * - the same, `gone` is lost, other groups of that leader rest here: the next beat's digest
 * - the same, no other group of that leader rests here: an election timeout without a beat
 * - the same, just after it woke and before its heartbeat left: as above, since a leader that woke
 *   is out of the digest
 * - `quiesce` is lost on its way to one follower: digests differ, both sides wake, and the leader
 *   asks again
 * - `quiesce` arrives where there is no replica: `gone` returns
 * - a follower's replica is closed; `gone` arrives or is lost: the leader probes, or the reply's
 *   digest; it stays awake then
 * - a follower's state differs, and the answers that decide are lost: it does not agree to quiesce,
 *   and asks again
 * - a leader steps down or is deposed while quiescent: only by an input, which wakes it
 * - a process restarts sooner than a timeout: its replicas are awake and in no digest; or the
 *   missing beats
 * - frames of the process are delayed beyond an election timeout, or lost: both sides wake, and
 *   Raft's own heartbeats decide
 * - a leader's replica is closed because its group ends (deletion, another epoch): nothing is sent,
 *   since each process learns it from the managers
 */

import { crowdPatienceMs } from "./lateness.ts";
import type { Logger } from "../../base/logger.ts";
import type { Packable } from "../../base/msgpack.ts";
import type { Random } from "../../base/prng.ts";
import { quorumVote } from "../raft/quorum.ts";
import type { ReplicaId, Starvation } from "../raft/types.ts";
import {
  type Beat,
  beatCodec,
  FrameKind,
  PROCESS_GROUP,
  type Quiesce,
  quiesceCodec,
} from "./frames.ts";
import type { Replica } from "./replica.ts";

export interface BeatContext {
  readonly logger: Logger;
  readonly random: Random;
  /** See `Lateness.crowdMs`. */
  crowdMs(): number;
  /** Time since a process last sent any frame. */
  silentMs(id: ReplicaId): number;
  /** A leader has nothing more to say to the members that are there. */
  settled(replica: Replica): void;
  /** How many replicas tick. */
  countAwake(): number;
  /** Whether a process has ended, as far as is known. */
  isGone(id: ReplicaId): boolean;
  /** Monotonic time. */
  nowMs(): number;
  send(to: ReplicaId, group: string, body: Packable): void;
  replica(group: string): Replica | undefined;
  /** The replica ticks again. */
  activate(replica: Replica): void;
  /** The replica ticks no more. */
  deactivate(replica: Replica): void;
}

export interface BeatTiming {
  readonly beatMs: number;
  /** Without a sign of life for this long, its quiescent groups wake. */
  readonly timeoutMs: number;
  /** A group becomes quiescent when nothing happened in it for this long. */
  readonly quiesceAfterMs: number;
}

/** What one process shares with another, as known here. */
interface PeerProcess {
  /** When it last vouched for the groups that it leads: by a beat, or by asking to quiesce. */
  lastBeatMs: number;
  /** Without a beat for this long, replicas here campaign for the groups that it led. */
  electionMs: number;
  /** When it last answered a beat, or when beats to it began. */
  lastReplyMs: number;
  /** It has not answered for a timeout: it counts for no quorum. */
  isSilent: boolean;
  lastSentMs: number;
  sequence: number;
  /** Quiescent groups that are led here, and those that are led there. */
  readonly led: RestingGroups;
  readonly followed: RestingGroups;
  /** The digest that went out with the latest beat. */
  sentDigest: number;
}

export class HeartbeatCoalescer {
  private readonly peers = new Map<ReplicaId, PeerProcess>();

  constructor(
    private readonly self: ReplicaId,
    private readonly context: BeatContext,
    private readonly timing: BeatTiming,
  ) {}

  /**
   * Makes a quiet leader's group quiescent where every member's replica has answered since the group
   * was last awake; returns whether it did. Only for a replica whose core has nothing left to send:
   * what followed would wake others.
   */
  tryQuiesce(replica: Replica, nowMs: number): boolean {
    const { raft, awakeSinceMs } = replica;
    if (raft.role !== "leader" || replica.divergence.asks) return false;
    if (nowMs - replica.lastActiveMs < this.timing.quiesceAfterMs) return false;
    const sinceMs = Math.max(nowMs - this.timing.timeoutMs, awakeSinceMs);
    const isGone = (id: ReplicaId, trackedMs: number) =>
      this.context.isGone(id) ||
      nowMs - Math.max(trackedMs, awakeSinceMs) >= this.answerMs(id);
    const members = raft.levelMembers(sinceMs, isGone);
    if (members !== null) this.context.settled(replica);
    const isWhole = members?.length === Object.keys(raft.membership.nodes).length - 1;
    if (!isWhole && this.context.countAwake() <= MOST_AWAKE) return false;
    if (members === null || !members.every((id) => this.answers(this.peer(id), nowMs))) {
      return false;
    }
    replica.divergence.sendEnd();
    for (const other of members) {
      const peer = this.peer(other);
      peer.led.add(replica.group, raft.term);
      const quiesce = quiesceCodec.encode({ term: raft.term, lastIndex: raft.lastIndex });
      this.context.send(other, replica.group, [FrameKind.quiesce, quiesce]);
    }
    this.setQuiescent(replica);
    return true;
  }

  /** Time for a member's answer: longer while its process is busy with other groups. */
  private answerMs(id: ReplicaId): number {
    const { timeoutMs } = this.timing;
    return timeoutMs + (this.context.silentMs(id) < timeoutMs ? this.context.crowdMs() : 0);
  }

  /** Whether a process answers beats; where none is sent, they begin now. */
  private answers(peer: PeerProcess, nowMs: number): boolean {
    if (peer.led.size > 0) return !peer.isSilent;
    peer.lastReplyMs = nowMs;
    peer.isSilent = false;
    return true;
  }

  /** Whether a member rests under the leader here: one that was gone does not. */
  restsWith(replica: Replica, member: ReplicaId): boolean {
    return this.peers.get(member)?.led.has(replica.group) === true;
  }

  /** When a process last answered a beat, or began to get some. */
  repliedMs(id: ReplicaId): number {
    return this.peers.get(id)?.lastReplyMs ?? -Infinity;
  }

  /** A leader asks to quiesce: agreed only where this replica sees exactly the same. */
  onQuiesce(from: ReplicaId, replica: Replica, { term, lastIndex }: Quiesce, nowMs: number): void {
    const raft = replica.raft;
    const agreed = raft.role === "follower" && raft.term === term && raft.leader === from &&
      raft.lastIndex === lastIndex && raft.isIdle && !replica.divergence.isDisputed;
    if (!agreed) return this.context.send(from, replica.group, [FrameKind.wake, null]);
    const peer = this.peer(from);
    peer.lastBeatMs = nowMs;
    peer.followed.add(replica.group, term);
    this.setQuiescent(replica);
  }

  /**
   * Input arrived for a quiescent replica (`from` a member), or it wakes for another reason. Its
   * leader does not know that unless it is the reason itself, and must speak to it before its
   * election timer runs out.
   */
  wake(replica: Replica, from: ReplicaId | null = null): void {
    if (!replica.quiescent) return;
    replica.quiescent = false;
    replica.awakeSinceMs = this.context.nowMs();
    const { leader } = replica.raft;
    const heardMs = this.peers.get(leader ?? "")?.lastBeatMs;
    if (leader !== null && leader !== this.self && leader !== from) {
      this.context.send(leader, replica.group, [FrameKind.wake, null]);
    }
    this.forgetGroup(replica);
    this.context.activate(replica);
    replica.step({ kind: "resume", heardMs });
  }

  /** A process is most likely gone: the groups under it wake, and those that it is needed for. */
  lost(id: ReplicaId): void {
    const peer = this.peers.get(id);
    if (peer === undefined) return;
    for (const group of [...peer.followed.keys()]) this.wakeGroup(group, id);
    this.silent(peer);
    // When it returns, it remembers nothing.
    for (const group of peer.led.keys()) peer.led.remove(group);
  }

  /** A process does not answer: groups that are led here wake unless the others are a quorum. */
  private silent(peer: PeerProcess): void {
    peer.isSilent = true;
    const rests = (group: string) => (id: ReplicaId) => {
      const other = this.peers.get(id);
      return id === this.self || (other?.isSilent === false && other.led.has(group)) || undefined;
    };
    for (const group of [...peer.led.keys()]) {
      const replica = this.context.replica(group);
      if (replica === undefined) continue;
      if (quorumVote(replica.raft.membership, rests(group)) !== "won") this.wake(replica);
    }
  }

  /** A group leaves this process. */
  forgetGroup(replica: Replica): void {
    for (const peer of this.peers.values()) {
      peer.led.remove(replica.group);
      peer.followed.remove(replica.group);
    }
  }

  /** Sends what is due and notices silent peers; call it every tick. */
  tick(nowMs: number, starvation?: Starvation): void {
    const { logger } = this.context;
    const patienceMs = starvation?.patienceMs ?? 0;
    const { timeoutMs } = this.timing;
    if (starvation !== undefined) this.discount(starvation.lateMs, nowMs);
    for (const [id, peer] of this.peers) {
      const followedMs = patienceMs + crowdPatienceMs(peer.followed.size, timeoutMs);
      if (peer.followed.size > 0 && nowMs - peer.lastBeatMs > peer.electionMs + followedMs) {
        logger.debug("no beats: campaigning for the groups that it led", { peer: id });
        this.campaignFor(id, peer);
      }
      const ledMs = timeoutMs + patienceMs + crowdPatienceMs(peer.led.size, timeoutMs);
      if (!peer.isSilent && peer.led.size > 0 && nowMs - peer.lastReplyMs > ledMs) {
        logger.debug("no replies to beats: waking groups that need them", { peer: id });
        this.silent(peer);
      }
      if (peer.led.size > 0 && nowMs - peer.lastSentMs >= this.timing.beatMs * ON_TIME) {
        peer.lastSentMs = nowMs;
        peer.sequence += 1;
        peer.sentDigest = peer.led.digest;
        const beat = beatCodec.encode({ sequence: peer.sequence, digest: peer.led.digest });
        this.context.send(id, PROCESS_GROUP, [FrameKind.beat, beat]);
      }
    }
  }

  /** Its beats were missing for an election timeout, which is over for each group that it led. */
  private campaignFor(id: ReplicaId, peer: PeerProcess): void {
    peer.electionMs = this.electionMs();
    for (const group of [...peer.followed.keys()]) {
      this.wakeGroup(group, id);
      this.context.replica(group)?.step({ kind: "peer_unreachable", peer: id });
    }
  }

  /** An election timeout, at random in [t, 2t) as in the core. */
  private electionMs(): number {
    return this.timing.timeoutMs * (1 + this.context.random.next());
  }

  /** Time in which this process did not run is no silence of the others. */
  private discount(lateMs: number, nowMs: number): void {
    for (const peer of this.peers.values()) {
      peer.lastBeatMs = Math.min(peer.lastBeatMs + lateMs, nowMs);
      peer.lastReplyMs = Math.min(peer.lastReplyMs + lateMs, nowMs);
    }
  }

  onBeat(from: ReplicaId, { sequence, digest }: Beat, nowMs: number): void {
    const peer = this.peer(from);
    peer.lastBeatMs = nowMs;
    const reply = beatCodec.encode({ sequence, digest: peer.followed.digest });
    this.context.send(from, PROCESS_GROUP, [FrameKind.beatReply, reply]);
    this.wakeDoubtful(peer.followed, digest, nowMs);
  }

  onBeatReply(from: ReplicaId, { sequence, digest }: Beat, nowMs: number): void {
    const peer = this.peer(from);
    peer.lastReplyMs = nowMs;
    peer.isSilent = false;
    // Only the answer to the latest beat can be compared, and only while nothing changed since.
    if (sequence !== peer.sequence || peer.led.digest !== peer.sentDigest) return;
    this.wakeDoubtful(peer.led, digest, nowMs);
  }

  /**
   * Wakes groups because digests differ. They differ for a moment whenever a third process wakes a
   * group, and for long where a frame was lost: so they must differ for some beats, and then the
   * groups that have rested longest wake, which rest again if they are not the reason.
   */
  private wakeDoubtful(groups: RestingGroups, digest: number, nowMs: number): void {
    if (digest === groups.digest) groups.wakeMs = null;
    else groups.wakeMs ??= nowMs + DIFFERING_BEATS * this.timing.beatMs;
    if (groups.wakeMs === null || nowMs < groups.wakeMs) return;
    groups.wakeMs = nowMs + this.timing.timeoutMs;
    const count = Math.max(LEAST_WOKEN, Math.ceil(groups.size / WOKEN_PARTS));
    for (const group of [...groups.keys()].slice(0, count)) this.wakeGroup(group);
  }

  private wakeGroup(group: string, from: ReplicaId | null = null): void {
    const replica = this.context.replica(group);
    if (replica !== undefined) this.wake(replica, from);
  }

  private setQuiescent(replica: Replica): void {
    replica.store.mark();
    replica.quiescent = true;
    this.context.deactivate(replica);
  }

  private peer(id: ReplicaId): PeerProcess {
    let peer = this.peers.get(id);
    if (peer === undefined) {
      peer = {
        lastBeatMs: -Infinity,
        electionMs: this.electionMs(),
        lastReplyMs: -Infinity,
        isSilent: false,
        lastSentMs: -Infinity,
        sequence: 0,
        led: new RestingGroups(),
        followed: new RestingGroups(),
        sentDigest: 0,
      };
      this.peers.set(id, peer);
    }
    return peer;
  }
}

/** A beat is due after this part of its interval: ticks come a little early or late. */
const ON_TIME = 0.82;
/** So many groups stay awake for members that are gone. */
const MOST_AWAKE = 16;
/** Digests may differ for so many beats. */
const DIFFERING_BEATS = 2;
/** Then so many groups wake at a time at least, and this part of all. */
const LEAST_WOKEN = 64;
const WOKEN_PARTS = 32;

/** The hashes of quiescent groups by name, those that have rested longest first. */
class RestingGroups extends Map<string, number> {
  digest = 0;
  /** When some wake because the peer's digest is another; null: it is not. */
  wakeMs: number | null = null;

  add(group: string, term: number): void {
    this.remove(group);
    this.set(group, hashOf(group, term));
    this.digest = (this.digest ^ this.get(group)!) >>> 0;
  }

  remove(group: string): void {
    this.digest = (this.digest ^ (this.get(group) ?? 0)) >>> 0;
    this.delete(group);
  }
}

/** FNV-1a over the group's name and its term. */
function hashOf(group: string, term: number): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < group.length; at += 1) {
    hash = Math.imul(hash ^ group.charCodeAt(at), 0x01000193);
  }
  hash = Math.imul(hash ^ (term >>> 0), 0x01000193);
  hash = Math.imul(hash ^ Math.floor(term / 2 ** 32), 0x01000193);
  return (hash ^ (hash >>> 15)) >>> 0;
}
