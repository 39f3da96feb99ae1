/**
 * Replicas that applied the same entries must have the same state. They compare checksums of it
 * while they run, so that a replica whose state has diverged (a defect of the machine or of its
 * processor's memory, versions that apply a command differently) stops and says so.
 *
 * The leader sends the checksum of its state after one of the last entries to all members. A member
 * with another checksum asks all of them, and each judges itself: a quorum that agrees on another
 * checksum than its own has the right state ({@link verdictOn}). DESIGN.md has the limits.
 *
 * A new leader answers no request before a quorum has confirmed its state: what had diverged while
 * it followed is found before a client can see it.
 *
 * No log begins behind a state that a quorum has not confirmed (`checkpoints.ts`). So every replica
 * can be given a right state and the entries after it, by any other, and then judge for itself.
 *
 * The protocol:
 * - every replica keeps the checksum after each 256th entry, more often among large ones, and after
 *   each leader's first one, 32 in all
 * - a leader sends a new one to all members every 100 ms; that of the log's end once a second, and
 *   before the group quiesces
 * - a new leader asks all members after its first entry; its answers wait until a quorum agrees
 * - a leader whose log is to begin behind an unconfirmed state asks all members every 100 ms, and
 *   the trim waits until a quorum agrees; a follower asks those that a quorum lacks, and all each
 *   second
 * - a replica that hears another checksum asks all members every 100 ms; a leader's answers wait
 * - where a quorum of the voters agrees on another checksum, the replica ends with `diverged`
 * - where silent voters have not decided within 5 s, most of the voters that answered decide
 * - where two states have as many voters, a leader's answers wait for the silent ones; where all
 *   have answered without a majority, it ends with `diverged`
 *
 * Between a checkpoint and the trim to it:
 * - the state here, or that of a member, became wrong before: both logs keep what a third replica
 *   needs to decide, and the trim waits for it
 * - the third lacks more than the logs hold: it gets the last confirmed state, and decides
 * - members do not answer, or their answers are lost: the log goes up to the last confirmed state
 * - more than one other member is needed for a quorum: each follower asks about the entry that the
 *   leader named last
 * - a crash: nothing is confirmed after a start, so the next trim asks
 */

import { type Decoded, flag, record, whole } from "../../base/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import { quorumVote } from "../raft/quorum.ts";
import {
  type Entry,
  EntryKind,
  type Index,
  type Membership,
  type ReplicaId,
} from "../raft/types.ts";
import { FrameKind } from "./frames.ts";
import type { PendingRequests } from "./pending.ts";
import type { GroupMember, ReplicaContext } from "./replica_context.ts";

/** The state after every so many entries is summed up, and after each leader's first entry. */
const EVERY_ENTRIES = 256;
/** Among large entries after about so many bytes: a small disk may be full before the 256th. */
const EVERY_BYTES = 512 * 1024;
/** Checksums that are remembered: a follower may be late by so many. */
const REMEMBERED = 32;
/** Least time between two checksums that a leader sends: of a busy group, and of a slow one. */
const BUSY_MS = 100;
const SLOW_MS = 1_000;

export const stateSumCodec = record({
  /** The entry after which the state was summed up. */
  index: whole,
  sum: whole,
  /** Whether the sender wants the receiver's checksum. */
  asks: flag,
});
type StateSum = Decoded<typeof stateSumCodec>;

interface Compared extends GroupMember {
  readonly appliedIndex: Index;
  readonly level: number;
  /** Its log begins further on where that waited for {@link Divergence.confirmedUpTo}. */
  readonly checkpoints: { confirmed(): void };
}

/** A new leader that hears no contradiction answers after this time without a confirmation. */
const CONFIRM_MS = 1_000;
/** Silent members are waited for so long when others differ; time without a tick does not count. */
const DECIDE_MS = 5_000;

export class Divergence<Hosted extends Compared> {
  /** Checksums of the state here, by index, oldest first. */
  private readonly own = new Map<Index, number>();
  /** Index of the newest one. */
  private newest: Index = 0;
  /** Index of the newest one that other members have, too. */
  private shared: Index = 0;
  /** What other members said, by index, in the order of arrival. */
  private readonly others = new Map<Index, Map<ReplicaId, StateSum>>();
  /** A member has named this index, which is not applied here yet. */
  private awaited: Index = 0;
  /** The newest entry whose checksum was sent to all, and when one was. */
  private sent: Index = 0;
  private sentMs = -Infinity;
  /** A leader answers no client before a quorum has confirmed its state at or after this entry. */
  private unconfirmed: Index | null = null;
  private unconfirmedSinceMs = 0;
  /** A member has another state after this entry, and no quorum has decided yet; 0: none has. */
  private disputed: Index = 0;
  /** For how long, as far as this process was running. */
  private disputedMs = 0;
  private tickedMs = 0;
  /** There is no dispute about the state here up to this entry. */
  private settled: Index = 0;
  /** The last entry after which a quorum had the state here. */
  private agreed: Index = 0;
  /** The log is to begin behind this entry, when a quorum has had the state here there or later. */
  private wanted: Index = 0;

  constructor(
    private readonly context: ReplicaContext<Hosted>,
    private readonly replica: Hosted,
    /** Holds back the answers to clients. */
    private readonly gate: PendingRequests,
    private readonly logger: Logger,
  ) {}

  /** Whether answers wait for a quorum to confirm the state here. */
  get inDoubt(): boolean {
    return this.unconfirmed !== null;
  }

  /**
   * Whether this leader may show what its machine contains without a read barrier. What had diverged
   * while it followed is found only after the no-op of its term.
   */
  get mayShow(): boolean {
    return this.replica.appliedIndex >= this.replica.raft.noopIndex && !this.inDoubt;
  }

  /** Whether a leader asks the members about its state: until a quorum answers it must tick. */
  get asks(): boolean {
    return this.inDoubt || this.trimWaits;
  }

  /**
   * Whether a member has another state and no quorum has decided yet. Questions and answers may be
   * lost: until then the replica must tick, a follower as well.
   */
  get isDisputed(): boolean {
    return this.disputed > 0;
  }

  /**
   * The last entry after which a quorum is known to have had the state here. Up to there every state
   * that was stored here is right: the log after it leads to one that a quorum has. Where that ends
   * before `wanted`, the members are asked, and `checkpoints.confirmed` is called when they agree.
   */
  confirmedUpTo(wanted: Index): Index {
    const { machine, raft: { membership } } = this.replica;
    const isAlone = quorumVote(membership, (id) => id === this.context.self || undefined) === "won";
    if (machine.checksum === undefined || isAlone) return Infinity;
    this.wanted = Math.max(this.wanted, wanted);
    return this.agreed;
  }

  /** The machine has taken `entry`. Throws `diverged` where the state here is known to be wrong. */
  applied({ index, kind, term, data }: Entry): void {
    const isFirst = kind === EntryKind.noop;
    if (index % strideOf(data) !== 0 && !isFirst && index !== this.awaited) return;
    const { machine, raft } = this.replica;
    if (machine.checksum === undefined) return;
    this.noteShared(index);
    if (isFirst && raft.role === "leader" && raft.term === term) {
      this.doubt(index);
      this.sendToAll(index, true);
    }
    this.compare(index);
  }

  /** The state was replaced by that of a snapshot: what was known of the former one is void. */
  restored(): void {
    this.own.clear();
    this.newest = this.shared = 0;
  }

  /** A member names its checksum, or asks for the one here. Throws like {@link applied}. */
  take(from: ReplicaId, stated: StateSum): void {
    if (this.replica.machine.checksum === undefined) return;
    const { index } = stated;
    const known = this.others.get(index) ?? new Map<ReplicaId, StateSum>();
    known.set(from, stated);
    this.others.set(index, known);
    this.forgetOldest(this.others);
    const { appliedIndex } = this.replica;
    if (index > appliedIndex) this.awaited = index;
    else if (index === appliedIndex) this.noteShared(index);
    this.compare(index);
  }

  /** When {@link tick} may have something to do. */
  get nextTickMs(): number {
    const { role } = this.replica.raft;
    return role === "leader" || this.asks || this.isDisputed ? this.tickedMs + BUSY_MS : Infinity;
  }

  /** Sends what is due; call it with every tick. */
  tick(nowMs: number): void {
    if (this.disputed > 0) {
      this.disputedMs += Math.min(nowMs - this.tickedMs, BUSY_MS);
      if (this.disputedMs > DECIDE_MS) this.decide();
    }
    this.tickedMs = nowMs;
    if (nowMs - this.sentMs < BUSY_MS || this.replica.machine.checksum === undefined) return;
    const isLeader = this.replica.raft.role === "leader";
    const alone = this.disputed === 0 && nowMs - this.unconfirmedSinceMs > CONFIRM_MS;
    // The replica may not have noticed yet that it leads no more.
    if (!isLeader && this.inDoubt) this.gate.leadershipLost(this.replica.group, undefined);
    if (!isLeader || alone) this.confirmed();
    if (this.disputed > 0 || (isLeader && this.asks)) this.sendToAll(this.latest(), true);
    else if (isLeader && this.newest > this.sent) this.sendToAll(this.newest, false);
    else if (nowMs - this.sentMs < SLOW_MS) return;
    else if (isLeader && this.replica.appliedIndex > this.sent) this.sendEnd();
    else if (this.trimWaits) this.askForTrim();
  }

  /**
   * A follower whose disk is full gets no further. Members that went on remember an earlier checksum;
   * where nothing commits without it, they stand at the same entry.
   */
  private askForTrim(): void {
    for (const index of new Set([this.shared, this.latest()])) {
      if (index >= this.wanted && this.own.has(index)) this.sendToAll(index, true);
    }
  }

  private get trimWaits(): boolean {
    return this.agreed < this.wanted;
  }

  /** Members that could decide have been silent for long: those that answered have to. */
  private decide(): void {
    this.disputedMs = 0;
    try {
      this.judge(this.disputed, true);
    } catch (thrown) {
      return this.context.failed(this.replica, thrown);
    }
    if (this.disputed === 0) return;
    const index = this.disputed;
    const stated = this.others.get(index);
    const silent = this.replica.raft.membership.voters
      .filter((id) => id !== this.context.self && !stated?.has(id));
    this.logger.warn("replicas have different states, and too few have answered to decide", {
      index,
      waitsFor: this.namesOf(silent),
    });
  }

  /**
   * Sends the checksum after the end of the log, which all members have. Before a group rests it is
   * sent again: a member may have come to that entry since.
   */
  sendEnd(): void {
    const { machine, appliedIndex, raft } = this.replica;
    if (machine.checksum === undefined || appliedIndex < raft.lastIndex) return;
    this.sendToAll(this.latest(), false);
  }

  /**
   * The last entry applied here. The others have come to it as well, or come to it soon and sum up
   * their state then.
   */
  private latest(): Index {
    const { appliedIndex } = this.replica;
    this.noteOwn(appliedIndex);
    return appliedIndex;
  }

  private noteShared(index: Index): void {
    this.noteOwn(index);
    this.shared = index;
  }

  private noteOwn(index: Index): void {
    if (this.own.has(index)) return;
    this.own.set(index, this.replica.machine.checksum!(this.replica.level));
    this.newest = Math.max(this.newest, index);
    this.forgetOldest(this.own);
  }

  /** What is disputed stays until it is decided. */
  private forgetOldest(byIndex: Map<Index, unknown>): void {
    if (byIndex.size <= REMEMBERED) return;
    byIndex.delete(byIndex.keys().find((index) => index !== this.disputed)!);
  }

  private sendToAll(index: Index, asks: boolean): void {
    this.sent = index;
    this.sentMs = this.context.clock.monotonicMs();
    for (const id of Object.keys(this.replica.raft.membership.nodes)) {
      if (id !== this.context.self) this.send(id, index, asks);
    }
  }

  private send(to: ReplicaId, index: Index, asks: boolean): void {
    const stated = stateSumCodec.encode({ index, sum: this.own.get(index)!, asks });
    this.context.sendFrame(to, this.replica.group, [FrameKind.stateSum, stated]);
  }

  /** Answers the members that asked, and judges the state here by theirs. */
  private compare(index: Index): void {
    const sum = this.own.get(index);
    if (sum === undefined) return;
    const others = this.others.get(index) ?? new Map<ReplicaId, StateSum>();
    let differs = false;
    for (const [id, stated] of others) {
      if (stated.asks) this.send(id, index, false);
      others.set(id, { ...stated, asks: false });
      differs ||= stated.sum !== sum;
    }
    if (differs && index > Math.max(this.disputed, this.settled)) this.dispute(index);
    this.judge(index, false);
    // What the leader has sent, all members have or come to: with more of them it is a quorum.
    const mayDecide = this.trimWaits && index >= this.wanted && index > this.sent;
    if (mayDecide && others.size > 0 && !differs) this.sendToAll(index, true);
  }

  private dispute(index: Index): void {
    if (this.disputed === 0) this.disputedMs = 0;
    this.disputed = index;
    if (this.replica.raft.role === "leader") this.doubt(index);
    // A quiescent group does not tick, and lost questions are to be repeated.
    this.context.wake(this.replica);
    this.sendToAll(index, true);
  }

  private judge(index: Index, isLate: boolean): void {
    const { raft, group } = this.replica;
    const own = this.own.get(index);
    if (own === undefined) return;
    const others = [...this.others.get(index) ?? []].map(([id, { sum }]) => [id, sum] as const);
    const present = isLate
      ? others.filter(([id]) => this.context.silentMs(id) < DECIDE_MS)
      : others;
    const sums = new Map([...present, [this.context.self, own]]);
    const verdict = verdictOn(own, sums, raft.membership, isLate);
    const differing = others.filter(([, sum]) => sum !== own).map(([id]) => id);
    const start = `Cannot go on with ${group}: the state here after entry ${index} is not that of`;
    if (verdict.kind === "wrong") {
      throw new TrilogError("diverged", `${start} ${this.namesOf(verdict.agreeing)}, which agree`);
    }
    if (verdict.kind === "split" && raft.role === "leader") {
      const state = `${start} ${this.namesOf(differing)}, and no majority agrees on one`;
      throw new TrilogError("diverged", state);
    }
    if (verdict.kind !== "right") return;
    this.settle(index, differing);
    if (!isLate) this.agree(index);
  }

  /** A quorum has the state here after entry `index`. */
  private agree(index: Index): void {
    const { trimWaits } = this;
    this.agreed = Math.max(this.agreed, index);
    if (trimWaits && !this.trimWaits) this.replica.checkpoints.confirmed();
  }

  private settle(index: Index, differing: readonly ReplicaId[]): void {
    this.settled = Math.max(this.settled, index);
    if (index >= (this.unconfirmed ?? Infinity)) this.confirmed();
    if (this.disputed === 0 || index < this.disputed) return;
    this.disputed = 0;
    const diverged = this.namesOf(differing);
    this.logger.error("the state of other replicas has diverged: they stop", { index, diverged });
  }

  private namesOf(ids: readonly ReplicaId[]): string {
    const { nodes } = this.replica.raft.membership;
    return ids.map((id) => nodes[id]?.name ?? id).sort().join(", ");
  }

  private doubt(index: Index): void {
    if (this.unconfirmed === null) this.unconfirmedSinceMs = this.context.clock.monotonicMs();
    this.unconfirmed = Math.max(this.unconfirmed ?? 0, index);
    this.gate.hold();
  }

  private confirmed(): void {
    if (this.unconfirmed === null) return;
    this.unconfirmed = null;
    this.gate.release();
  }
}

/** An entry with these bytes is summed up where its index is a multiple of this power of two. */
function strideOf({ length }: Uint8Array): number {
  if (length * EVERY_ENTRIES <= EVERY_BYTES) return EVERY_ENTRIES;
  return 2 ** Math.max(0, Math.floor(Math.log2(EVERY_BYTES / length)));
}

/**
 * `right`: a quorum of the voters has the judge's state. `wrong`: a quorum agrees on another one.
 * `split`: no majority can come about. `open`: more answers may decide; when it `isLate`, most of the
 * voters that have answered do, unless as many have one state as another.
 */
type Verdict =
  | { readonly kind: "right" | "split" | "open" }
  | { readonly kind: "wrong"; readonly agreeing: readonly ReplicaId[] };

/** `sums`: by member, that of the judge, `own`, among them. `isLate`: the silent ones stay silent. */
export function verdictOn(
  own: number,
  sums: ReadonlyMap<ReplicaId, number>,
  membership: Membership,
  isLate: boolean,
): Verdict {
  const having = (sum: number) => [...sums].filter((one) => one[1] === sum).map(([id]) => id);
  const voteFor = (sum: number) =>
    quorumVote(membership, (id) => sums.has(id) ? sums.get(id) === sum : undefined);
  if (voteFor(own) === "won") return { kind: "right" };
  const all = [...new Set(sums.values())];
  const agreed = all.find((sum) => voteFor(sum) === "won");
  if (agreed !== undefined) return { kind: "wrong", agreeing: having(agreed) };
  if (!isLate) return { kind: all.some((sum) => voteFor(sum) === "pending") ? "open" : "split" };
  const weight = (sum: number) => having(sum).filter((id) => membership.voters.includes(id)).length;
  const [heaviest] = all.filter((sum) => sum !== own).sort((a, b) => weight(b) - weight(a));
  if (heaviest === undefined || weight(heaviest) < weight(own)) return { kind: "right" };
  if (weight(heaviest) === weight(own)) return { kind: "open" };
  return { kind: "wrong", agreeing: having(heaviest) };
}
