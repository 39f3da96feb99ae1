/**
 * This module lets a quiescent group replicate occasional writes without waking. Waking and
 * quiescing again would cost several times as much as the write itself. Entries are sent, synced
 * and committed exactly as in a group that is awake, and coalesced heartbeats still replace the
 * timers of all members.
 *
 * The leader's remaining duties are done by one *commit notice* for all writes of a short period.
 * It stands for a heartbeat that needs no response, and for the checksum at the end of the log. It
 * also changes the digests of the coalesced heartbeats, which therefore reveal a lost notice. If
 * the writes are not on all members in time, the group wakes, and Raft's timers resend the entries
 * or replace the leader.
 *
 * A leader's linearizable read is treated like a write without entries. It costs its usual round of
 * heartbeats, needs no notice, and wakes the group if no quorum confirms it in time.
 */

import type { Raft } from "../../raft/raft.ts";
import type { Index, Input, ReplicaId } from "../../raft/types.ts";
import { type CommitNotice, heartbeatOf, NOTICE_ROUND } from "../frames.ts";
import type { HeartbeatCoalescer } from "./heartbeat_coalescing.ts";
import type { Replica } from "../replica.ts";

/** A group that writes more entries than this before its notice is busy, and wakes. */
export const MAX_UNANNOUNCED_ENTRIES = 64;
/** Each group that waits for its notice delays all notices by this time, which bounds their rate. */
const DELAY_PER_GROUP_MS = 10;
/** With the delay of a tick and `GRACE_MS`, this keeps checksums at most one second apart. */
const MAX_DELAY_MS = 700;
const MIN_DELAY_MS = 100;
/** How long a notice that is due waits for writes in flight before the group wakes. */
const GRACE_MS = 200;

/** The requests of a quiescent leader since its last notice. */
interface Unannounced {
  readonly sinceMs: number;
  readonly afterIndex: Index;
  dueSinceMs: number | null;
}

export class QuiescentWrites {
  /** The leaders are in the order of their first unannounced requests. */
  private readonly leaders = new Map<Replica, Unannounced>();

  constructor(
    private readonly coalescer: HeartbeatCoalescer,
    private readonly onAnnounced: (replica: Replica, nowMs: number) => void,
  ) {}

  get isIdle(): boolean {
    return this.leaders.size === 0;
  }

  /** Returns whether a quiescent replica handles an input without waking. */
  admit(replica: Replica, input: Input, nowMs: number): boolean {
    if (!replica.staysQuiescent || replica.divergence.wantsChecksums) return false;
    const { raft } = replica;
    if (input.kind !== "propose" && input.kind !== "read") {
      return isPartOfWrite(input, raft) || isPartOfRead(input, raft);
    }
    const { lastIndex } = raft;
    const unannounced = this.leaders.get(replica);
    if (unannounced !== undefined) {
      return lastIndex - unannounced.afterIndex < MAX_UNANNOUNCED_ENTRIES;
    }
    if (!replica.isLeader || !this.coalescer.isQuiescentWithAll(replica)) return false;
    this.leaders.set(replica, { sinceMs: nowMs, afterIndex: lastIndex, dueSinceMs: null });
    return true;
  }

  /** Sends the notices that are due, and wakes the groups whose writes are overdue. */
  tick(nowMs: number): void {
    const { leaders } = this;
    const delayMs = Math.min(
      Math.max(leaders.size * DELAY_PER_GROUP_MS, MIN_DELAY_MS),
      MAX_DELAY_MS,
    );
    for (const [replica, unannounced] of leaders) {
      if (nowMs - unannounced.sinceMs < delayMs) return;
      unannounced.dueSinceMs ??= nowMs;
      if (replica.raft.isFullyReplicated) {
        leaders.delete(replica);
        if (replica.raft.lastIndex === unannounced.afterIndex) continue;
        this.coalescer.sendCommitNotice(replica);
        this.onAnnounced(replica, nowMs);
      } else if (nowMs - unannounced.dueSinceMs >= GRACE_MS) this.coalescer.wake(replica);
    }
  }

  /** Handles a leader's notice. Throws `diverged` if the local state is known to be wrong. */
  onNotice(from: ReplicaId, replica: Replica, notice: CommitNotice, nowMs: number): void {
    if (!this.coalescer.acceptCommitNotice(from, replica, notice)) return;
    const { index, checksum } = notice;
    replica.step({ kind: "message", message: heartbeatOf(from, this.coalescer.self, notice) });
    replica.divergence.onChecksum(from, { index, checksum, wantsChecksums: false });
    this.onAnnounced(replica, nowMs);
  }

  /** Forgets a replica that woke or was closed. */
  forget(replica: Replica): void {
    this.leaders.delete(replica);
  }
}

/** Whether an input belongs to the normal replication of a write under the current leader. */
function isPartOfWrite(input: Input, raft: Raft): boolean {
  const { kind } = input;
  if (kind !== "message") {
    return kind === "synced" || kind === "applied" || kind === "defer_follower";
  }
  const { message } = input;
  if (message.term !== raft.term) return false;
  if (message.kind === "append_response") return raft.role === "leader" && message.match !== null;
  if (message.from !== raft.leader) return false;
  return message.kind === "append_request" ||
    (message.kind === "heartbeat_request" && message.round === NOTICE_ROUND);
}

/** Whether an input belongs to a round of heartbeats under the current leader. */
function isPartOfRead(input: Input, raft: Raft): boolean {
  if (input.kind !== "message" || input.message.term !== raft.term) return false;
  const { kind, from } = input.message;
  if (kind === "heartbeat_response") return raft.role === "leader";
  return kind === "heartbeat_request" && from === raft.leader;
}
