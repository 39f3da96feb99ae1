/**
 * This module tracks a leader's view of one follower and controls the flow of messages to it
 * (thesis 10.2.1). A follower is in one of three states:
 *
 * - In `probe`, the leader does not know where the logs match and sends one message at a time.
 * - In `replicate`, the logs match and messages are pipelined up to the in-flight limits.
 * - In `snapshot`, the follower needs compacted entries, and no entries are sent until it has the
 *   snapshot.
 */

import type { Index, LearnerSync, ProgressStatus, ReplicaId } from "./types.ts";

interface Inflight {
  readonly last: Index;
  readonly bytes: number;
  readonly round: number;
  readonly sentMs: number;
  /** The time at which the follower first responded to a later round instead, or null. */
  overtakenMs: number | null;
}

export class Progress {
  readonly id: ReplicaId;
  /**
   * The highest index that is known to be durable on the follower and to match the leader's log.
   */
  match: Index = 0;
  /** The next index to send. It is always above `match`. */
  next: Index;
  state: "probe" | "replicate" | "snapshot" = "probe";
  /**
   * Whether a probe is in flight. The next one is sent when it is answered or appears to be lost.
   */
  paused = false;
  /** The round and time at which the last probe was sent. */
  probeRound = 0;
  probeSentMs = 0;
  /** The index of the snapshot that is being sent, in the `snapshot` state. */
  snapshotIndex: Index = 0;
  /** The highest round that the follower responded to, and the send time of that round. */
  round = 0;
  roundSentMs = -Infinity;
  /** The time of the follower's last response in this term, or null if it has not responded. */
  lastHeardMs: number | null = null;
  /** The round and time of the last heartbeat sent to the follower. */
  heartbeatRound = 0;
  heartbeatSentMs = -Infinity;
  /**
   * The time at which the leader started to track the follower, which cannot have responded
   * earlier.
   */
  readonly sinceMs: number;
  /**
   * The first round since tracking started. A response to an earlier round proves nothing, because
   * it came from a replica that was removed and may have been recreated since.
   */
  readonly sinceRound: number;
  /** The highest commit index that the follower has acknowledged. */
  acknowledgedCommit: Index = 0;
  /**
   * The commit index that the follower will have once it responds to `commitRound`, or 0 if none is
   * in flight.
   */
  private commitSent: Index = 0;
  private commitRound = 0;

  private inflights: Inflight[] = [];
  private inflightHead = 0;
  inflightBytes = 0;
  /** The mean size of the entries in the last pipelined message, which sizes the next read. */
  meanEntryBytes = Infinity;
  /** The time that the follower took to acknowledge its last entries. */
  lastAckDelayMs = 0;
  /** Whether a group's only voter waits for this member. See learner_sync.ts. */
  sync: LearnerSync = "joining";
  /** The oldest entry whose commit waits for this member, or null. */
  awaited: { readonly index: Index; readonly sinceMs: number } | null = null;

  constructor(id: ReplicaId, next: Index, nowMs: number, sinceRound: number) {
    this.id = id;
    this.next = next;
    this.sinceMs = nowMs;
    this.sinceRound = sinceRound;
  }

  get inflightMessages(): number {
    return this.inflights.length - this.inflightHead;
  }

  /** The oldest unanswered message, or undefined. */
  get oldest(): Inflight | undefined {
    return this.inflights[this.inflightHead];
  }

  /**
   * Records that entries up to `last` were sent. `next` advances without waiting for the response.
   */
  recordSent(last: Index, bytes: number, round: number, nowMs: number): void {
    this.inflights.push({ last, bytes, round, sentMs: nowMs, overtakenMs: null });
    this.inflightBytes += bytes;
    this.next = last + 1;
  }

  /** Records that a probe was sent. Nothing else is sent until it or a later round is answered. */
  recordProbe(round: number, nowMs: number): void {
    this.paused = true;
    this.probeRound = round;
    this.probeSentMs = nowMs;
  }

  /** Records an acknowledgement up to `index`, and returns whether `match` advanced. */
  recordAck(index: Index, nowMs: number): boolean {
    while (this.inflightHead < this.inflights.length && this.oldest!.last <= index) {
      this.inflightBytes -= this.oldest!.bytes;
      this.lastAckDelayMs = nowMs - this.oldest!.sentMs;
      this.inflightHead += 1;
    }
    if (this.inflightHead === this.inflights.length) this.clearInflights();
    else if (this.inflightHead > 64) {
      this.inflights = this.inflights.slice(this.inflightHead);
      this.inflightHead = 0;
    }
    if (index <= this.match) return false;
    this.match = index;
    this.next = Math.max(this.next, index + 1);
    return true;
  }

  /** Records a response to a round. A round that is not newer than the last one is ignored. */
  recordResponse(round: number, sentMs: number): boolean {
    if (round <= this.round) return false;
    this.round = round;
    this.roundSentMs = Math.max(this.roundSentMs, sentMs);
    if (this.commitSent > 0 && round >= this.commitRound) {
      this.acknowledgedCommit = Math.max(this.acknowledgedCommit, this.commitSent);
      this.commitSent = 0;
    }
    return true;
  }

  /** Records that the heartbeat of `round` carries the commit index `commit`. */
  recordCommitSent(commit: Index, round: number): void {
    if (this.commitSent > 0 || commit <= this.acknowledgedCommit) return;
    this.commitSent = commit;
    this.commitRound = round;
  }

  dropFromSync(): void {
    if (this.sync === "in_sync") this.sync = "out_of_sync";
    this.awaited = null;
  }

  toProbe(next: Index): void {
    this.state = "probe";
    this.paused = false;
    this.next = Math.max(next, this.match + 1);
    this.clearInflights();
  }

  toReplicate(): void {
    this.state = "replicate";
    this.paused = false;
    this.next = this.match + 1;
    this.clearInflights();
  }

  toSnapshot(index: Index): void {
    this.state = "snapshot";
    this.paused = false;
    this.snapshotIndex = index;
    this.clearInflights();
  }

  private clearInflights(): void {
    if (this.inflights.length > 0) this.inflights = [];
    this.inflightHead = 0;
    this.inflightBytes = 0;
  }

  status(): ProgressStatus {
    const { id, match, next, state, inflightMessages, lastHeardMs, sinceMs } = this;
    return { id, match, next, state, inflightMessages, lastHeardMs, sinceMs };
  }
}
