/**
 * One replica of one group: the Raft core, its storage and its state machine, and the requests
 * that wait for them. The host calls {@link Replica.process} once a turn; everything that
 * arrived since the last turn has been stepped into the core by then, so that one write and one
 * sync serve all of it.
 */

import { limits } from "../../base/limits.ts";
import { levelOf } from "../../base/levels.ts";
import type { Timer } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import { levelIn } from "../raft/message.ts";
import { Raft } from "../raft/raft.ts";
import {
  type Entry,
  EntryKind,
  type Fetch,
  type Index,
  type Input,
  type LogId,
  type Membership,
  type MembershipTarget,
  type Message,
  type Outcome,
  type RaftStatus,
  type Ready,
  type ReplicaId,
  type SnapshotMeta,
} from "../raft/types.ts";
import { fits } from "../storage/disk.ts";
import type { LogStore } from "../storage/store.ts";
import { Acknowledged } from "./acknowledged.ts";
import { AppliedState } from "./applied_state.ts";
import { firstLeaderOf } from "./campaigns.ts";
import { Checkpoints } from "./checkpoints.ts";
import { Divergence } from "./divergence.ts";
import { isHiddenBy } from "./rejoin_fence.ts";
import { LEADERLESS_MS, missingQuorum } from "./missing_quorum.ts";
import { PendingRequests } from "./pending.ts";
import { Questions } from "./questions.ts";
import { raiseBeforeCommand } from "./raising.ts";
import { Repair } from "./repair.ts";
import type { ReplicaContext } from "./replica_context.ts";
import type { Applied, AppliedListener, ReplicaObserver, ReplicaOptions } from "./replica_types.ts";
import type { StateMachine } from "./state_machine.ts";
import { Stamps } from "./stamps.ts";
import { type SyncBatch, WriteQueue } from "./write_queue.ts";

export type { Applied, AppliedListener, ReplicaOptions };

export class Replica {
  readonly group: string;
  readonly store: LogStore;
  readonly machine: StateMachine;
  readonly raft: Raft;
  readonly checkpoints: Checkpoints;
  /** What this replica and its peers acknowledged to each other. */
  readonly questions: Questions<Replica>;
  /** Compares the state here with that of the other replicas. */
  readonly divergence: Divergence<Replica>;
  /** Entries of the log that have rotted, and their repair. */
  readonly repair: Repair<Replica>;
  /** Quiescent: without ticks and heartbeats of its own; the process's beats take their place. */
  quiescent = false;
  /** Host's time when this replica was opened or last woke. */
  awakeSinceMs: number;
  /** Host's time when a client last wanted something here; 0: none did. */
  lastActiveMs = 0;
  /** Host's time of the next tick, while this replica is awake. */
  tickDueMs = -Infinity;
  /** See `Campaigner`, as for the next. */
  firstLeader: ReplicaId | null;
  waitsForTurn = false;

  private readonly pending = new PendingRequests((id) => this.addressOf(id));
  private readonly writes: WriteQueue;
  private readonly stamps: Stamps;
  private readonly listeners = new Set<AppliedListener>();
  private readonly logger: Logger;
  private readonly rejoinFence: LogId | undefined;
  private readonly observer: ReplicaObserver | undefined;
  readonly applied: AppliedState;
  /** The membership that the host has got last. */
  private knownMembership: Membership | null = null;
  /** Committed behind a snapshot that waits to be adopted: applied after it. */
  private committedAfterSnapshot: readonly Entry[] = [];
  /** The term in which it was last seen to lead; 0 once it was seen not to. */
  private ledTerm = 0;
  /** Since when no leader is known here; null while one is. */
  private leaderlessSinceMs: number | null = null;
  /** Time without running that the core knows of; see `Lateness.lostMs`. */
  private lostMs: number;
  /** Reads that found no descriptor: an empty answer would mean that the entries are gone. */
  private readonly waitingFetches: Fetch[] = [];
  private retryTimer: Timer | null = null;
  /** Room may come and go with each write: the warning comes at most once for each retry. */
  private hasWarnedOfFullDisk = false;
  /** The core is asked for its output again in any case: an input needs no other turn. */
  private isProcessing = false;
  private closed = false;

  constructor(private readonly context: ReplicaContext<Replica>, options: ReplicaOptions) {
    this.group = options.group;
    this.store = options.store;
    this.machine = options.machine;
    this.rejoinFence = options.rejoinFence;
    this.observer = options.observer;
    this.logger = context.logger.with({ group: options.group });
    this.awakeSinceMs = context.clock.monotonicMs();
    this.lostMs = context.lateness.lostMs;
    this.checkpoints = new Checkpoints({
      store: this.store,
      compaction: options.compaction,
      clock: context.clock,
      logger: this.logger,
      sliceBytes: options.sliceBytes ?? limits.checkpointSliceBytes,
      confirmedUpTo: (wanted) => this.divergence.confirmedUpTo(wanted),
      onTrimmed: (snapshot) => this.step({ kind: "compacted", snapshot }),
      onFailed: (error) => context.fatal(error),
    });
    const restored = this.checkpoints.restoreNewest(this.machine);
    const recovered = this.store.recovered;
    const blank = { last: { index: 0, term: 0 }, timeMs: 0, membership: recovered.baseMembership };
    this.applied = new AppliedState(this.machine, restored ?? blank);
    this.raft = new Raft(
      { ...options.raft, id: context.self },
      { ...recovered, applied: this.appliedIndex },
      context.random,
    );
    const { hardState, last } = recovered;
    this.firstLeader = firstLeaderOf(hardState);
    const opened = { index: last.index, term: hardState.term };
    this.repair = new Repair(context, this, this.store, this.logger);
    this.questions = new Questions(context, this, new Acknowledged(opened, options.rejoinFence));
    this.stamps = new Stamps(context.time, context.clock);
    this.writes = new WriteQueue(this.store, hardState, (meta) => this.adopted(meta));
    this.divergence = new Divergence(context, this, this.pending, this.logger);
    this.noticeMembership();
  }

  /** Highest index that the state machine contains. */
  get appliedIndex(): Index {
    return this.applied.index;
  }

  /** What the replicas agree on after that; entries that follow have this level or a higher one. */
  get level(): number {
    return this.applied.level;
  }

  get isLeader(): boolean {
    return this.raft.role === "leader";
  }

  /**
   * Whether a question may be answered at this very moment from this replica's state and clock
   * alone (thesis 6.4.1): the lease is valid now, and the machine contains all that is committed.
   */
  get mayAnswerAlone(): boolean {
    return !this.closed && !this.divergence.inDoubt && this.appliedIndex >= this.raft.commitIndex &&
      this.raft.leaseValid(this.context.clock.monotonicMs());
  }

  /**
   * The stamp of an entry that this replica would append now as the leader, milliseconds since
   * 1970: what leaders compare expiries with.
   */
  stampMs(): number {
    return this.stamps.nowMs(this.raft.lastTimeMs);
  }

  status(): RaftStatus {
    return this.raft.status();
  }

  /** Address of the leader, or undefined where this replica has none. */
  leaderAddress(): string | undefined {
    return this.addressOf(this.raft.leader);
  }

  addressOf(replica: ReplicaId | null): string | undefined {
    const node = replica === null ? undefined : this.raft.membership.nodes[replica];
    return node === undefined ? undefined : this.context.addressOf(replica!, node);
  }

  /** The voters that keep this group without a leader, in words; null while it has or may get one. */
  missingQuorum(): string | null {
    const { self, clock, silentMs } = this.context;
    const sinceMs = this.leaderlessSinceMs;
    if (sinceMs === null || clock.monotonicMs() - sinceMs < LEADERLESS_MS) return null;
    return missingQuorum({ self, membership: this.raft.membership, silentMs });
  }

  /** Whether a member rests with this quiescent leader: one that was gone does not. */
  restsWith(member: ReplicaId): boolean {
    return this.context.restsWith(this, member);
  }

  /** Whether the disk refused this replica's last entries for want of space. */
  get diskFull(): boolean {
    return this.writes.blocked;
  }

  /**
   * Replicates a command. Resolves when it is committed and applied here. Rejects with
   * `not_leader`, `overloaded`, `disk_full` or `unavailable` when it certainly had and will have no
   * effect, with `outcome_unknown` when leadership was lost in between. `timeMs`: a {@link stampMs}
   * that was taken just now.
   */
  propose(data: Uint8Array, timeMs: number = this.stampMs()): Promise<Applied> {
    const refusal = this.refusal();
    if (refusal !== null) return Promise.reject(refusal);
    raiseBeforeCommand(this, this.context.wantedLevel(this.group));
    return this.pending.open((requestId) =>
      this.step({ kind: "propose", requestId, data, timeMs })
    );
  }

  /**
   * Hands a command to the log and resolves when this leader has it there: whether it will be
   * committed, and what the machine says to it, remains open. Rejects like {@link propose}.
   */
  proposeLogged(data: Uint8Array): Promise<LogId> {
    const refusal = this.refusal();
    if (refusal !== null) return Promise.reject(refusal);
    raiseBeforeCommand(this, this.context.wantedLevel(this.group));
    return this.pending.openLogged((requestId) =>
      this.step({ kind: "propose", requestId, data, timeMs: this.stampMs() })
    );
  }

  /** Resolves when the new membership (the final one of a joint change) is on its way. */
  async changeMembers(next: MembershipTarget): Promise<Applied> {
    if (this.closed) throw this.closedError();
    this.context.reachLevel(levelOf(next));
    return await this.pending.open((requestId) =>
      this.step({ kind: "change_members", requestId, next, timeMs: this.stampMs() })
    );
  }

  /**
   * Resolves when the state machine here contains everything that was committed anywhere before
   * the call (thesis 6.4): a query after it is linearizable. Rejects with `not_leader`.
   */
  readBarrier(): Promise<Index> {
    if (this.closed) return Promise.reject(this.closedError());
    return this.pending.openRead((requestId) => this.step({ kind: "read", requestId }));
  }

  /** Hands leadership to a voter, if this is the leader; watch `status` for the effect. */
  transferLeadership(to: ReplicaId): void {
    this.step({ kind: "transfer_leadership", to });
  }

  /**
   * Committed entries from `from` on, at most `maxBytes` of data but at least one. Throws
   * `unavailable` while they are repaired after rot, `corrupt` where nothing can repair them.
   */
  readCommitted(from: Index, maxBytes: number): Entry[] {
    const entries = this.repair.read(from, maxBytes);
    if (entries === null) {
      const state = "they have rotted here and are being repaired from another replica";
      throw new TrilogError("unavailable", `Cannot read entries of ${this.group}: ${state}`);
    }
    while (entries.length > 0 && entries[entries.length - 1].index > this.appliedIndex) {
      entries.pop();
    }
    return entries;
  }

  /** Calls `listener` after every application; the returned function ends that. */
  onApplied(listener: AppliedListener): () => void {
    this.listeners.add(listener);
    return () => this.listeners.delete(listener);
  }

  /** Drops the log before a stored checkpoint; followers behind it get that checkpoint. */
  trimTo(checkpoint: SnapshotMeta): void {
    this.checkpoints.trimTo(checkpoint);
  }

  /** Takes one input into the core; what follows from it happens in the host's next turn. */
  step(input: Input): void {
    if (this.closed || (this.quiescent && isEcho(input, this.raft))) return;
    if (isHiddenBy(this.rejoinFence, input, this.raft.last)) return;
    const nowMs = this.context.clock.monotonicMs();
    if (input.kind === "tick") {
      this.questions.tick(nowMs);
      this.divergence.tick(nowMs);
      this.tick(input.held === true, nowMs);
    } else {
      if (input.kind === "message") {
        this.context.reachLevel(levelIn(input.message));
        this.questions.heard(input.message);
      }
      if (isActivity(input)) this.lastActiveMs = nowMs;
      if (this.quiescent) this.context.wake(this, input);
      // While it rested, beats took the place of the timers in the core.
      if (input.kind === "resume") this.lostMs = this.context.lateness.lostMs;
      else if (this.lostMs < this.context.lateness.lostMs || isVote(input)) this.tick(true, nowMs);
      this.feed(input, nowMs);
    }
    if (!this.isProcessing) this.context.markDirty(this);
  }

  /** A core learns of time in which this process did not run before it judges anything. */
  private tick(held: boolean, nowMs: number): void {
    const { lostMs, patienceMs, crowdMs } = this.context.lateness;
    const starvation = { lateMs: lostMs - this.lostMs, patienceMs: patienceMs + crowdMs, crowdMs };
    this.lostMs = lostMs;
    this.feed({ kind: "tick", starvation, held }, nowMs);
  }

  private feed(input: Input, nowMs: number): void {
    this.raft.step(input, nowMs);
    this.observer?.stepped(input, this.raft, nowMs);
  }

  /** When a tick has something to do here. */
  get nextTickMs(): number {
    return Math.min(this.raft.nextDeadlineMs, this.questions.nextMs, this.divergence.nextTickMs);
  }

  /** Carries out everything the core wants done; see the file's head. */
  process(): void {
    if (this.closed) return;
    if (this.retryTimer === null) this.retry();
    this.isProcessing = true;
    try {
      for (let ready = this.raft.takeReady(); ready !== null; ready = this.raft.takeReady()) {
        this.carryOut(ready);
        if (this.closed) return;
      }
    } finally {
      this.isProcessing = false;
    }
    this.noticeLeadership();
    this.noticeMembership();
  }

  /** Whether something waits to be made durable and no sync is on its way. */
  get wantsSync(): boolean {
    return !this.closed && this.writes.wantsSync;
  }

  /** Makes everything written so far durable while the process waits. */
  syncNow(): void {
    const batch = this.writes.startSync();
    // Another sync may hold the file, and there be no descriptor for a second one.
    if (fits(() => this.store.syncNow())) this.finishSync(batch);
    else void this.syncLater(batch);
  }

  /** The same in the background; the host goes on meanwhile. */
  async syncLater(batch: SyncBatch = this.writes.startSync()): Promise<void> {
    try {
      await this.store.sync();
    } catch (error) {
      if (!this.closed) this.context.fatal(error);
      return;
    }
    if (this.closed) return;
    this.finishSync(batch);
    if (this.wantsSync) this.context.markUnsynced(this);
  }

  /** Rejects what waits and closes the store. */
  close(): void {
    if (this.closed) return;
    this.closed = true;
    this.retryTimer?.cancel();
    this.repair.close();
    this.checkpoints.close();
    this.pending.rejectAll(this.closedError());
    this.store.close();
  }

  private refusal(): TrilogError | null {
    if (this.closed) return this.closedError();
    if (!this.diskFull) return null;
    return new TrilogError("disk_full", `Cannot write to ${this.group}: the disk is full`);
  }

  private closedError(): TrilogError {
    return new TrilogError("shutting_down", `Cannot use ${this.group}: its replica is closing`);
  }

  private carryOut(ready: Ready): void {
    this.observer?.ready(ready, this.raft);
    for (const message of ready.messages) this.send(message);
    for (const outcome of ready.outcomes) this.settle(outcome);
    if (ready.snapshot !== null) this.committedAfterSnapshot = [];
    this.write(ready);
    if (!this.writes.adopting) this.apply(ready.committed);
    else if (ready.committed.length > 0) this.committedAfterSnapshot = ready.committed;
    for (const fetch of ready.fetches) this.fetch(fetch);
    for (const to of ready.snapshotsToSend) this.context.startSnapshotTransfer(this, to);
  }

  private send(message: Message): void {
    this.questions.sent(message);
    this.context.sendMessage(this.group, message);
  }

  /** Old entries for a follower or for this replica; where they have rotted, after their repair. */
  private fetch(fetch: Fetch): void {
    const { to, from, maxBytes } = fetch;
    const isRead = fits(() => {
      const entries = this.repair.read(from, maxBytes, () => this.fetch(fetch));
      if (entries !== null) this.step({ kind: "fetched", to, entries });
    });
    if (isRead) return;
    this.waitingFetches.push(fetch);
    this.retryLater();
  }

  private settle(outcome: Outcome): void {
    if (outcome.kind === "readable") this.pending.readable(outcome, this.appliedIndex);
    else if (outcome.kind === "accepted") this.pending.accepted(outcome);
    else this.pending.rejected(outcome, this.group);
  }

  private write(ready: Ready): void {
    const held = ready.messagesAfterSync;
    const wasFull = this.diskFull;
    const result = this.writes.take(ready);
    if (result === "nothing_unsynced") {
      for (const message of held) this.send(message);
      return;
    }
    if (this.diskFull && !wasFull) {
      if (!this.hasWarnedOfFullDisk) {
        this.logger.warn("the disk is full: entries wait in memory until there is room");
      }
      this.hasWarnedOfFullDisk = true;
      this.retryLater();
    }
    if (this.writes.wantsSync) this.context.markUnsynced(this);
    // A segment that has just begun behind all that is applied: the state as of it is here now.
    if (ready.entries.length > 0) this.checkpoint();
  }

  /** What found no room or no descriptor is repeated by one timer, until it succeeds. */
  private retryLater(): void {
    this.retryTimer ??= this.context.clock.after(RETRY_MS, () => {
      this.retryTimer = null;
      this.hasWarnedOfFullDisk = false;
      this.context.markDirty(this);
    });
  }

  private retry(): void {
    if (this.waitingFetches.length > 0) {
      for (const fetch of this.waitingFetches.splice(0)) this.fetch(fetch);
    }
    if (!this.diskFull) return;
    if (this.writes.retry()) this.logger.info("the disk has room again: waiting entries written");
    else this.retryLater();
    if (this.writes.wantsSync) this.context.markUnsynced(this);
  }

  private finishSync(batch: SyncBatch): void {
    this.writes.finishSync();
    for (const message of batch.messages) this.send(message);
    if (batch.sequence > 0) this.step({ kind: "synced", sequence: batch.sequence });
  }

  /** A received snapshot has replaced the log that it covers; now the state (paper figure 13). */
  private adopted(meta: SnapshotMeta): void {
    this.checkpoints.adopted(meta, this.machine);
    this.divergence.restored();
    const { membership } = this.applied.meta;
    this.applied.meta = meta;
    this.context.membershipCommitted(this, meta.membership, membership);
    this.pending.supersededBySnapshot(meta.last.index);
    this.logger.info("installed a snapshot", { index: meta.last.index, term: meta.last.term });
    this.step({ kind: "applied", index: this.appliedIndex });
    this.notify();
    this.apply(this.committedAfterSnapshot);
    this.committedAfterSnapshot = [];
  }

  private apply(entries: readonly Entry[]): void {
    if (entries.length === 0) return;
    for (const entry of entries) {
      const { membership } = this.applied.meta;
      const answer = this.applied.take(entry, this.raft.term);
      if (entry.kind === EntryKind.membership) {
        this.context.membershipCommitted(this, this.applied.meta.membership, membership);
      }
      this.divergence.applied(entry);
      this.pending.applied(entry, answer);
      this.checkpoint();
    }
    this.step({ kind: "applied", index: this.appliedIndex });
    this.pending.readsUpTo(this.appliedIndex);
    this.notify();
  }

  /** At a segment's first index the state before it is kept. */
  private checkpoint(): void {
    const { meta } = this.applied;
    if (meta.last.index === 0 || this.writes.adopting) return;
    if (!this.checkpoints.dueAfter(meta.last.index, this.raft.lastTimeMs)) return;
    this.checkpoints.begin(this.machine, meta);
  }

  /**
   * Requests that a deposed leader had accepted may or may not survive: say so at once, so that
   * clients repeat them elsewhere under the same session and sequence.
   */
  private noticeLeadership(): void {
    const { term, leader } = this.raft;
    if (this.isLeader) {
      const isNews = this.ledTerm !== term && !this.observer?.logsLeadership;
      if (isNews) this.logger.info("became leader", { term });
      this.ledTerm = term;
    } else if (this.ledTerm !== 0 || this.pending.hasAccepted) {
      // A term as the leader may also begin and end within one turn.
      if (this.ledTerm !== 0) this.logger.info("is no longer leader", { term });
      this.ledTerm = 0;
      this.pending.leadershipLost(this.group, this.leaderAddress());
    }
    if (leader !== null) this.leaderlessSinceMs = null;
    else this.leaderlessSinceMs ??= this.context.clock.monotonicMs();
  }

  /** A membership is effective as soon as it is in the log: addresses are needed then. */
  private noticeMembership(): void {
    const { membership } = this.raft;
    if (membership === this.knownMembership) return;
    this.knownMembership = membership;
    this.context.membershipChanged(membership);
  }

  private notify(): void {
    for (const listener of this.listeners) listener(this.appliedIndex);
  }
}

const RETRY_MS = 200;

/**
 * Whether a client or an operator wants something of a leader. Elections, heartbeats and what follows
 * from a command are no reason to stay awake: the core says itself when it has nothing left to do.
 */
function isActivity(input: Input): boolean {
  return input.kind === "message"
    ? input.message.kind === "read_index_request"
    : ACTS.has(input.kind);
}

const ACTS: ReadonlySet<Input["kind"]> = new Set([
  "propose",
  "read",
  "change_members",
  "transfer_leadership",
]);

/** Whether another replica campaigns. */
function isVote(input: Input): boolean {
  return input.kind === "message" && input.message.kind === "vote_request";
}

/**
 * Whether an input to a quiescent replica only answers the last heartbeats before its leader's group
 * becomes quiescent: that is no reason to wake.
 */
function isEcho(input: Input, raft: Raft): boolean {
  if (input.kind !== "message") return false;
  const { message } = input;
  return message.kind === "heartbeat_response" && message.term === raft.term &&
    message.lastSynced === raft.lastIndex;
}
