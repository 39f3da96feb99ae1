/**
 * This module records the writes of every transaction and the outcome that was reported to its
 * program. It checks what readers see and the offsets of groups against that record. The ledger of
 * messages then checks that each committed transaction is stored completely, and once.
 */

import { COORDINATOR_TOPIC } from "../../../../../../protocol/mod.ts";
import type { ExcuseName } from "../../../excuses.ts";
import type { Loss } from "../../../history.ts";
import type { Message, Sending } from "../../../messages.ts";
import type { MixWorld } from "../../../world.ts";
import { INPUT, OUTPUT } from "./settings.ts";

/** A consumer group's progress in one partition, as a transaction commits it. */
export interface Progress {
  /** The group and the partition. See {@link offsetKeyOf}. */
  readonly offsetKey: string;
  /** The first input offset that the transaction processed, or null if it reads no input. */
  readonly from: number | null;
  readonly offset: number;
}

export interface RecordedTransaction {
  readonly name: string;
  /** The time at which the process of its program started. */
  readonly sinceMs: number;
  readonly progress: Progress | null;
  readonly messages: Message[];
  readonly sending: Sending;
  /** It is `unknown` if the program has requested the commit but has received no result. */
  outcome: "open" | "unknown" | "committed" | "aborted";
  /** Whether a reader has seen one of its messages. */
  wasRead: boolean;
}

/** Returns the key of a group's committed offset in one partition of the input. */
export function offsetKeyOf(group: string, partition: number): string {
  return `${group}/${partition}`;
}

function mayBeCommitted({ outcome }: RecordedTransaction): boolean {
  return outcome === "unknown" || outcome === "committed";
}

/** Returns whether a loss may undo an abort. A salvage of the output aborts what it has cut. */
export function mayUndoAbort({ topic, excuse }: Loss): boolean {
  return topic === COORDINATOR_TOPIC || (topic === OUTPUT && excuse === "unclean_recovery");
}

export class TransactionLedger {
  /** The latest committed offsets, by group and partition. */
  readonly offsets = new Map<string, number>();
  /** Whether a client has met a timeout or a change of leader. */
  private hasClientFailed = false;
  private readonly transactions: RecordedTransaction[] = [];
  private readonly owners = new Map<Message, RecordedTransaction>();

  constructor(private readonly world: MixWorld, private readonly isCompacted: boolean) {}

  get isUndisturbed(): boolean {
    const { isDisturbed, history: { periods } } = this.world;
    return !this.hasClientFailed && !isDisturbed && periods.length === 0 && !this.hasFewIds;
  }

  /** The reason why committed offsets may have been undone, or null if there is none. */
  get excuseForOffsets(): ExcuseName | null {
    const matches = ({ topic }: Loss) => [null, INPUT, COORDINATOR_TOPIC].includes(topic);
    return this.world.history.lossSince(0, matches)?.excuse ?? null;
  }

  private get hasFewIds(): boolean {
    return this.world.plan.cluster.limits?.transactionalIds !== undefined;
  }

  recordDisturbance(): void {
    this.hasClientFailed = true;
  }

  begin(program: string, sinceMs: number, progress: Progress | null): RecordedTransaction {
    const transaction: RecordedTransaction = {
      name: `${program}-${this.transactions.length}`,
      sinceMs,
      progress,
      messages: [],
      sending: { startMs: this.world.nowMs, effectUntilMs: Infinity, outcome: "unknown" },
      outcome: "open",
      wasRead: false,
    };
    this.transactions.push(transaction);
    return transaction;
  }

  /** Half of the messages share a few keys, and the others can never be removed by compaction. */
  newMessage(transaction: RecordedTransaction, partition: number, bytes = 0): Message {
    const { size } = this.owners;
    const key = `k${partition}-${size % 2 === 0 ? size % 6 : size}`;
    const message = this.world.messages.create(OUTPUT, transaction.sending, { key, bytes });
    transaction.messages.push(message);
    this.owners.set(message, transaction);
    return message;
  }

  recordCommitted(transaction: RecordedTransaction): void {
    transaction.outcome = "committed";
    transaction.sending.effectUntilMs = this.world.nowMs;
    this.world.operations.add("acknowledged");
    this.world.operations.add("transactions");
  }

  recordAborted(transaction: RecordedTransaction): void {
    transaction.outcome = "aborted";
    this.world.operations.add("aborted");
    if (transaction.wasRead) this.requireCommitted(transaction, transaction.messages[0]);
  }

  /** Records what a reader of committed messages has seen. */
  recordRead(partition: number, offset: number, body: Uint8Array | null): void {
    const message = this.world.messages.identify(body);
    const transaction = message && this.owners.get(message);
    if (!transaction) return;
    this.world.operations.add("reads");
    message.address ??= { partition, offset };
    transaction.wasRead = true;
    this.requireCommitted(transaction, message);
  }

  /** Records the committed offset that the group's coordinator currently has. */
  recordOffset(offsetKey: string, offset: number): void {
    const before = this.offsets.get(offsetKey) ?? -1;
    if (offset === before) return;
    this.offsets.set(offsetKey, offset);
    this.requireOfOffsets(
      offset > before,
      "The offset that transactions commit never decreases",
      `that of ${offsetKey} fell from ${before} to ${offset}`,
    );
    this.requireOfOffsets(
      this.transactions.some((one) =>
        mayBeCommitted(one) && one.progress?.offsetKey === offsetKey &&
        one.progress.offset === offset
      ),
      "Only a committed transaction changes an offset",
      `${offsetKey} has offset ${offset}, which no transaction committed`,
    );
  }

  /** Checks a property that Kafka, too, has only while the cluster and the network are healthy. */
  requireWhileUndisturbed(holds: boolean, excuse: ExcuseName, evidence: string): void {
    if (holds) return;
    const promise = "A healthy cluster gives a Kafka producer no harmful response";
    this.world.judge.requireExcuse(this.isUndisturbed ? null : excuse, promise, () => evidence);
  }

  /** Checks a property that rests on what the servers remember of a producer since `sinceMs`. */
  requireOfProducer(holds: boolean, sinceMs: number, promise: string, evidence: string): void {
    if (holds) return;
    const matches = ({ topic }: Loss) => topic === OUTPUT || topic === COORDINATOR_TOPIC;
    const excuse = this.world.history.lossSince(sinceMs, matches)?.excuse ??
      (this.hasFewIds ? "forgotten_transactional_id" : null);
    this.world.judge.requireExcuse(excuse, promise, () => evidence);
  }

  /** Call it after every transaction has ended, and all of the output has been read. */
  audit(): void {
    const committed = this.transactions
      .filter((one) => one.outcome === "committed" || (one.wasRead && mayBeCommitted(one)));
    for (const transaction of this.transactions) {
      const { sending, messages, sinceMs } = transaction;
      if (committed.includes(transaction)) sending.outcome = "done";
      else if (
        !mayBeCommitted(transaction) &&
        !this.world.judge.accepts(this.mayBeUndone(transaction) && "partial_transaction")
      ) {
        sending.outcome = "refused";
      }
      // A participant may learn the outcome long after the program, and may lose it until then.
      const mayLose = (loss: Loss) =>
        loss.topic === COORDINATOR_TOPIC || (loss.topic === OUTPUT && loss.fromMs > 0) ||
        (loss.topic === OUTPUT && loss.excuse === "salvage" && loss.offsets === undefined);
      const loss = this.world.history.lossSince(sending.startMs, mayLose) ??
        this.world.history.lossSince(sinceMs, mayUndoAbort);
      for (const message of messages) message.mayBeMissing = loss?.excuse ?? null;
    }
    this.auditOffsets(committed.flatMap(({ progress }) => progress ?? []));
  }

  private mayBeUndone({ sinceMs }: RecordedTransaction): Loss | null {
    return this.world.history.lossSince(sinceMs, mayUndoAbort);
  }

  private requireCommitted(transaction: RecordedTransaction, { id }: Message): void {
    if (mayBeCommitted(transaction)) return;
    const { name, outcome, sinceMs } = transaction;
    const isCoordinator = ({ topic }: Loss) => topic === COORDINATOR_TOPIC;
    const loss = outcome === "open"
      ? this.world.history.lossSince(sinceMs, isCoordinator)
      : this.mayBeUndone(transaction);
    this.world.judge.requireExcuse(
      loss && "partial_transaction",
      "Readers receive only committed messages",
      () => `${id} was read, although its transaction ${name} is ${outcome}`,
    );
  }

  private requireOfOffsets(holds: boolean, promise: string, evidence: string): void {
    if (!holds) this.world.judge.requireExcuse(this.excuseForOffsets, promise, () => evidence);
  }

  /**
   * Checks that each input message was processed once, and that each committed offset is that of
   * the last committed transaction.
   */
  private auditOffsets(committed: Progress[]): void {
    const { messages, history } = this.world;
    // A transaction with an unknown outcome leaves no trace if its messages have been deleted.
    const mayHide = this.isCompacted || messages.mayHaveExpired(OUTPUT, 0) ||
      history.losses.some(({ topic }) => topic === OUTPUT);
    const mayBeHidden = (offsetKey: string, offset: number) =>
      mayHide &&
      this.transactions.some(({ outcome, progress }) =>
        outcome === "unknown" && progress?.offsetKey === offsetKey && progress.offset === offset
      ) && this.world.judge.accepts("traceless_transaction");
    const ends = new Map([...this.offsets.keys()].map((offsetKey) => [offsetKey, 0]));
    for (const { offsetKey, from, offset } of committed.sort((a, b) => a.offset - b.offset)) {
      const end = ends.get(offsetKey) ?? 0;
      this.requireOfOffsets(
        from === null || from === end ||
          (from > end &&
            (mayBeHidden(offsetKey, from) ||
              this.world.judge.accepts(messages.mayHaveExpired(INPUT, 0) && "retention"))),
        "Transactions process each input message exactly once",
        `${offsetKey} was processed up to ${end}, and then from ${from} on`,
      );
      ends.set(offsetKey, offset);
    }
    for (const [offsetKey, end] of ends) {
      const offset = this.offsets.get(offsetKey) ?? -1;
      this.requireOfOffsets(
        offset === end || (offset > end && mayBeHidden(offsetKey, offset)),
        "A transaction commits its offsets together with its messages",
        `${offsetKey} has offset ${offset}, but transactions committed ${end}`,
      );
    }
  }
}
