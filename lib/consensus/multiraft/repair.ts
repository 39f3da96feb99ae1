/**
 * Entries of a replica's own log that can no longer be read are asked for from the other members
 * and their segment is written again, while the replica goes on: it leads, commits and serves what
 * is whole. A follower that needs the damaged entries waits for them.
 *
 * Any member may answer. An entry of the same index and term is the same entry in every log (log
 * matching, paper 5.3), and the terms of the whole log are in memory, so an answer is checked
 * against them and need not be committed.
 *
 *   whole      nothing is known to be damaged
 *   asking     a member has been asked for the first damaged entries; the next one is asked when it
 *              has none of them, or is silent. After two rounds, four, eight and so on a leader hands
 *              over: the log of the next one may begin behind them, with a state that contains them.
 *              One that applies nothing meanwhile does so after each round from the second on
 *   given up   every member has answered in one round that it has none of them, and the log cannot
 *              do without them: `corrupt`, and the replica is quarantined. While a member is silent
 *              it may still have them. A replica without which the others are no quorum is never
 *              given up: they could not rebuild it
 *
 * Steps, and what a crash, a loss or a change means for them:
 * - a read fails, and the newest segment is closed if need be: the rot is met again
 * - the segment is walked up to the next live entry: nothing was changed
 * - `entriesWanted` to one member after the other: asked again after 500 ms, the next member first
 * - `entries`, index and term are compared: what does not fit counts as "has none"
 * - the entries wait in memory, then the segment is replaced: the damage is as before, or gone
 * - no room for the new segment: they are asked for again, as from members that are silent
 * - the log changed meanwhile: what was superseded or removed is not asked for any more
 * - every member has none of them: `corrupt`; the replica is quarantined and rebuilt
 * - the same, for a follower's uncommitted entries: asked again, since its leader has or replaces
 *   them
 * - the same, where compaction is `previous` and a state is later: the log is trimmed to that state
 * - the same, and without this replica the others are no quorum: it goes on without them
 * - a member is silent: it may have them, so the repair goes on, and so does the leader
 * - a leader has asked all members 2, 4, 8, ... times in vain: it hands over
 * - the same, twice or more, and it has applied nothing meanwhile: it tries to hand over each time
 */

import type { Timer } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Logger } from "../../base/logger.ts";
import { quorumVote } from "../raft/quorum.ts";
import type { Entry, Index, ReplicaId } from "../raft/types.ts";
import { isCorrupt } from "../storage/corrupt_file.ts";
import { fits, isDiskFull } from "../storage/disk.ts";
import type { Damage, LogStore } from "../storage/store.ts";
import type { Checkpoints } from "./checkpoints.ts";
import { entriesCodec, FrameKind, rangeCodec } from "./frames.ts";
import { handOverLeaderships, type Leading } from "./hand_over.ts";
import type { GroupMember, ReplicaContext } from "./replica_context.ts";

const PART_BYTES = 256 * 1024;
const ASK_EVERY_MS = 500;
/** Between two steps of a segment's copy. */
const PAUSE_MS = 1;

interface Repaired extends GroupMember, Leading {
  readonly appliedIndex: Index;
  /** Whether entries wait in memory for room on the disk. */
  readonly diskFull: boolean;
  /** What its log holds for others only: that is dropped where no member has it any more. */
  readonly checkpoints: Pick<Checkpoints, "neededFrom" | "canDoWithout">;
}

export class Repair<Hosted extends Repaired> {
  private damage: Damage | null = null;
  /** An entry that could not be read, while it is not known yet how much is damaged. */
  private unread: Index | null = null;
  private error: TrilogError | null = null;
  private asked: ReplicaId | null = null;
  /** Members that were asked in this round, and those of them that have none of the entries. */
  private readonly inRound = new Set<ReplicaId>();
  private readonly without = new Set<ReplicaId>();
  /** Whole rounds in which nothing was repaired. */
  private vainRounds = 0;
  /** What was applied at the end of the last one. */
  private appliedBefore: Index = 0;
  private waiting: (() => void)[] = [];
  private timer: Timer | null = null;
  private closed = false;

  constructor(
    private readonly context: ReplicaContext<Hosted>,
    private readonly replica: Hosted,
    private readonly store: LogStore,
    private readonly logger: Logger,
  ) {}

  /** Whether entries of the log are known to be damaged. */
  get underWay(): boolean {
    return this.damage !== null || this.unread !== null;
  }

  /**
   * The entries that `store.read` gives from `from` on. Where they have rotted, null: a repair is
   * under way, and `later`, if given, is called at its end. Throws `corrupt` where no other member
   * could help, and `shutting_down` when the replica is closed.
   */
  read(from: Index, maxBytes: number, later?: () => void): Entry[] | null {
    if (this.closed) {
      const message = `Cannot read entries of ${this.replica.group}: its replica is closing`;
      throw new TrilogError("shutting_down", message);
    }
    try {
      return this.store.read(from, maxBytes);
    } catch (thrown) {
      if (!isCorrupt(thrown) || this.others().length === 0) throw thrown;
      if (later !== undefined) this.waiting.push(later);
      this.begin(from, thrown);
      return null;
    }
  }

  /** Ends: the replica is closed. */
  close(): void {
    this.closed = true;
    this.timer?.cancel();
    this.waiting = [];
  }

  /** A member asks for entries of its own that have rotted. */
  answer(peer: ReplicaId, { first, last }: { first: Index; last: Index }): void {
    const entries = (this.read(first, PART_BYTES) ?? []).filter(({ index }) => index <= last);
    const answer = entriesCodec.encode({ first, entries });
    this.context.sendFrame(peer, this.replica.group, [FrameKind.entries, answer]);
  }

  /** A member has answered. Throws `corrupt` when every member has, and none could help. */
  take(peer: ReplicaId, first: Index, entries: readonly Entry[]): void {
    const { damage } = this;
    if (damage === null || first !== damage.first || first > damage.last) return;
    const fitting = this.fitting(damage, entries);
    if (fitting.length > 0) return this.mend(damage, fitting);
    const { checkpoints } = this.replica;
    const end = this.endOfSegment(damage);
    // The log has lost them meanwhile, at its beginning or at its end.
    if (end < checkpoints.neededFrom || first > this.store.lastIndex()) return this.goOn(null);
    if (this.mayBeReplaced(first)) return;
    this.without.add(peer);
    if (!this.others().every((id) => this.without.has(id))) {
      if (peer === this.asked) this.ask(damage);
    } else if (!checkpoints.canDoWithout(end) && this.canBeRebuilt) throw this.error!;
  }

  /** The last entry that may not be found behind the damage: the log is dropped by whole segments. */
  private endOfSegment({ last }: Damage): Index {
    const next = this.store.segmentStarts().find(({ first }) => first > last);
    return next === undefined ? this.store.lastIndex() : next.first - 1;
  }

  /**
   * Whether the log here may lose this entry, so that it is no matter that the others have another
   * one: a follower's entry that is not committed, or what newer entries replace when the disk has
   * room for them. Until then the others are asked again from time to time.
   */
  private mayBeReplaced(index: Index): boolean {
    const { raft, diskFull } = this.replica;
    return diskFull || (raft.role !== "leader" && index > raft.commitIndex);
  }

  /** Whether the group can go on without this replica, and so replace it. */
  get canBeRebuilt(): boolean {
    const { self } = this.context;
    return quorumVote(this.replica.raft.membership, (id) => id !== self) === "won";
  }

  private others(): ReplicaId[] {
    const members = Object.keys(this.replica.raft.membership.nodes);
    return members.filter((id) => id !== this.context.self);
  }

  private begin(from: Index, error: TrilogError): void {
    if (this.underWay) return;
    this.error = error;
    this.unread = from;
    this.logger.error("entries have rotted: they are repaired from another replica", {
      from,
      reason: error.message,
    });
    // Not within the read: a caller may be in the middle of its own step.
    this.after(0, () => this.locate());
  }

  private locate(): void {
    const from = this.unread;
    if (from === null) return;
    const isLocated = fits(() => {
      const damage = this.store.findDamage(from);
      // A read that failed once may succeed now; one that fails again is beyond repair.
      if (damage === null) this.store.read(from, 1);
      this.unread = null;
      this.goOn(damage);
    });
    // Closing the newest segment needs room.
    if (!isLocated) this.after(ASK_EVERY_MS, () => this.locate());
  }

  /** Entries from the first damaged one on, as far as they are those of this log. */
  private fitting(damage: Damage, entries: readonly Entry[]): readonly Entry[] {
    const end = entries.findIndex(({ index, term }, at) =>
      index !== damage.first + at || index > damage.last || term !== this.store.termAt(index)
    );
    return end < 0 ? entries : entries.slice(0, end);
  }

  private goOn(damage: Damage | null): void {
    this.damage = damage;
    this.vainRounds = 0;
    if (damage === null) this.end();
    else if (damage.last < damage.first) this.after(PAUSE_MS, () => this.ask(damage));
    else this.ask(damage);
  }

  /** Without room nothing changes, and the timer of the question runs on. */
  private mend(damage: Damage, entries: readonly Entry[]): void {
    let left: Damage | null;
    try {
      left = this.store.mend(damage, entries);
    } catch (thrown) {
      if (!isDiskFull(thrown)) throw thrown;
      if (this.vainRounds > 0) return;
      return this.logger.warn("a repair waits for room on the disk", { reason: thrown.message });
    }
    this.startRound();
    this.goOn(left);
  }

  private endVainRound(): void {
    this.startRound();
    this.vainRounds += 1;
    const { appliedIndex, raft } = this.replica;
    const isStuck = appliedIndex === this.appliedBefore && appliedIndex < raft.lastIndex;
    this.appliedBefore = appliedIndex;
    // The first one is too early: the log may be about to begin behind the damage.
    if (this.vainRounds === 1) return;
    if (!isStuck && !Number.isInteger(Math.log2(this.vainRounds))) return;
    handOverLeaderships([this.replica], (id) => this.context.silentMs(id) < ASK_EVERY_MS);
  }

  private startRound(): void {
    this.inRound.clear();
    this.without.clear();
  }

  private ask(damage: Damage): void {
    const others = this.others();
    // A member that had none of them, or was silent, may have them by the next round.
    if (others.every((id) => this.inRound.has(id))) this.endVainRound();
    const next = others.find((id) => !this.inRound.has(id));
    if (next === undefined) return;
    this.asked = next;
    this.inRound.add(next);
    this.after(ASK_EVERY_MS, () => {
      if (this.damage === damage) this.ask(damage);
    });
    // All were given, or only records that count no more were there.
    if (damage.last < damage.first) return this.mend(damage, []);
    const range = rangeCodec.encode({ first: damage.first, last: damage.last });
    this.context.sendFrame(next, this.replica.group, [FrameKind.entriesWanted, range]);
  }

  private end(): void {
    this.timer?.cancel();
    this.timer = null;
    this.asked = null;
    this.startRound();
    this.logger.info("rotted entries are repaired");
    for (const later of this.waiting.splice(0)) later();
  }

  private after(delayMs: number, run: () => void): void {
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
