/**
 * This module repairs corrupt entries in a replica's log. It requests the entries from other
 * members and rewrites their segment. Meanwhile the replica continues to lead, commit and serve
 * intact entries. A follower that needs the corrupt entries waits for them.
 *
 * Any member may supply the entries. Entries with the same index and term are identical in every
 * log (log matching, section 5.3 of the Raft paper). The terms of the whole log are in memory, so
 * the received entries are validated against those terms and need not be committed entries.
 *
 * A repair is in one of three states:
 * - Idle: No corruption is known.
 * - Requesting: One member has been asked for the first corrupt entries. If that member lacks them
 *   or does not respond, the next member is asked. A "round" here means asking every member once.
 *   After 2, 4, 8, ... failed rounds a leader transfers leadership, because the next leader may
 *   have a snapshot that covers the entries. A leader that cannot apply anything meanwhile tries
 *   this after every round from the second on.
 * - Failed: In one round every member has responded that it lacks the entries, and the log still
 *   needs them. The replica fails with `corrupt` and is quarantined, which means that its files are
 *   set aside so that it can be rebuilt. A replica never fails this way if the others have no
 *   quorum without it, because they could not rebuild it.
 *
 * Steps, and the effect of a crash, a lost message or a concurrent change on each:
 * - A read fails, and the newest segment is closed if necessary: After a crash the corruption is
 *   detected again.
 * - The segment is scanned up to the next live entry: Nothing has been changed yet.
 * - The scan fails, because the header or a sector is unreadable: The replica fails with `corrupt`
 *   as soon as a quorum of other members responds. Until then the scan is repeated, because the
 *   error may pass, and a leader transfers leadership after each round in which a read has failed.
 * - The entries are requested from one member at a time: After 500 ms the next member is asked.
 * - The response is validated by index and term: A mismatch counts as if the member lacked the
 *   entries.
 * - The entries are buffered, and then the segment is replaced: After a crash the corruption is
 *   unchanged or fully repaired.
 * - There is no space for the new segment: The entries are requested again, as after a timeout.
 * - The log has changed meanwhile: Entries that were overwritten or removed are no longer
 *   requested.
 * - No member has the entries: The replica fails with `corrupt`, and is quarantined and rebuilt.
 * - No member has a follower's uncommitted entries: The follower asks again, because its leader
 *   will supply or overwrite them.
 * - No member has the entries, but a checkpoint covers them under `previous` compaction: The log is
 *   trimmed to that checkpoint. `previous` is the policy that deletes old entries automatically
 *   after a checkpoint (see checkpoints.ts).
 * - No member has the entries, and the others have no quorum without this replica: The replica
 *   continues without the entries.
 * - A member does not respond: It may have the entries, so the repair continues and the leader
 *   stays in office.
 * - A leader has completed 2, 4, 8, ... failed rounds: It transfers leadership.
 * - A leader has completed two or more failed rounds and applied nothing meanwhile: It tries to
 *   transfer leadership after every round.
 */

import type { Timer } from "../../../base/time/clock.ts";
import { TrilogError } from "../../../base/errors.ts";
import type { Logger } from "../../../base/logging/logger.ts";
import { quorumVote } from "../../raft/quorum.ts";
import type { Entry, Index, ReplicaId } from "../../raft/types.ts";
import { isCorrupt } from "../../storage/recovery/corrupt_file.ts";
import { RESTORED_FROM_JOURNAL } from "../../storage/journal/journal_copies.ts";
import { isDiskFull } from "../../storage/disks/disk.ts";
import type { Damage, EntryLog, LogSegments, RepairableLog } from "../../storage/store.ts";
import type { Checkpoints } from "../snapshots/checkpoints.ts";
import { entriesCodec, FrameKind, rangeCodec } from "../frames.ts";
import { type TransferableLeader, transferLeaderships } from "../health/leadership_transfer.ts";
import type { GroupMember, ReplicaContext } from "../replica_context.ts";

const MAX_RESPONSE_BYTES = 256 * 1024;
const REQUEST_TIMEOUT_MS = 500;
/** A follower counts as responding for this long after its last response. */
const CONTACT_MS = 2 * REQUEST_TIMEOUT_MS;
/** No entry has this index, so a request for it only shows whether a member has a replica. */
const PROBE_INDEX = 0;
/** A failed scan is repeated after 1, 2, 4, ... rounds up to this number, because it may be slow. */
const MAX_ROUNDS_PER_SCAN = 128;
/** The delay between two steps of copying a segment. */
const COPY_STEP_DELAY_MS = 1;

interface RepairableReplica extends GroupMember, TransferableLeader {
  readonly appliedIndex: Index;
  /** Whether entries are waiting in memory because the disk has refused them. */
  readonly hasUnwritten: boolean;
  /**
   * The log's checkpoints. They determine which entries the log keeps only for other replicas. Such
   * entries are deleted ("trimmed") if no member can repair them.
   */
  readonly checkpoints: Pick<Checkpoints, "neededFrom" | "trimIfCovered">;
}

export class LogRepair<HostedReplica extends RepairableReplica> {
  /** The monotonic time at which damage was last mended without another member, or null. */
  mendedAtMs: number | null = null;
  private damage: Damage | null = null;
  /** The index of a failed read, while the extent of the corruption is still unknown. */
  private unreadableIndex: Index | null = null;
  private error: TrilogError | null = null;
  /** The error of a failed scan, and the members that have responded to the latest probe. */
  private pendingFailure: { error: TrilogError; responders: Set<ReplicaId> } | null = null;
  private askedMember: ReplicaId | null = null;
  /** The members that were asked in this round. `membersWithoutEntries` holds those that lack the entries. */
  private readonly askedInRound = new Set<ReplicaId>();
  private readonly membersWithoutEntries = new Set<ReplicaId>();
  /** The number of complete rounds in which nothing was repaired. */
  private failedRounds = 0;
  /** The applied index at the end of the last round. */
  private appliedBefore: Index = 0;
  /** Whether a read has failed in this round. */
  private hasFailedRead = false;
  private repairListeners: (() => void)[] = [];
  private timer: Timer | null = null;
  private closed = false;

  constructor(
    private readonly context: ReplicaContext<HostedReplica>,
    private readonly replica: HostedReplica,
    private readonly store: EntryLog & LogSegments & RepairableLog,
    private readonly logger: Logger,
  ) {}

  /** Whether the log has corrupt entries that are being repaired. */
  get isInProgress(): boolean {
    return this.damage !== null || this.unreadableIndex !== null;
  }

  /**
   * Reads entries from index `from`, like `store.read`. If they are corrupt, this starts a repair,
   * returns null, and calls `onRepaired` when the repair is done. Throws `corrupt` if the group has no
   * other member and the journal has no copy, and `shutting_down` if the replica is closed.
   */
  read(from: Index, maxBytes: number, onRepaired?: () => void, isStrict?: boolean): Entry[] | null {
    if (this.closed) {
      const message = `Cannot read entries of ${this.replica.group}: its replica is closing`;
      throw new TrilogError("shutting_down", message);
    }
    try {
      return this.store.read(from, maxBytes, isStrict);
    } catch (thrown) {
      if (!isCorrupt(thrown)) throw thrown;
      if (this.isOnlyReplica) {
        if (!this.restoreFromJournal(thrown)) throw thrown;
        return this.store.read(from, maxBytes, isStrict);
      }
      if (onRepaired !== undefined) this.repairListeners.push(onRepaired);
      this.hasFailedRead = true;
      this.begin(from, thrown);
      return null;
    }
  }

  /** Whether the group has no other member, from which anything could be repaired. */
  get isOnlyReplica(): boolean {
    return this.otherMembers().length === 0;
  }

  /** Returns whether the journal had a copy of any damaged bytes, which are then intact again. */
  restoreFromJournal({ message: reason }: TrilogError): boolean {
    if (!this.store.restoreFromJournal()) return false;
    this.mendedAtMs = this.context.clock.monotonicMs();
    this.logger.warn(RESTORED_FROM_JOURNAL, { reason });
    return true;
  }

  /** Stops the repair because the replica is closed. */
  close(): void {
    this.closed = true;
    this.timer?.cancel();
    this.repairListeners = [];
  }

  /** Responds to a member that requests entries which are corrupt in its own log. */
  respond(peer: ReplicaId, { first, last }: { first: Index; last: Index }): void {
    // Two damaged replicas must not rely on each other, so the one with the lower id fails first.
    if (first === PROBE_INDEX && this.pendingFailure !== null && this.context.self < peer) return;
    const entries = (this.read(first, MAX_RESPONSE_BYTES) ?? []).filter(({ index }) =>
      index <= last
    );
    const response = entriesCodec.encode({ first, entries });
    this.context.sendFrame(peer, this.replica.group, [FrameKind.entries, response]);
  }

  /**
   * Handles a member's response. Throws `corrupt` if all members have responded and none has the
   * entries.
   */
  onEntries(peer: ReplicaId, first: Index, entries: readonly Entry[]): void {
    if (first === PROBE_INDEX) return this.onProbeResponse(peer);
    const { damage } = this;
    if (damage === null || first !== damage.first || first > damage.last) return;
    const matchingEntries = this.matchingEntries(damage, entries);
    if (matchingEntries.length > 0) return this.writeRepair(damage, matchingEntries);
    const { checkpoints } = this.replica;
    const end = this.endOfSegment(damage);
    // The entries have been trimmed or truncated from the log in the meantime.
    if (end < checkpoints.neededFrom || first > this.store.lastIndex()) {
      return this.continueRepair(null);
    }
    if (this.mayBeReplaced(first)) return;
    this.membersWithoutEntries.add(peer);
    if (!this.otherMembers().every((id) => this.membersWithoutEntries.has(id))) {
      if (peer === this.askedMember) this.requestEntries(damage);
    } else if (!checkpoints.trimIfCovered(end) && this.canBeRebuilt) throw this.error!;
  }

  /**
   * Returns the last index of the corrupt segment. Entries after the corruption may be unreachable
   * too, and the log is trimmed by whole segments.
   */
  private endOfSegment({ last }: Damage): Index {
    const next = this.store.segmentStarts().find(({ first }) => first > last);
    return next === undefined ? this.store.lastIndex() : next.first - 1;
  }

  /**
   * Whether this entry may still be overwritten, so that it does not matter if other members have a
   * different one. This applies to a follower's uncommitted entries, and to any entry while newer
   * writes wait for disk space. The request for such an entry is retried periodically.
   */
  private mayBeReplaced(index: Index): boolean {
    const { raft, hasUnwritten } = this.replica;
    return hasUnwritten || (raft.role !== "leader" && index > raft.commitIndex);
  }

  /** Whether the group has a quorum without this replica and can therefore rebuild it. */
  get canBeRebuilt(): boolean {
    const { self } = this.context;
    return quorumVote(this.replica.raft.membership, (id) => id !== self) === "won";
  }

  /** Like {@link canBeRebuilt}, but counts only the followers that are responding to this leader. */
  get canBeRebuiltNow(): boolean {
    const sinceMs = this.context.clock.monotonicMs() - CONTACT_MS;
    const { progress, membership } = this.replica.status();
    const responding = progress.filter(({ state, lastHeardMs }) =>
      state !== "probe" && (lastHeardMs ?? -Infinity) > sinceMs
    ).map(({ id }) => id);
    return quorumVote(membership, (id) => responding.includes(id)) === "won";
  }

  /** Transfers the leadership, if this replica has it, to a voter that has responded recently. */
  transferLeadership(): void {
    transferLeaderships(
      [this.replica],
      (id) => this.context.msSinceLastContact(id) < REQUEST_TIMEOUT_MS,
    );
  }

  private otherMembers(): ReplicaId[] {
    const members = Object.keys(this.replica.raft.membership.nodes);
    return members.filter((id) => id !== this.context.self);
  }

  private begin(from: Index, error: TrilogError): void {
    if (this.isInProgress) return;
    this.error = error;
    this.unreadableIndex = from;
    this.logger.error("log entries are corrupt; repairing them from another replica", {
      from,
      reason: error.message,
    });
    // The work is deferred because the caller may be in the middle of its own step.
    this.schedule(0, () => this.locateDamage());
  }

  private locateDamage(): void {
    const from = this.unreadableIndex;
    if (from === null) return;
    let damage: Damage | null;
    try {
      damage = this.store.findDamage(from);
      // A read that failed once may succeed now. If it fails again, it cannot be repaired.
      if (damage === null) this.store.read(from, 1);
    } catch (thrown) {
      if (isCorrupt(thrown)) return this.failWhenDispensable(from, thrown);
      if (!isDiskFull(thrown)) throw thrown;
      // Closing the newest segment requires disk space.
      return this.schedule(REQUEST_TIMEOUT_MS, () => this.locateDamage());
    }
    this.unreadableIndex = null;
    this.continueRepair(damage);
  }

  /**
   * Probes the other members until they can rebuild this replica. Until then the group needs its
   * vote, for example to replace a member whose disk is lost. Only a response shows that a member has
   * a working replica, because its process keeps running when the replica is quarantined.
   */
  private failWhenDispensable(from: Index, error: TrilogError): void {
    this.pendingFailure = { error, responders: new Set() };
    const probe = rangeCodec.encode({ first: PROBE_INDEX, last: PROBE_INDEX });
    for (const id of this.otherMembers()) {
      this.context.sendFrame(id, this.replica.group, [FrameKind.entriesWanted, probe]);
    }
    this.endFailedRound();
    this.schedule(REQUEST_TIMEOUT_MS, () => {
      this.pendingFailure = null;
      const rounds = this.failedRounds;
      if (from < this.replica.checkpoints.neededFrom) {
        this.unreadableIndex = null;
        this.continueRepair(null);
      } else if (Number.isInteger(Math.log2(rounds)) || rounds % MAX_ROUNDS_PER_SCAN === 0) {
        this.locateDamage();
      } else this.failWhenDispensable(from, error);
    });
  }

  /** Throws `corrupt` if the members that have responded to the latest probe are a quorum. */
  private onProbeResponse(peer: ReplicaId): void {
    if (this.pendingFailure === null) return;
    const { error, responders } = this.pendingFailure;
    responders.add(peer);
    if (quorumVote(this.replica.raft.membership, (id) => responders.has(id)) === "won") throw error;
  }

  /**
   * Returns the prefix of `entries` that matches the corrupt range of this log in index and term.
   */
  private matchingEntries(damage: Damage, entries: readonly Entry[]): readonly Entry[] {
    const end = entries.findIndex(({ index, term }, at) =>
      index !== damage.first + at || index > damage.last || term !== this.store.termAt(index)
    );
    return end < 0 ? entries : entries.slice(0, end);
  }

  private continueRepair(damage: Damage | null): void {
    this.damage = damage;
    this.failedRounds = 0;
    if (damage === null) this.end();
    else if (damage.last < damage.first) {
      this.schedule(COPY_STEP_DELAY_MS, () => this.requestEntries(damage));
    } else this.requestEntries(damage);
  }

  /**
   * Writes the received entries. If the disk is full, nothing changes and the retry timer keeps
   * running.
   */
  private writeRepair(damage: Damage, entries: readonly Entry[]): void {
    let remaining: Damage | null;
    try {
      remaining = this.store.repairWith(damage, entries);
    } catch (thrown) {
      if (!isDiskFull(thrown)) throw thrown;
      if (this.failedRounds > 0) return;
      return this.logger.warn("a log repair is waiting for disk space", { reason: thrown.message });
    }
    this.startRound();
    this.continueRepair(remaining);
  }

  private endFailedRound(): void {
    this.startRound();
    this.failedRounds += 1;
    const { appliedIndex, raft } = this.replica;
    const isStuck = appliedIndex === this.appliedBefore && appliedIndex < raft.lastIndex;
    this.appliedBefore = appliedIndex;
    // The preferred leader gets the leadership back, although it can never serve these entries.
    const blocksReaders = this.hasFailedRead && this.pendingFailure !== null;
    this.hasFailedRead = false;
    // Leadership is not transferred after the first failed round, because the corrupt entries may
    // be about to be trimmed.
    if (this.failedRounds === 1) return;
    if (!isStuck && !blocksReaders && !Number.isInteger(Math.log2(this.failedRounds))) return;
    this.transferLeadership();
  }

  private startRound(): void {
    this.askedInRound.clear();
    this.membersWithoutEntries.clear();
  }

  private requestEntries(damage: Damage): void {
    const otherMembers = this.otherMembers();
    // A member that lacked the entries or did not respond may have them by the next round.
    if (otherMembers.every((id) => this.askedInRound.has(id))) this.endFailedRound();
    const next = otherMembers.find((id) => !this.askedInRound.has(id));
    if (next === undefined) return;
    this.askedMember = next;
    this.askedInRound.add(next);
    this.schedule(REQUEST_TIMEOUT_MS, () => {
      if (this.damage === damage) this.requestEntries(damage);
    });
    // The range is empty because all entries have been received, or because it held only obsolete
    // records.
    if (damage.last < damage.first) return this.writeRepair(damage, []);
    const range = rangeCodec.encode({ first: damage.first, last: damage.last });
    this.context.sendFrame(next, this.replica.group, [FrameKind.entriesWanted, range]);
  }

  private end(): void {
    this.timer?.cancel();
    this.timer = null;
    this.askedMember = null;
    this.startRound();
    this.logger.info("corrupt log entries were repaired");
    for (const onRepaired of this.repairListeners.splice(0)) onRepaired();
  }

  private schedule(delayMs: number, run: () => void): void {
    this.timer?.cancel();
    this.timer = this.context.clock.after(delayMs, () => {
      if (this.closed) return;
      try {
        run();
      } catch (thrown) {
        this.context.failed(this.replica, thrown);
      }
    });
  }
}
