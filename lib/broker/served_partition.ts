/**
 * This module defines a broker's open replica of a message partition, and the record that the
 * broker keeps for every replica on its disk.
 */

import { ignoreBecause } from "../base/async/ignored_failures.ts";
import {
  boundsResponse,
  type BoundsResult,
  encodeCommand,
  type PartitionCommand,
} from "../partition/commands.ts";
import type { CompactionSettings, Gaps, LostRange } from "../protocol/mod.ts";
import { isStartOfLaterRange, lossesAhead } from "../protocol/topics/epoch_offsets.ts";
import type { Clock } from "../base/time/clock.ts";
import { TrilogError } from "../base/errors.ts";
import { KeyedMutex } from "../base/async/keyed_mutex.ts";
import { TurnBudget } from "../base/load/turn_budget.ts";
import type { Replica } from "../consensus/multiraft/replica.ts";
import type { Earmarks } from "../coordinator/jobs/earmarks/earmarks.ts";
import type { LogId } from "../consensus/raft/types.ts";
import type { PartitionMachine } from "../partition/machine.ts";
import { NO_RETENTION_LIMITS, type RetentionSettings } from "../partition/retention_plan.ts";
import type { ReplicaManifest } from "./replicas/replica_manifest.ts";
import type { RequestOf, ResponseOf } from "../protocol/method.ts";
import { TransactionParticipant } from "./produce/transaction_participant.ts";
import { ProducerOwners } from "./produce/producer_owners.ts";
import { FirstBatches } from "./produce/first_batches.ts";
import { LargeBatches } from "./produce/large_batches.ts";
import { type BatchProposal, entriesOfLarge } from "../partition/pieces.ts";
import { BatchTickets } from "./produce/batch_tickets.ts";
import { Trace } from "./monitoring/tracing.ts";
import { type PartitionIdentity, ServedReplica } from "../partition/replica/served_replica.ts";
import type { TableBytes } from "../base/load/memory_budget.ts";
import { DeferredEntries } from "./fetch/deferred_entries.ts";
import { sentence } from "../base/text/sentence.ts";
import { partitionNoun } from "../protocol/nouns.ts";

/** The handler of a method that addresses one partition. */
export type PartitionHandler<M> = (
  partition: ServedPartition,
  request: RequestOf<M>,
) => Promise<ResponseOf<M>>;

/**
 * The maximum number of searches by timestamp that may wait for the running search. Further
 * searches are refused.
 */
const MAX_WAITING_SEARCHES = 1_000;
/**
 * The maximum number of bytes that are decoded in one event-loop turn to read individual messages.
 */
const TURN_BYTES = 8 * 1024 * 1024;
/** Estimates of the heap that one item of each table takes. */
export const ITEM_BYTES = { jobId: 160, producer: 500, request: 128 } as const;

export class ServedPartition extends ServedReplica {
  /**
   * Returns the topic's compaction settings from the latest assignments, or null if it is not
   * compacted.
   */
  compaction: () => CompactionSettings | null = () => null;
  /** Whether the messages are the chunks of large values, which only coordinators may reach. */
  holdsValues = false;
  /** Returns whether the topic has the option `--until-done`, according to the latest assignments. */
  isUntilDone: () => boolean = () => false;
  /** Returns whether the topic has the option `--hold-ids`, according to the latest assignments. */
  holdsIds: () => boolean = () => false;
  /** Returns whether the topic has had a subscription, according to the latest assignments. */
  isEvent: () => boolean = () => false;
  /** Returns the topic's retention limits from the latest assignments. */
  retention: () => RetentionSettings = () => NO_RETENTION_LIMITS;
  /** Returns whether a restore is writing to the topic, according to the latest assignments. */
  isRestoring: () => boolean = () => false;
  /** Whether the managers have reported the state of its topic since the broker started. */
  isAssigned: () => boolean = () => true;
  /** Returns the earmarks of the topic's queue, or null unless this broker is its coordinator. */
  localEarmarks: () => Earmarks | null = () => null;
  /** The index of a proposed trim of finished messages while it is not committed, or 0. */
  finishedIndex = 0;
  /** The disk space that the last round of compaction needed and did not have, or 0. */
  compactionNeedsBytes = 0;
  /**
   * Serializes searches by timestamp. Each takes milliseconds, so thousands at once would block all
   * other work in the process.
   */
  readonly searches = new KeyedMutex<"time">(MAX_WAITING_SEARCHES);
  /**
   * Limits the work of reading individual messages. Each message, or the batch that contains it,
   * may be a mebibyte in size. The partitions of a broker with little memory share one budget.
   */
  budget: TurnBudget;
  readonly trace: Trace;
  readonly participant: TransactionParticipant;
  readonly batchTickets: BatchTickets;
  readonly producerOwners = new ProducerOwners(this);
  readonly largeBatches: LargeBatches;
  readonly firstBatches: FirstBatches;
  readonly deferredEntries: DeferredEntries;
  private readonly firstOffset: number;
  private isAdvancing = false;
  /** The last term in which this replica has applied an entry as the leader, and when it first did. */
  private led = { term: 0, sinceMs: Infinity };

  constructor(
    identity: PartitionIdentity & { readonly firstOffset?: number },
    readonly machine: PartitionMachine,
    replica: Replica,
    clock: Clock,
  ) {
    super(identity, replica, clock);
    this.budget = new TurnBudget(clock, TURN_BYTES);
    this.trace = new Trace(clock);
    this.participant = new TransactionParticipant(this, clock);
    this.batchTickets = new BatchTickets(this, clock);
    this.largeBatches = new LargeBatches(this, clock);
    this.firstBatches = new FirstBatches(this, clock);
    this.deferredEntries = new DeferredEntries(this, clock);
    this.firstOffset = identity.firstOffset ?? 0;
    if (this.firstOffset > 0) replica.onApplied(() => this.advanceToFirstOffset());
    const storedIndex = replica.store.lastIndex();
    let isReplaying = true;
    replica.onApplied((applied) => {
      // The last stored entries are often applied together with the first new ones.
      if (isReplaying) this.trace.recordReplayed(machine.offsetFrom(storedIndex + 1));
      isReplaying = applied <= storedIndex;
      if (!isReplaying) this.trace.recordCommitted(machine.endOffset);
      if (replica.isLeader && replica.raft.term !== this.led.term) {
        this.led = { term: replica.raft.term, sinceMs: clock.monotonicMs() };
      }
    });
    this.trace.recordReplayed(machine.endOffset);
  }

  /** The monotonic time since which this replica has led without interruption, or Infinity. */
  get leaderSinceMs(): number {
    const { replica, led } = this;
    return replica.isLeader && replica.raft.term === led.term ? led.sinceMs : Infinity;
  }

  override tableBytes(): TableBytes {
    const { ids, senderCounts, retriedDuplicateCount } = this.machine;
    const { producers } = senderCounts;
    const requests = senderCounts.requests + retriedDuplicateCount;
    return {
      job_ids: ids.size * ITEM_BYTES.jobId,
      senders: producers * ITEM_BYTES.producer + requests * ITEM_BYTES.request,
    };
  }

  override get offsetRange(): { readonly startOffset: number; readonly endOffset: number } {
    const { startOffset, endOffset } = this.machine;
    return { startOffset, endOffset };
  }

  /**
   * The offset of the first message that this replica can read. It is the state machine's start
   * offset, unless this replica has deleted more messages because its disk was full (see
   * `Retention`).
   */
  get startOffset(): number {
    const { machine, replica } = this;
    const firstIndex = replica.store.firstIndex();
    const { compactedBatches, startOffset, trimmedTo } = machine;
    if (compactedBatches.isEmpty) return Math.max(startOffset, machine.offsetFrom(firstIndex));
    // A replica that is catching up may lack entries whose messages were copied to later ones.
    if (firstIndex <= Math.max(1, trimmedTo) || !this.isCurrentLeader) return startOffset;
    const firstUncompacted = machine.offsetFrom(firstIndex);
    if (firstUncompacted > machine.offsetFrom(0)) return Math.max(startOffset, firstUncompacted);
    const lastDeleted = [...compactedBatches].findLast(({ index }) => index < firstIndex);
    return Math.max(startOffset, lastDeleted?.to ?? 0);
  }

  /** Whether this replica leads and has applied the entries of all earlier leaders. */
  get isCurrentLeader(): boolean {
    const { replica } = this;
    return replica.isLeader && replica.appliedIndex >= replica.raft.noopIndex;
  }

  /**
   * The offset ranges that were lost in unclean recoveries. In the first epoch, a gap at offset 0
   * is not a loss. It covers the offsets that a restored backup did not contain.
   */
  get lostRanges(): readonly LostRange[] {
    return this.machine.missingOffsets.filter(({ from }) => from > 0 || this.epoch > 1);
  }

  get gaps(): Gaps {
    const { lostRanges, machine: { startOffset, backups } } = this;
    const restoredTo = Math.max(backups.restoredTo, this.firstOffset);
    if (!isStartOfLaterRange(startOffset)) return { ranges: lostRanges, restoredTo };
    // A jump keeps the position within the range, so no message has preceded this start. Every earlier
    // offset therefore leads to it, however many jumps lie in between.
    return {
      ranges: [{ from: 0, to: startOffset }, ...lossesAhead(lostRanges, startOffset)],
      restoredTo: this.epoch === 1 ? Math.max(restoredTo, startOffset) : restoredTo,
    };
  }

  /** Throws `unavailable` before the first offset is set, and while a restore writes to the topic. */
  requireOpen(action: string): void {
    if (this.machine.endOffset < this.firstOffset) {
      this.advanceToFirstOffset();
      throw new TrilogError(
        "unavailable",
        sentence`Cannot ${action} ${partitionNoun(this.label)}: it is still starting`,
      );
    }
    if (!this.isRestoring()) return;
    const reason = "its topic is closed until `trilog cluster restore` has finished";
    throw new TrilogError(
      "unavailable",
      sentence`Cannot ${action} ${partitionNoun(this.label)}: ${reason}`,
    );
  }

  /** If the proposal fails, the next request or the next leader repeats it. */
  private advanceToFirstOffset(): void {
    const { firstOffset: offset, machine } = this;
    if (machine.endOffset >= offset || this.isAdvancing || !this.isCurrentLeader) return;
    this.isAdvancing = true;
    proposeBoundsCommand(this, { kind: "advance", offset }).catch(
      ignoreBecause("the next request or leader repeats it"),
    ).finally(() => this.isAdvancing = false);
  }
}

/**
 * Replicates a command and returns the partition's start and end offsets after it. Rejects if the
 * state machine refuses the command.
 */
export async function proposeBoundsCommand(
  { replica }: Pick<ServedPartition, "replica">,
  command: PartitionCommand,
): Promise<BoundsResult> {
  return boundsResponse.decode((await replica.propose(encodeCommand(command))).response);
}

/** Does the same as {@link proposeBoundsCommand} for a command whose batch may be large. */
export async function proposeBatchCommand(
  partition: Pick<ServedPartition, "replica">,
  command: Extract<BatchProposal, { kind: "place" | "restore_at" }>,
  isLarge: boolean,
): Promise<BoundsResult> {
  if (!isLarge) return await proposeBoundsCommand(partition, command);
  const { response } = await partition.replica.proposeTogether(entriesOfLarge(command));
  return boundsResponse.decode(response);
}

/** A replica on this broker's disk, which may be open or closed. */
export interface HostedReplica {
  /** The number of the replica's directory. */
  readonly number: number;
  readonly directory: string;
  manifest: ReplicaManifest;
  /** The open replica, or null if it is closed. */
  partition: ServedReplica | null;
  /**
   * The point in the log after which a replica that was closed as corrupt may rejoin its Raft group
   * (see `rebuilding.ts`). The value is undefined until the group has removed the corrupt replica.
   */
  grantedFence?: LogId;
}
