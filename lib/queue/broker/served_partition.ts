/** A partition's replica that takes part in its group, and what waits for its messages. */

import {
  boundsAnswer,
  type BoundsResult,
  encodeCommand,
  type PartitionCommand,
} from "../partition/commands.ts";
import type { CompactionSettings, LostRange } from "../protocol/mod.ts";
import { Changes } from "../../base/changes.ts";
import type { Clock } from "../../base/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import { KeyedMutex } from "../../base/keyed_mutex.ts";
import { TurnBudget } from "../../base/turn_budget.ts";
import type { Replica } from "../../consensus/multiraft/replica.ts";
import type { LogId } from "../../consensus/raft/types.ts";
import type { GroupMachine } from "../groups/machine.ts";
import type { PartitionMachine } from "../partition/machine.ts";
import type { HostingNotes } from "./hosting_notes.ts";
import type { AnswerOf, RequestOf } from "../protocol/method.ts";
import { Participation } from "./participation.ts";
import { Trace } from "./tracing.ts";

export type PartitionIdentity = Pick<HostingNotes, "groupId" | "epoch" | "topic" | "partition">;

/** Answers a method in one partition. */
export type PartitionHandler<M> = (
  partition: ServedPartition,
  request: RequestOf<M>,
) => Promise<AnswerOf<M>>;

/** Searches that may wait for the one that runs; more are refused. */
const WAITING_SEARCHES = 1_000;
/** Bytes that are read in one turn for messages that are taken one by one. */
const TURN_BYTES = 8 * 1024 * 1024;

export class ServedPartition implements PartitionIdentity {
  readonly groupId: string;
  readonly epoch: number;
  readonly topic: string;
  readonly partition: number;
  /** How its topic is compacted by key, as far as this broker has heard; null: it is not. */
  compaction: () => CompactionSettings | null = () => null;
  /** Whether a restore is filling its topic, as far as this broker knows. */
  isRestoring: () => boolean = () => false;
  /** A change of the membership that this broker asked for is under way. */
  changingMembers = false;
  /** Each takes milliseconds: thousands at once would keep the process from all other work. */
  readonly searches = new KeyedMutex<"time">(WAITING_SEARCHES);
  /** For messages that are taken one by one: each may be a mebibyte, or lie in a batch that is. */
  readonly budget: TurnBudget;
  readonly trace: Trace;
  readonly participation: Participation;
  private readonly changes: Changes;
  private closed = false;

  constructor(
    identity: PartitionIdentity,
    readonly machine: PartitionMachine,
    readonly replica: Replica,
    clock: Clock,
    /** Set for a home of groups, which has no messages. */
    readonly home: GroupMachine | null = null,
  ) {
    this.groupId = identity.groupId;
    this.epoch = identity.epoch;
    this.topic = identity.topic;
    this.partition = identity.partition;
    this.changes = new Changes(clock);
    this.budget = new TurnBudget(clock, TURN_BYTES);
    this.trace = new Trace(clock);
    this.participation = new Participation(this, clock);
    const storedIndex = replica.store.lastIndex();
    replica.onApplied((applied) => {
      this.changes.notify();
      if (home !== null) return;
      if (applied <= storedIndex) this.trace.restored(machine.endOffset);
      else this.trace.arrived(machine.endOffset);
    });
    this.trace.restored(machine.endOffset);
  }

  /** `TOPIC/PARTITION`, for people. */
  get label(): string {
    return `${this.topic}/${this.partition}`;
  }

  /**
   * Offset of the first message that can be read here: that of the machine, unless this replica had
   * to drop more on a full disk than the group has agreed on yet (`Retention`).
   */
  get startOffset(): number {
    const { machine, replica } = this;
    // A compaction has appended the first messages again: the log's first entry says nothing of them.
    if (!machine.places.isEmpty) return machine.startOffset;
    return Math.max(machine.startOffset, machine.offsetFrom(replica.store.firstIndex()));
  }

  /** Without a recovery a gap at the beginning is what a restored backup did not hold. */
  get lostRanges(): readonly LostRange[] {
    return this.machine.missingOffsets.filter(({ from }) => from > 0 || this.epoch > 1);
  }

  /**
   * Throws `not_leader`, with the leader's address where it is known, or `unknown_group` when the
   * replica is closed to clients.
   */
  requireLeader(act: string): void {
    if (this.closed) {
      const state = "its replica here is closed";
      throw new TrilogError("unknown_group", `Cannot ${act} ${this.label}: ${state}`);
    }
    if (this.replica.isLeader) return;
    const leader = this.replica.leaderAddress();
    const message = `Cannot ${act} ${this.label}: ${this.whyNot(leader)}`;
    throw new TrilogError("not_leader", message, { leader });
  }

  /** Throws `unavailable` while a restore is filling the topic. */
  requireOpen(act: string): void {
    if (!this.isRestoring()) return;
    const reason = "its topic is closed until `trilog cluster restore` has finished";
    throw new TrilogError("unavailable", `Cannot ${act} ${this.label}: ${reason}`);
  }

  leadsIn(term: number): boolean {
    return this.replica.isLeader && this.replica.raft.term === term;
  }

  private whyNot(leader: string | undefined): string {
    if (leader !== undefined) return "another broker leads it";
    const missing = this.replica.missingQuorum();
    return missing === null
      ? `${this.label} has no leader just now`
      : `${this.label} has no majority: ${missing}`;
  }

  /** Resolves when an entry has made `isThere` true, at {@link wakeAll}, or after `longestMs`. */
  waitUntil(isThere: () => boolean, longestMs: number, signal: AbortSignal): Promise<void> {
    return this.changes.wait(isThere, longestMs, signal);
  }

  /** The replica is closed, or about to be deleted: clients are to ask another broker. */
  close(): void {
    this.closed = true;
    this.wakeAll();
  }

  /** Every waiting fetch looks again: leadership may have changed. */
  wakeAll(): void {
    this.changes.release();
  }
}

/** Replicates a command that the machine answers with its offsets; rejects with the refusal. */
export async function changeBounds(
  { replica }: Pick<ServedPartition, "replica">,
  command: PartitionCommand,
): Promise<BoundsResult> {
  return boundsAnswer.decode((await replica.propose(encodeCommand(command))).answer);
}

/** A partition's level rises before a command, as far as the cluster's allows. */
export async function raiseLevel(
  { replica }: Pick<ServedPartition, "replica">,
  level: number,
): Promise<void> {
  if (replica.level < level) await replica.propose(encodeCommand({ kind: "stamp" }));
}

/** A replica on the disk. */
export interface Hosted {
  /** Number and path of its directory. */
  readonly number: number;
  readonly directory: string;
  notes: HostingNotes;
  /** Null unless the replica takes part in its group. */
  partition: ServedPartition | null;
  /** From where on its group lets a quarantined replica begin again; undefined before it has. */
  letGoAt?: LogId;
}
