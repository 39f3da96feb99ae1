/**
 * This module implements the transaction coordinator of one coordinator partition, for one term as
 * leader. It starts by resending the outcomes of ended transactions, because it does not know which
 * participants have received them.
 *
 * A participant is a partition that a transaction writes to. A transaction has ended once its
 * commit or abort decision is in the log. It is closed once all participants have acknowledged that
 * outcome.
 */

import { logFailure } from "../../base/logging/failure_log.ts";
import { ChangeNotifier } from "../../base/async/change_notifier.ts";
import { errorToWire, toTrilogError, TrilogError } from "../../base/errors.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import { every, type PeriodicTask, whileNeeded } from "../../base/async/periodic.ts";
import type { Random } from "../../base/prng.ts";
import { FIRST_KAFKA_PRODUCER_ID } from "../../protocol/batch/batch_header.ts";
import { encodeCommand as encodeClaim, groupResponse } from "../../partition/commands.ts";
import type { PartitionRef } from "../../protocol/coordinators.ts";
import {
  type ProducerIdentity,
  STALE_TRANSACTION_MS,
  type TicketRequest,
  type TransactionalOffset,
  type TransactionOffsetsRequest,
} from "../../protocol/transactional_ids.ts";
import type { EndedTransaction } from "../../protocol/transactions.ts";
import { COORDINATOR_PARTITIONS } from "../../protocol/jobs/work.ts";
import { type CommandOf, type CoordinatorCommand } from "../commands.ts";
import { CommitBarrier } from "./commit_barrier.ts";
import { holdOffsetsResponse } from "./pending_offsets.ts";
import { replicate } from "../leadership.ts";
import { Markers, type MarkersOptions } from "./markers.ts";
import { CLASSIC_GROUP_MEMBER } from "../consumer_groups/membership_state.ts";
import { identityResponse, isSame, notClosedError, type Transaction } from "./machine.ts";
import { sentence } from "../../base/text/sentence.ts";
import { groupNoun, THIS_GROUP } from "../../protocol/nouns.ts";

export interface TransactionCoordinatorOptions extends MarkersOptions {
  readonly random: Random;
  /** Resolves when this coordinator partition has imported the partition's committed offsets. */
  readonly ensureImported: (partitionRef: PartitionRef) => Promise<void>;
  /**
   * Asks the producer's coordinator for the outcome of the producer's transaction. Returns null if
   * the transaction is still open and this coordinator partition is one of its participants.
   */
  readonly outcomeOf: (producer: ProducerIdentity) => Promise<EndedTransaction | null>;
}

type InitProducerRequest = Pick<
  CommandOf<"begin_producer">,
  "id" | "user" | "timeoutMs" | "former"
>;
type EndTransactionRequest =
  & ProducerIdentity
  & TicketRequest
  & Pick<CommandOf<"end_transaction">, "id" | "commit">;
type PendingOffsetsRequest =
  & ProducerIdentity
  & Pick<TransactionOffsetsRequest, "group" | "offsets" | "ticket" | "memberId">;

/** How long a request waits for the previous transaction of its id to be closed. */
const CLOSE_WAIT_MS = 1_000;
/** The interval at which the coordinator aborts timed-out transactions and records closed ones. */
const CHECK_INTERVAL_MS = 1_000;
const MAX_CLOSED_PER_ENTRY = 1_000;

export class TransactionCoordinator {
  /** The barrier that every commit passes through, so that a backup can delay commits. */
  readonly commits: CommitBarrier;
  private readonly markers: Markers;
  /**
   * For each producer with pending offsets, the time since which this leader has received no new
   * offset from that producer, and no confirmation that its transaction is open.
   */
  private idleSince = new Map<number, number>();
  /**
   * The ids whose outcome is being sent to the participants, with the log index of the decision and
   * the Raft group ids of the participants that have not acknowledged it.
   */
  private readonly closing = new Map<string, { index: number; waiting: Set<string> }>();
  /**
   * The ids whose outcome all participants have acknowledged, but for which the log does not record
   * that yet.
   */
  private readonly closed = new Map<string, number>();
  private readonly changes: ChangeNotifier;
  private readonly checkTimer: PeriodicTask;
  private readonly leaderSinceMs: number;
  private isRecordingClosed = false;

  constructor(private readonly options: TransactionCoordinatorOptions) {
    const { clock, machine, logTimeMs } = options;
    this.markers = new Markers(options);
    this.commits = new CommitBarrier(options, this.isDelivered.bind(this));
    this.changes = new ChangeNotifier(clock);
    this.leaderSinceMs = logTimeMs();
    const isBusy = () =>
      this.closed.size > 0 || machine.transactions.unfinished.length > 0 ||
      machine.pendingOffsets.producers.length > 0;
    this.checkTimer = every(clock, whileNeeded(CHECK_INTERVAL_MS, isBusy), () => this.check());
    for (const transaction of machine.transactions.unfinished) this.sendOutcome(transaction);
  }

  stop(): void {
    this.checkTimer.cancel();
    this.commits.leases.stop();
    this.changes.release();
  }

  /** Fences the id's previous producer, and aborts its open transaction. */
  async begin({ id, former, ...begin }: InitProducerRequest): Promise<ProducerIdentity> {
    const { transactions } = this.options.machine;
    transactions.requireFormer(id, former);
    const existing = transactions.get(id);
    if (existing?.state === "open") {
      // A delayed copy of the request that assigned this epoch must not abort its transaction.
      const { producerId, producerEpoch } = existing;
      if (former !== null && isSame(existing.former, former)) return { producerId, producerEpoch };
      await this.abort(existing);
    }
    const closed = await this.whenClosed(id);
    const fresh = this.newProducerId();
    // The abort above has bumped the epoch. The state machine still accepts `former`, the
    // producer's identity before the abort.
    return await this.change({ kind: "begin_producer", id, former, ...begin, fresh, closed });
  }

  async join(
    id: string,
    { producerId, producerEpoch, ticket = null }: ProducerIdentity & TicketRequest,
    partitionRefs: readonly PartitionRef[],
  ): Promise<void> {
    const closed = await this.whenClosed(id);
    const command = { id, producerId, producerEpoch, partitionRefs, closed, ticket };
    await this.change({ kind: "join_transaction", ...command });
    this.checkTimer.reschedule();
  }

  /**
   * Adds a partition to the producer's open transaction if that includes a partition of the same
   * name in another Raft group. Producers add partitions by name, and the cached metadata that
   * resolved the name may have described a deleted topic. If the transaction ends meanwhile, the
   * state machine refuses the command, because it names no closed transaction.
   */
  async joinRecreated(producer: ProducerIdentity, partitionRef: PartitionRef): Promise<void> {
    const { producerId, producerEpoch } = producer;
    const existing = this.options.machine.transactions.ofProducer(producerId);
    if (existing?.state !== "open" || existing.producerEpoch !== producerEpoch) return;
    const namesakes = existing.partitionRefs.filter(({ topic, partition }) =>
      topic === partitionRef.topic && partition === partitionRef.partition
    );
    const isMissing = namesakes.every(({ raftGroupId }) =>
      raftGroupId !== partitionRef.raftGroupId
    );
    if (namesakes.length === 0 || !isMissing) return;
    const command = { id: existing.id, producerId, producerEpoch, closed: null, ticket: null };
    await this.change({ kind: "join_transaction", ...command, partitionRefs: [partitionRef] });
  }

  /** Commits or aborts a transaction. If `renew` is true, the producer gets a new epoch. */
  async end(
    { id, ticket = null, ...end }: EndTransactionRequest,
    renew: boolean,
  ): Promise<ProducerIdentity> {
    const fresh = renew ? this.newProducerId() : null;
    const next = await this.change({ kind: "end_transaction", id, ...end, fresh, ticket });
    const existing = this.options.machine.transactions.get(id);
    if (existing !== undefined) this.sendOutcome(existing);
    return next;
  }

  /** Stores offsets until their transaction ends. Returns an error or null for each offset. */
  async holdOffsets(request: PendingOffsetsRequest): Promise<Packable[]> {
    const { group, offsets, producerId, producerEpoch, ticket = null, memberId = null } = request;
    const { machine: { pendingOffsets }, ensureImported, outcomeOf } = this.options;
    // An outcome query that is in flight may concern the producer's previous transaction. Deleting
    // this entry makes `queryOutcome` ignore the response.
    this.idleSince.delete(producerId);
    await Promise.all(offsets.map(({ partitionRef }) => ensureImported(partitionRef)));
    const producer = { producerId, producerEpoch };
    const lastDecision = pendingOffsets.decisionOf(producerId);
    if (!pendingOffsets.isOpen(producer) && await outcomeOf(producer) !== null) {
      const reason =
        sentence`producer ${producerId} has no open transaction that includes the ${THIS_GROUP}`;
      throw new TrilogError(
        "no_transaction",
        sentence`Cannot commit offsets of ${groupNoun(group)}: ${reason}`,
      );
    }
    const commandFields = {
      known: lastDecision,
      group,
      offsets: offsets.map((offset) => withClaim(group, offset)),
    };
    const response = await this.run({
      kind: "hold_offsets",
      ...producer,
      ...commandFields,
      ticket,
      memberId,
    });
    this.checkTimer.reschedule();
    return holdOffsetsResponse.decode(response).map(refusalOf);
  }

  /** Applies the outcomes of transactions in which this coordinator partition is a participant. */
  async close(ended: readonly EndedTransaction[]): Promise<void> {
    await this.run({ kind: "close_transactions", ended });
  }

  /**
   * Waits until the id's last transaction is closed, and returns the log index of its decision, or
   * null if none is outstanding. Throws `unavailable` on a timeout.
   */
  private async whenClosed(id: string): Promise<number | null> {
    const { transactions } = this.options.machine;
    const decisionIndex = () => {
      const existing = transactions.get(id);
      return existing?.state === "ended" ? existing.ended!.decision.index : null;
    };
    const isClosed = () => decisionIndex() === null || this.closed.get(id) === decisionIndex();
    if (!isClosed()) await this.changes.wait(isClosed, CLOSE_WAIT_MS);
    if (!isClosed()) throw notClosedError(id);
    return decisionIndex();
  }

  /** Sends the outcome of an ended transaction to all its participants. */
  private sendOutcome({ id, state, partitionRefs, ended }: Transaction): void {
    if (state !== "ended") return;
    const { index } = ended!.decision;
    if (this.closing.get(id)?.index === index || this.closed.get(id) === index) return;
    const waiting = new Set(partitionRefs.map(({ raftGroupId }) => raftGroupId));
    this.closing.set(id, { index, waiting });
    const acknowledgements = partitionRefs.map((partitionRef) =>
      this.markers.send(partitionRef, ended!).then(() => waiting.delete(partitionRef.raftGroupId))
    );
    void Promise.all(acknowledgements).then(() => {
      this.closing.delete(id);
      this.closed.set(id, index);
      this.changes.notify();
    });
  }

  private isDelivered(id: string, index: number, omitted: ReadonlySet<string>): boolean {
    if (this.closed.get(id) === index) return true;
    const closing = this.closing.get(id);
    return closing?.index === index && closing.waiting.isSubsetOf(omitted);
  }

  private async abort({ id, producerId, producerEpoch }: Transaction): Promise<void> {
    await this.end({ id, producerId, producerEpoch, commit: false }, true);
  }

  private check(): void {
    const { machine: { transactions }, isOver, logTimeMs, time } = this.options;
    if (isOver()) return;
    const nowMs = logTimeMs();
    this.checkStalePendingOffsets(nowMs);
    for (const transaction of transactions.unfinished) {
      const { state, sinceMs, timeoutMs } = transaction;
      // The timeout restarts after a leader change, because the producer may need time to find the
      // new leader.
      const startedMs = time.clusterSteps.corrected(Math.max(sinceMs, this.leaderSinceMs));
      const isTimedOut = nowMs - startedMs > timeoutMs;
      // The abort may fail because the transaction ends at the same moment.
      if (state === "open" && isTimedOut) {
        this.abort(transaction).catch(
          logFailure(this.options.logger, "cannot abort a transaction that has timed out"),
        );
      } else {
        // The outcome of an ended transaction may not have been sent yet, because the proposal of
        // its decision can be committed and still appear to fail.
        this.sendOutcome(transaction);
      }
    }
    if (this.closed.size > 0 && !this.isRecordingClosed) void this.recordClosed();
  }

  /**
   * Queries the outcome for offsets that have been pending for too long. An unclean recovery of
   * this partition or of the producer's coordinator may have lost the end of their transaction, and
   * the group would then wait forever.
   */
  private checkStalePendingOffsets(nowMs: number): void {
    const previousIdleSince = this.idleSince;
    this.idleSince = new Map();
    for (const producer of this.options.machine.pendingOffsets.producers) {
      const sinceMs = previousIdleSince.get(producer.producerId) ?? nowMs;
      this.idleSince.set(producer.producerId, sinceMs);
      // A failed query is retried at the next check.
      if (nowMs - sinceMs > STALE_TRANSACTION_MS) {
        this.queryOutcome(producer, sinceMs).catch(
          logFailure(this.options.logger, "cannot look up the outcome of a transaction"),
        );
      }
    }
  }

  private async queryOutcome(producer: ProducerIdentity, sinceMs: number): Promise<void> {
    const ended = await this.options.outcomeOf(producer);
    // There must be no await between this check and the proposal.
    const isStillIdle = this.idleSince.get(producer.producerId) === sinceMs;
    if (!isStillIdle) return;
    if (ended === null) this.idleSince.delete(producer.producerId);
    else await this.close([ended]);
  }

  private async recordClosed(): Promise<void> {
    this.isRecordingClosed = true;
    const batch = [...this.closed].slice(0, MAX_CLOSED_PER_ENTRY);
    try {
      const closed = batch.map(([id, index]) => ({ id, index }));
      await this.run({ kind: "closed_transactions", closed });
      for (const [id, index] of batch) if (this.closed.get(id) === index) this.closed.delete(id);
    } catch (thrown) {
      // The next check retries, or the next leader sends the outcome again.
      logFailure(this.options.logger, "cannot record closed transactions")(thrown);
    }
    this.isRecordingClosed = false;
  }

  /** Returns a new random producer id, which encodes the number of this coordinator partition. */
  private newProducerId(): number {
    const { random, coordinatorPartition } = this.options;
    const number = random.below(2 ** 21) * 2 ** 26 + random.below(2 ** 26);
    return FIRST_KAFKA_PRODUCER_ID + number * COORDINATOR_PARTITIONS + coordinatorPartition;
  }

  private async change(command: CoordinatorCommand): Promise<ProducerIdentity> {
    return identityResponse.decode(await this.run(command));
  }

  private run(command: CoordinatorCommand): Promise<Packable> {
    const deposedMessage = "Cannot update the transaction: another broker is now its coordinator";
    return replicate(this.options, command, deposedMessage);
  }
}

function withClaim(
  group: string,
  { partitionRef: { raftGroupId }, born, generation, member, ...fields }: TransactionalOffset,
): CommandOf<"hold_offsets">["offsets"][number] {
  const claimant = { born, generation, member: member || CLASSIC_GROUP_MEMBER };
  const claim = encodeClaim({ kind: "claim", group, ...claimant });
  return { raftGroupId, claim, ...fields };
}

/**
 * Returns the encoded error in the response to a claim, or null if the claim succeeded. In a claim,
 * a group member states that it owns the partition whose offset it commits.
 */
function refusalOf(response: Packable): Packable {
  try {
    groupResponse.decode(response);
    return null;
  } catch (thrown) {
    return errorToWire(toTrilogError(thrown));
  }
}
