/**
 * This module detects replicas whose state has diverged. Replicas that applied the same entries
 * must have the same state, so they compare checksums of it at run time. A replica that has
 * diverged stops with an error. Possible causes are a bug in the state machine, faulty memory, or
 * versions that apply a command differently.
 *
 * The leader sends the checksum of its state at a recent entry to all members. A member with a
 * different checksum opens a "dispute": it requests the checksums of all members. Each replica then
 * decides for itself, and a checksum on which a quorum agrees is the correct one
 * ({@link verdictOn}). A state is "confirmed" once a quorum has the same checksum. ../DESIGN.md
 * describes the limitations of this check.
 *
 * A new leader answers no request until its state is confirmed, so divergence that arose while it
 * was a follower is detected before a client can see it.
 *
 * The log is not trimmed to an unconfirmed checkpoint (see `checkpoints.ts`). Any replica can
 * therefore send any other a correct state and the entries after it. The only exception is a follower
 * with a full disk that is behind the start of its leader's log.
 *
 * The protocol is as follows:
 * - Every replica computes a checksum after every 256th entry (more often for large entries) and
 *   after each leader's first entry. It keeps the last 32.
 * - A leader sends its newest checksum to all members every 100 ms. It sends the checksum at the
 *   end of the log once per second, before the group quiesces, and in each commit notice.
 * - A new leader queries all members after its first entry, and holds client responses until a
 *   quorum agrees.
 * - A leader that wants to trim to an unconfirmed checkpoint queries all members every 100 ms, and
 *   the trim waits until a quorum agrees. A follower queries the members that it still needs for a
 *   quorum, and all members once per second.
 * - A replica that receives a different checksum queries all members every 100 ms. If it is the
 *   leader, it holds client responses.
 * - If a quorum of the voters agrees on a different checksum, the replica fails with `diverged`.
 * - If unresponsive voters prevent a decision for 5 s, the majority of the voters that responded
 *   decides.
 * - If two states have equally many voters, the leader holds client responses until the remaining
 *   voters respond. If all have responded and there is no majority, the leader fails with
 *   `diverged`.
 *
 * Between a checkpoint and the trim to it, these cases can occur:
 * - The local state or another member's state has already diverged: Both logs keep the entries that
 *   a third replica needs to decide, and the trim waits for that replica.
 * - The third replica is behind the start of both logs: It receives the last confirmed checkpoint
 *   and then decides.
 * - Members do not respond, or their responses are lost: The log is trimmed only to the last
 *   confirmed checkpoint.
 * - A quorum needs more than one other member: Each follower queries the entry for which the leader
 *   last sent a checksum.
 * - The process crashes: Nothing is confirmed after a restart, so the next trim queries the members
 *   again.
 */

import { type Decoded, flag, record, whole } from "../../../base/encoding/codec.ts";
import { TrilogError } from "../../../base/errors.ts";
import type { Logger } from "../../../base/logging/logger.ts";
import { quorumVote } from "../../raft/quorum.ts";
import {
  type Entry,
  EntryKind,
  type Index,
  type Membership,
  type ReplicaId,
} from "../../raft/types.ts";
import { FrameKind } from "../frames.ts";
import type { PendingRequests } from "../pending.ts";
import type { GroupMember, ReplicaContext } from "../replica_context.ts";

/**
 * The number of entries between two checksums. A checksum is also computed after each leader's
 * first entry.
 */
const CHECKSUM_INTERVAL_ENTRIES = 256;
/**
 * The approximate number of bytes between two checksums if entries are large. Otherwise a small
 * disk could fill up before the 256th entry.
 */
const CHECKSUM_INTERVAL_BYTES = 512 * 1024;
/**
 * The number of checksums that are kept, which is how far a follower may lag and still be compared.
 */
const MAX_CHECKSUMS = 32;
/**
 * The minimum interval between checksums that a leader sends in a busy group. `SLOW_INTERVAL_MS`
 * applies to a group with few writes.
 */
const BUSY_INTERVAL_MS = 100;
const SLOW_INTERVAL_MS = 1_000;

export const stateChecksumCodec = record({
  /** The index of the entry after which the checksum was computed. */
  index: whole,
  checksum: whole,
  /** Whether the sender requests the receiver's checksum. */
  wantsChecksums: flag,
});
type StateChecksum = Decoded<typeof stateChecksumCodec>;

interface ComparedReplica extends GroupMember {
  readonly appliedIndex: Index;
  readonly level: number;
  /** Notified when a trim that waited for {@link DivergenceDetector.confirmedUpTo} may continue. */
  readonly checkpoints: { onConfirmed(): void };
}

/**
 * A new leader that receives no conflicting checksum answers clients after this time, even without
 * confirmation.
 */
const CONFIRM_TIMEOUT_MS = 1_000;
/**
 * The time for which a dispute waits for unresponsive members. Time in which this process did not
 * run does not count.
 */
const DISPUTE_TIMEOUT_MS = 5_000;

export class DivergenceDetector<HostedReplica extends ComparedReplica> {
  /** The checksums of the local state by index, oldest first. */
  private readonly local = new Map<Index, number>();
  /** The index of the newest local checksum. */
  private newestIndex: Index = 0;
  /** The index of the newest local checksum that other members also compute. */
  private sharedIndex: Index = 0;
  /** The checksums that other members sent, by index, in order of arrival. */
  private readonly remote = new Map<Index, Map<ReplicaId, StateChecksum>>();
  /** An index for which a member sent a checksum and that is not applied locally yet. */
  private awaitedIndex: Index = 0;
  /**
   * The index of the last checksum that was sent to all members. `sentMs` is the time of sending.
   */
  private sentIndex: Index = 0;
  private sentMs = -Infinity;
  /** A leader answers no client until a quorum has confirmed its state at or after this index. */
  private unconfirmedIndex: Index | null = null;
  private unconfirmedSinceMs = 0;
  /** The index of the open dispute, or 0 if there is none. */
  private disputedIndex: Index = 0;
  /** The age of the dispute, counting only time in which this process was running. */
  private disputeAgeMs = 0;
  private lastTickMs = 0;
  /** The index up to which the local state is undisputed. */
  private undisputedIndex: Index = 0;
  /** The last index at which a quorum had the same state as this replica. */
  private quorumAgreed: Index = 0;
  /** The index to which the log will be trimmed once the state is confirmed at or after it. */
  private trimTarget: Index = 0;

  constructor(
    private readonly context: ReplicaContext<HostedReplica>,
    private readonly replica: HostedReplica,
    /** The pending requests, whose responses are held while the state is unconfirmed. */
    private readonly pendingRequests: PendingRequests,
    private readonly logger: Logger,
  ) {}

  /** Whether responses are held until a quorum confirms the local state. */
  get isUnconfirmed(): boolean {
    return this.unconfirmedIndex !== null;
  }

  /**
   * Whether this leader may expose its state without a read barrier. Divergence that arose while it
   * was a follower is detected only after the no-op entry of its term.
   */
  get mayExposeState(): boolean {
    return this.replica.appliedIndex >= this.replica.raft.noopIndex && !this.isUnconfirmed;
  }

  /**
   * Whether this replica is waiting for checksums from other members. It needs ticks until a quorum
   * responds.
   */
  get wantsChecksums(): boolean {
    return this.isUnconfirmed || this.isTrimWaiting;
  }

  /**
   * Whether a dispute is open. Queries and responses can be lost, so the replica needs ticks until
   * the dispute is decided, even as a follower.
   */
  get isDisputed(): boolean {
    return this.disputedIndex > 0;
  }

  /**
   * Returns the last index at which a quorum is known to have had the local state. Every local
   * checkpoint up to that index is correct, because replaying the log from it leads to the quorum's
   * state. If the result is below `trimTarget`, the members are queried, and `checkpoints.onConfirmed` is
   * called when they agree.
   */
  confirmedUpTo(trimTarget: Index): Index {
    const { machine, raft: { membership } } = this.replica;
    const isAlone = quorumVote(membership, (id) => id === this.context.self || undefined) === "won";
    if (machine.checksum === undefined || isAlone) return Infinity;
    this.trimTarget = Math.max(this.trimTarget, trimTarget);
    return this.quorumAgreed;
  }

  /**
   * Handles an entry that was just applied. Throws `diverged` if the local state is known to be
   * wrong.
   */
  onApplied({ index, kind, term, data }: Entry): void {
    const isFirstOfTerm = kind === EntryKind.noop;
    if (index % checksumIntervalOf(data) !== 0 && !isFirstOfTerm && index !== this.awaitedIndex) {
      return;
    }
    const { machine, raft } = this.replica;
    if (machine.checksum === undefined) return;
    this.recordSharedChecksum(index);
    if (isFirstOfTerm && raft.role === "leader" && raft.term === term) {
      this.markUnconfirmed(index);
      this.sendToAll(index, true);
    }
    this.compare(index);
  }

  /** Asks all members for their checksums at the last applied entry. Throws like {@link onApplied}. */
  requestChecksums(): void {
    const index = this.checksumLastApplied();
    this.sendToAll(index, true);
    this.compare(index);
  }

  /** Makes a leader hold its responses, as a new one does, until its state after `index` is confirmed. */
  holdResponses(index: Index): void {
    if (this.replica.raft.role === "leader") this.markUnconfirmed(index);
  }

  /** Discards the local checksums after a snapshot has replaced the state. */
  onRestored(): void {
    this.local.clear();
    this.newestIndex = this.sharedIndex = 0;
  }

  /**
   * Handles a member's checksum, which may also request the local one. Throws like {@link onApplied}.
   */
  onChecksum(from: ReplicaId, reported: StateChecksum): void {
    if (this.replica.machine.checksum === undefined) return;
    const { index } = reported;
    const byMember = this.remote.get(index) ?? new Map<ReplicaId, StateChecksum>();
    byMember.set(from, reported);
    this.remote.set(index, byMember);
    this.forgetOldest(this.remote);
    const { appliedIndex } = this.replica;
    if (index > appliedIndex) this.awaitedIndex = index;
    else if (index === appliedIndex) this.recordSharedChecksum(index);
    this.compare(index);
  }

  /** The earliest time at which {@link tick} may have work to do. */
  get nextTickMs(): number {
    const { role } = this.replica.raft;
    return role === "leader" || this.wantsChecksums || this.isDisputed
      ? this.lastTickMs + BUSY_INTERVAL_MS
      : Infinity;
  }

  /** Sends the checksums that are due. Call it on every tick. */
  tick(nowMs: number): void {
    if (this.disputedIndex > 0) {
      this.disputeAgeMs += Math.min(nowMs - this.lastTickMs, BUSY_INTERVAL_MS);
      if (this.disputeAgeMs > DISPUTE_TIMEOUT_MS) this.decide();
    }
    this.lastTickMs = nowMs;
    if (nowMs - this.sentMs < BUSY_INTERVAL_MS || this.replica.machine.checksum === undefined) {
      return;
    }
    const isLeader = this.replica.raft.role === "leader";
    const confirmTimedOut = this.disputedIndex === 0 &&
      nowMs - this.unconfirmedSinceMs > CONFIRM_TIMEOUT_MS;
    // The replica may not have noticed yet that it lost leadership.
    if (!isLeader && this.isUnconfirmed) {
      this.pendingRequests.leadershipLost(this.replica.group, undefined);
    }
    if (!isLeader || confirmTimedOut) this.onConfirmed();
    if (this.disputedIndex > 0 || (isLeader && this.wantsChecksums)) {
      this.sendToAll(this.checksumLastApplied(), true);
    } else if (isLeader && this.newestIndex > this.sentIndex) {
      this.sendToAll(this.newestIndex, false);
    } else if (nowMs - this.sentMs < SLOW_INTERVAL_MS) return;
    else if (isLeader && this.replica.appliedIndex > this.sentIndex) this.sendLogEndChecksum();
    else if (this.isTrimWaiting) this.requestTrimConfirmation();
  }

  /**
   * Requests confirmation for a trim on a follower, which may be stalled by a full disk. The
   * follower requests the checksums at two indexes. The first is the last index at which all
   * members compute a checksum, because members that have applied further entries still keep that
   * checksum. The second is this follower's last applied index, because the other members stop
   * there if the group cannot commit without this follower.
   */
  private requestTrimConfirmation(): void {
    for (const index of new Set([this.sharedIndex, this.checksumLastApplied()])) {
      if (index >= this.trimTarget && this.local.has(index)) this.sendToAll(index, true);
    }
  }

  private get isTrimWaiting(): boolean {
    return this.quorumAgreed < this.trimTarget;
  }

  /**
   * Decides a dispute among the members that responded, after the wait for the others has timed
   * out.
   */
  private decide(): void {
    this.disputeAgeMs = 0;
    try {
      this.checkAgainstQuorum(this.disputedIndex, true);
    } catch (thrown) {
      return this.context.failed(this.replica, thrown);
    }
    if (this.disputedIndex === 0) return;
    const index = this.disputedIndex;
    const reported = this.remote.get(index);
    const unresponsive = this.replica.raft.membership.voters
      .filter((id) => id !== this.context.self && !reported?.has(id));
    this.logger.warn(
      "replicas have different states, and too few have responded to decide which is correct",
      {
        index,
        waitsFor: this.namesOf(unresponsive),
      },
    );
  }

  /**
   * Sends the checksum of the state after the last log entry. The checksum is sent again before the
   * group quiesces, because a member may have reached that entry since.
   */
  sendLogEndChecksum(): void {
    const { machine, appliedIndex, raft } = this.replica;
    if (machine.checksum === undefined || appliedIndex < raft.lastIndex) return;
    this.sendToAll(this.checksumLastApplied(), false);
  }

  /** Returns the checksum of the current state for a commit notice, or 0 if the state has none. */
  checksumForNotice(): number {
    if (this.replica.machine.checksum === undefined) return 0;
    this.sentIndex = this.checksumLastApplied();
    return this.local.get(this.sentIndex)!;
  }

  /**
   * Computes the checksum at the last applied entry and returns its index. The other members have
   * reached that entry too, or will compute their checksum when they do.
   */
  private checksumLastApplied(): Index {
    const { appliedIndex } = this.replica;
    this.recordLocalChecksum(appliedIndex);
    return appliedIndex;
  }

  private recordSharedChecksum(index: Index): void {
    this.recordLocalChecksum(index);
    this.sharedIndex = index;
  }

  private recordLocalChecksum(index: Index): void {
    if (this.local.has(index)) return;
    this.local.set(index, this.replica.machine.checksum!(this.replica.level));
    this.newestIndex = Math.max(this.newestIndex, index);
    this.forgetOldest(this.local);
  }

  /** Evicts the oldest checksum, except that of an open dispute. */
  private forgetOldest(byIndex: Map<Index, unknown>): void {
    if (byIndex.size <= MAX_CHECKSUMS) return;
    byIndex.delete([...byIndex.keys()].find((index) => index !== this.disputedIndex)!);
  }

  private sendToAll(index: Index, wantsChecksums: boolean): void {
    this.sentIndex = index;
    this.sentMs = this.context.clock.monotonicMs();
    for (const id of Object.keys(this.replica.raft.membership.nodes)) {
      if (id !== this.context.self) this.send(id, index, wantsChecksums);
    }
  }

  private send(to: ReplicaId, index: Index, wantsChecksums: boolean): void {
    const reported = stateChecksumCodec.encode({
      index,
      checksum: this.local.get(index)!,
      wantsChecksums,
    });
    this.context.sendFrame(to, this.replica.group, [FrameKind.stateSum, reported]);
  }

  /**
   * Responds to the members that requested the checksum at `index`, and checks the local state
   * against theirs.
   */
  private compare(index: Index): void {
    const checksum = this.local.get(index);
    if (checksum === undefined) return;
    const remote = this.remote.get(index) ?? new Map<ReplicaId, StateChecksum>();
    let differs = false;
    for (const [id, reported] of remote) {
      if (reported.wantsChecksums) this.send(id, index, false);
      remote.set(id, { ...reported, wantsChecksums: false });
      differs ||= reported.checksum !== checksum;
    }
    if (differs && index > Math.max(this.disputedIndex, this.undisputedIndex)) this.dispute(index);
    this.checkAgainstQuorum(index, false);
    // Every member has or will have a checksum at an index that the leader sent, so querying them
    // all can complete a quorum.
    const mayDecide = this.isTrimWaiting && index >= this.trimTarget && index > this.sentIndex;
    if (mayDecide && remote.size > 0 && !differs) this.sendToAll(index, true);
  }

  private dispute(index: Index): void {
    if (this.disputedIndex === 0) this.disputeAgeMs = 0;
    this.disputedIndex = index;
    if (this.replica.raft.role === "leader") this.markUnconfirmed(index);
    // A quiescent group receives no ticks, and ticks are needed to resend lost queries.
    this.context.wake(this.replica);
    this.sendToAll(index, true);
  }

  private checkAgainstQuorum(index: Index, hasTimedOut: boolean): void {
    const { raft, group } = this.replica;
    const local = this.local.get(index);
    if (local === undefined) return;
    const checksums = new Map<ReplicaId, number>();
    const differing: ReplicaId[] = [];
    this.remote.get(index)?.forEach(({ checksum }, id) => {
      const isReachable = !hasTimedOut || this.context.msSinceLastContact(id) < DISPUTE_TIMEOUT_MS;
      if (isReachable) checksums.set(id, checksum);
      if (checksum !== local) differing.push(id);
    });
    checksums.set(this.context.self, local);
    const verdict = verdictOn(local, checksums, raft.membership, hasTimedOut);
    const messagePrefix =
      `Cannot continue serving ${group}: the local state after entry ${index} differs from ` +
      "that of";
    if (verdict.kind === "wrong") {
      const clause = verdict.agreeing.length > 1 ? ", which agree" : "";
      throw new TrilogError(
        "diverged",
        `${messagePrefix} ${this.namesOf(verdict.agreeing)}${clause}`,
      );
    }
    if (verdict.kind === "split" && raft.role === "leader") {
      const state = `${messagePrefix} ${this.namesOf(differing)}, and no majority agrees on one`;
      throw new TrilogError("diverged", state, { subcode: "no_majority_state" });
    }
    if (verdict.kind !== "right") return;
    this.resolveDispute(index, differing);
    if (!hasTimedOut) this.recordQuorumAgreement(index);
  }

  /** Records that a quorum has the local state after entry `index`. */
  private recordQuorumAgreement(index: Index): void {
    const { isTrimWaiting } = this;
    this.quorumAgreed = Math.max(this.quorumAgreed, index);
    if (isTrimWaiting && !this.isTrimWaiting) this.replica.checkpoints.onConfirmed();
  }

  private resolveDispute(index: Index, differing: readonly ReplicaId[]): void {
    this.undisputedIndex = Math.max(this.undisputedIndex, index);
    if (index >= (this.unconfirmedIndex ?? Infinity)) this.onConfirmed();
    if (this.disputedIndex === 0 || index < this.disputedIndex) return;
    this.disputedIndex = 0;
    const diverged = this.namesOf(differing);
    this.logger.error("the state of other replicas has diverged, so they will stop", {
      index,
      diverged,
    });
  }

  private namesOf(ids: readonly ReplicaId[]): string {
    const { nodes } = this.replica.raft.membership;
    return ids.map((id) => nodes[id]?.name ?? id).sort().join(", ");
  }

  private markUnconfirmed(index: Index): void {
    if (this.unconfirmedIndex === null) this.unconfirmedSinceMs = this.context.clock.monotonicMs();
    this.unconfirmedIndex = Math.max(this.unconfirmedIndex ?? 0, index);
    this.pendingRequests.hold();
  }

  private onConfirmed(): void {
    if (this.unconfirmedIndex === null) return;
    this.unconfirmedIndex = null;
    this.pendingRequests.release();
  }
}

/**
 * Returns the checksum interval, a power of two, for an entry of this size. A checksum is computed
 * if the entry's index is a multiple of it.
 */
function checksumIntervalOf({ length }: Uint8Array): number {
  if (length * CHECKSUM_INTERVAL_ENTRIES <= CHECKSUM_INTERVAL_BYTES) {
    return CHECKSUM_INTERVAL_ENTRIES;
  }
  return 2 ** Math.max(0, Math.floor(Math.log2(CHECKSUM_INTERVAL_BYTES / length)));
}

/**
 * The result of comparing checksums:
 * - `right`: A quorum of the voters has the local state.
 * - `wrong`: A quorum agrees on a different state.
 * - `split`: No state can reach a majority.
 * - `open`: Further responses may decide. After the timeout (`hasTimedOut`), the majority of the voters
 *   that responded decides, unless there is a tie.
 */
type Verdict =
  | { readonly kind: "right" | "split" | "open" }
  | { readonly kind: "wrong"; readonly agreeing: readonly ReplicaId[] };

/**
 * Compares the local checksum `local` with `checksums`, the checksums of all members that responded,
 * including this one. `hasTimedOut` is true if no more responses are expected.
 */
export function verdictOn(
  local: number,
  checksums: ReadonlyMap<ReplicaId, number>,
  membership: Membership,
  hasTimedOut: boolean,
): Verdict {
  const membersWith = (checksum: number) =>
    [...checksums].filter((pair) => pair[1] === checksum).map(([id]) => id);
  const voteFor = (checksum: number) =>
    quorumVote(membership, (id) => checksums.has(id) ? checksums.get(id) === checksum : undefined);
  if (voteFor(local) === "won") return { kind: "right" };
  const all = [...new Set(checksums.values())];
  const quorumAgreed = all.find((checksum) => voteFor(checksum) === "won");
  if (quorumAgreed !== undefined) return { kind: "wrong", agreeing: membersWith(quorumAgreed) };
  if (!hasTimedOut) {
    return { kind: all.some((checksum) => voteFor(checksum) === "pending") ? "open" : "split" };
  }
  const voterCount = (checksum: number) =>
    membersWith(checksum).filter((id) => membership.voters.includes(id)).length;
  const [strongestRival] = all.filter((checksum) => checksum !== local).sort((a, b) =>
    voterCount(b) - voterCount(a)
  );
  if (strongestRival === undefined || voterCount(strongestRival) < voterCount(local)) {
    return { kind: "right" };
  }
  if (voterCount(strongestRival) === voterCount(local)) return { kind: "open" };
  return { kind: "wrong", agreeing: membersWith(strongestRival) };
}
