/**
 * This module implements a partition leader's part in transactions. It tracks which transactions
 * may write to the partition, and appends their outcomes to the log.
 *
 * A delayed batch must not open a transaction that no coordinator will ever end. Before the leader
 * accepts the first batch of a transaction, it therefore asks the coordinator whether the partition
 * belongs to that transaction (compare KIP-890). The response is valid until the transaction ends
 * or the Raft term changes. A new leader asks again.
 */

import type { Clock } from "../../base/time/clock.ts";
import { TrilogError } from "../../base/errors.ts";
import type { Replica } from "../../consensus/multiraft/replica.ts";
import type { BatchHeader } from "../../protocol/batch/batch_header.ts";
import { NotInTransaction } from "../../protocol/batch/varint.ts";
import {
  boundsResponse,
  encodeCommand,
  type EndedTransaction,
  MAX_ENDED_PER_COMMAND,
} from "../../partition/commands.ts";
import type { PartitionMachine } from "../../partition/machine.ts";
import { type OpenTransaction, requireCurrentEpoch } from "../../partition/transactions.ts";
import type { PartitionRef } from "../../protocol/mod.ts";
import { MAX_TRANSACTION_MS, STALE_TRANSACTION_MS } from "../../protocol/transactional_ids.ts";
import type {
  StatusQuery,
  StatusResponse,
} from "../../coordinator/transactions/transaction_status.ts";
import { sentence } from "../../base/text/sentence.ts";
import { partitionNoun } from "../../protocol/nouns.ts";

/** The operations of the transaction coordinators that a partition leader uses. */
export interface Coordinators {
  verifyPartition(query: StatusQuery): Promise<StatusResponse>;
}

const NO_COORDINATORS: Coordinators = {
  verifyPartition: () =>
    Promise.reject(
      new TrilogError(
        "unavailable",
        "Cannot verify the transaction: no transaction coordinators are available",
      ),
    ),
};

/** The members of a partition that this module uses. */
interface Participant extends PartitionRef {
  readonly label: string;
  readonly machine: PartitionMachine;
  readonly replica: Replica;
  requireLeader(action: string): void;
}

/** A query to a coordinator about one producer's transaction. */
interface Verification {
  readonly epoch: number;
  done: Promise<string | null>;
  /** Whether a transaction of the producer ended while the query was in flight. */
  isOutdated: boolean;
}

export class TransactionParticipant {
  coordinators = NO_COORDINATORS;
  /** The transactions that have been verified in the current term, by producer id. */
  private readonly verified = new Map<number, Verification>();
  private readonly pending = new Map<number, Verification>();
  private term = 0;
  /**
   * The last term in which the state machine is known to have applied all entries of earlier terms.
   */
  private caughtUpTerm = 0;
  /** The transaction outcomes that arrived in the current event-loop turn. */
  private outcomes: EndedTransaction[] = [];
  private pendingWrite: Promise<void> | null = null;
  private isChecking = false;
  /** The age at which each transaction was last confirmed to be open. */
  private readonly confirmedAgesMs = new WeakMap<OpenTransaction, number>();

  constructor(private readonly partition: Participant, private readonly clock: Clock) {}

  /**
   * Returns null for a batch that is not transactional. Otherwise returns a promise that resolves
   * with the owner of the transactional id when the batch may be appended, or rejects with {@link NotInTransaction}. The promises for one
   * producer's batches resolve in the order in which the batches arrived.
   */
  verify(header: BatchHeader): Promise<string | null> | null {
    const { producerId, producerEpoch: epoch, isTransactional } = header;
    if (!isTransactional) return null;
    // The epoch is checked first, so that a replaced producer gets `producer_fenced`, an error that
    // clients know how to handle.
    this.partition.machine.transactions.requireEpoch(header);
    this.resetOnNewTerm();
    const pending = this.pending.get(producerId);
    if (pending?.epoch === epoch) return pending.done;
    // Earlier batches that waited for the response may not have resumed yet. Returning the same
    // promise keeps this batch behind them.
    const verified = this.verified.get(producerId);
    if (verified?.epoch === epoch) return verified.done;
    const verification: Verification = { epoch, done: Promise.resolve(null), isOutdated: false };
    this.pending.set(producerId, verification);
    return verification.done = this.verifyWithCoordinator(header, verification).finally(() => {
      if (this.pending.get(producerId) === verification) this.pending.delete(producerId);
    });
  }

  /**
   * Appends the outcomes of transactions to the log, and resolves when they are committed. Outcomes
   * that arrive in the same event-loop turn share one entry.
   */
  async close(ended: readonly EndedTransaction[]): Promise<void> {
    const { partition, clock } = this;
    partition.requireLeader("close transactions of");
    const newOutcomes = ended.filter((outcome) =>
      !partition.machine.transactions.hasDecision(outcome)
    );
    if (newOutcomes.length === 0) return;
    for (const { producerId } of newOutcomes) this.invalidate(producerId);
    this.outcomes.push(...newOutcomes);
    this.pendingWrite ??= new Promise<void>((resolve) => clock.nextTurn(resolve)).then(() => {
      this.pendingWrite = null;
      return this.write(this.outcomes.splice(0));
    });
    await this.pendingWrite;
  }

  /**
   * Asks the coordinators about transactions that have been open for a long time, because an
   * unclean recovery may have lost their outcomes. A failed query is repeated by the next call. A
   * transaction that is still open is queried again at twice its age, so long ones cost little.
   */
  async resolveStale(): Promise<void> {
    const { machine, replica } = this.partition;
    if (this.isChecking || !replica.isLeader) return;
    const nowMs = replica.logTimeMs();
    const stale = [...machine.transactions.open].filter((one) =>
      nowMs - one.timeMs > Math.max(STALE_TRANSACTION_MS, 2 * (this.confirmedAgesMs.get(one) ?? 0))
    );
    if (stale.length === 0) return;
    this.isChecking = true;
    try {
      for (const transaction of stale) {
        const { producerId, producerEpoch, firstOffset, timeMs } = transaction;
        const { ended } = await this.queryCoordinator(producerId, producerEpoch);
        if (ended === null) {
          this.confirmedAgesMs.set(transaction, Math.min(nowMs - timeMs, MAX_TRANSACTION_MS / 2));
          continue;
        }
        this.invalidate(producerId);
        // The offset restricts the command to this transaction. The transaction's outcome may have
        // arrived meanwhile, and the producer may have begun another transaction.
        await this.write([ended], firstOffset);
      }
    } catch (thrown) {
      if (!(thrown instanceof TrilogError)) throw thrown;
    } finally {
      this.isChecking = false;
    }
  }

  private async verifyWithCoordinator(
    header: BatchHeader,
    verification: Verification,
  ): Promise<string | null> {
    const { producerId, producerEpoch } = header;
    const { replica, label } = this.partition;
    const { term } = replica.raft;
    // After verification, a batch is checked against the producer's last abort in the state machine
    // (see `batch_tickets.ts`). The state machine must therefore have applied all entries of the
    // previous leader.
    if (term !== this.caughtUpTerm) {
      await replica.readBarrier();
      this.caughtUpTerm = term;
    }
    let response: StatusResponse;
    do {
      verification.isOutdated = false;
      response = await this.queryCoordinator(producerId, producerEpoch);
    } while (response.open && verification.isOutdated);
    this.partition.requireLeader("produce to");
    // The coordinator may have fenced the producer before the outcome has reached this partition.
    requireCurrentEpoch(producerId, producerEpoch, response.ended?.producerEpoch ?? producerEpoch);
    if (!response.open) throw new NotInTransaction(label, producerId, producerEpoch);
    if (replica.raft.term !== term) {
      throw new TrilogError(
        "not_leader",
        sentence`Cannot produce to ${partitionNoun(label)}: the partition's leader has changed`,
      );
    }
    this.resetOnNewTerm();
    this.verified.set(producerId, verification);
    return response.owner;
  }

  private queryCoordinator(producerId: number, producerEpoch: number): Promise<StatusResponse> {
    const { topic, partition, raftGroupId } = this.partition;
    const partitionRef = { topic, partition, raftGroupId };
    return this.coordinators.verifyPartition({ producerId, producerEpoch, partitionRef });
  }

  private resetOnNewTerm(): void {
    const { term } = this.partition.replica.raft;
    if (term === this.term) return;
    this.term = term;
    this.verified.clear();
  }

  /** Discards the verification of a producer, so that its next batch is verified again. */
  private invalidate(producerId: number): void {
    this.verified.delete(producerId);
    const pending = this.pending.get(producerId);
    if (pending !== undefined) pending.isOutdated = true;
  }

  private async write(
    ended: readonly EndedTransaction[],
    beganAt: number | null = null,
  ): Promise<void> {
    const { replica } = this.partition;
    for (let at = 0; at < ended.length; at += MAX_ENDED_PER_COMMAND) {
      const chunk = ended.slice(at, at + MAX_ENDED_PER_COMMAND);
      const command = encodeCommand({ kind: "close", ended: chunk, beganAt });
      boundsResponse.decode((await replica.propose(command)).response);
    }
  }
}
