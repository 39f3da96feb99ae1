/**
 * This module defines the programs that call `client.transaction`. A successor process may start
 * while the previous process of a program is still alive. The previous process is then a zombie,
 * which attempts a few more transactions before it exits.
 */

import { sleep } from "../../../base/clock.ts";
import { toTrilogError, TrilogError } from "../../../base/errors.ts";
import type { Transaction } from "../../../queue/client/transaction.ts";
import type { TransactionOptions } from "../../../queue/client/transactions.ts";
import { ClientProcess } from "../deployment/clients.ts";
import { offsetKeyOf, type Progress, type RecordedTransaction } from "./ledger.ts";
import { INPUT, OUTPUT, PARTITIONS } from "./options.ts";
import { MAX_THINK_TIME_MS, Program } from "./program.ts";

/** The number of messages in each partition of the input. */
export const INPUT_MESSAGES = 300;
const ZOMBIE_TRANSACTIONS = 4;
/**
 * A large message value. Three such messages fill a batch, so the library sends it before the
 * transaction's callback returns.
 */
const LARGE_VALUE = "x".repeat(24 * 1024);

/** One process of a program. */
class Incarnation extends ClientProcess {
  /** Whether the process has begun a transaction with the program's transactional id. */
  hasId = false;
  /**
   * Whether a successor had taken over the transactional id before this process began its latest
   * transaction.
   */
  isSuperseded = false;
  /** Whether the library has reported that the process is permanently fenced. */
  isFenced = false;
  transactionsLeft = Infinity;

  get shouldExit(): boolean {
    return this.isFenced || this.transactionsLeft <= 0;
  }
}

abstract class LibraryProgram extends Program {
  readonly speaksKafka = false;
  protected readonly id = `id-${this.name}`;
  /** Whether some of its transactions use {@link id}. */
  protected abstract readonly usesId: boolean;
  /** The fraction of its transactions that have large messages. */
  private readonly largeFraction = this.random.pick([0, 0.03, 0.15]);
  /** The number of unfinished transactions in all its processes. */
  protected running = 0;
  /** The processes of the program, in the order in which they started. */
  private readonly incarnations: Incarnation[] = [];

  protected abstract run(incarnation: Incarnation): Promise<void>;

  start(): void {
    const incarnation = new Incarnation(this.deployment, this.name, this.random.fork());
    this.incarnations.push(incarnation);
    this.supervise(
      this.run(incarnation).then(() => {
        incarnation.process.kill();
        // If a delayed duplicate of a process's first request to begin a transaction arrives, that
        // duplicate fences the current owner of the transactional id. A supervisor then restarts
        // the program.
        if (incarnation.isFenced && incarnation === this.incarnations.at(-1)) this.start();
      }),
    );
  }

  override startSuccessor(pauseMs: number): boolean {
    const zombie = this.incarnations.at(-1);
    // A process that has never used the transactional id could legitimately take the id from its
    // successor. No successor is started for such a process.
    if (zombie === undefined || (this.usesId && !zombie.hasId)) return false;
    zombie.transactionsLeft = ZOMBIE_TRANSACTIONS;
    zombie.process.pause();
    this.deployment.scheduler.after(pauseMs, `resume ${this.name}`, () => zombie.process.resume());
    this.start();
    return true;
  }

  /** Runs one transaction, and resolves with whether it was committed. */
  protected async transact(
    incarnation: Incarnation,
    options: TransactionOptions,
    progress: Progress | null = null,
  ): Promise<boolean> {
    const { ledger, name } = this;
    const recorded = ledger.begin(name, progress);
    const hasTransactionalId = options.id !== undefined;
    const mustFail = hasTransactionalId && incarnation.isSuperseded;
    let wasCalled = false;
    this.running += 1;
    incarnation.transactionsLeft -= 1;
    try {
      await incarnation.client.transaction(async (transaction) => {
        wasCalled = true;
        if (hasTransactionalId) this.recordOwner(incarnation);
        await this.write(incarnation, transaction, recorded);
        recorded.outcome = "unknown";
      }, options);
      recorded.outcome = "committed";
      ledger.assertInvariant(
        !mustFail,
        `${recorded.name} is committed by a process that was fenced`,
      );
      return true;
    } catch (thrown) {
      const { code } = toTrilogError(thrown);
      if (code === "internal") throw thrown;
      if (code !== "outcome_unknown") ledger.recordAborted(recorded);
      incarnation.isFenced ||= code === "producer_fenced" && !wasCalled && !mustFail;
      return false;
    } finally {
      this.running -= 1;
    }
  }

  private recordOwner(owner: Incarnation): void {
    owner.hasId = true;
    const earlier = this.incarnations.slice(0, this.incarnations.indexOf(owner));
    for (const incarnation of earlier) incarnation.isSuperseded = true;
  }

  /** The callback of a transaction. It may leave its calls unawaited, and it may throw. */
  private async write(
    { clock, random }: Incarnation,
    transaction: Transaction,
    recorded: RecordedTransaction,
  ): Promise<void> {
    const isLarge = random.chance(this.largeFraction);
    const awaitsEachProduce = random.chance(0.3);
    const first = random.pick(PARTITIONS);
    for (
      let messagesLeft = isLarge ? 5 : random.between(2, 3);
      messagesLeft > 0;
      messagesLeft -= 1
    ) {
      const key = recorded.newKey();
      const partition = messagesLeft > 1 ? first : random.pick(PARTITIONS);
      const value = isLarge ? LARGE_VALUE : key;
      const added = transaction.produce(OUTPUT, { partition, key, value });
      if (awaitsEachProduce) await added;
    }
    this.ledger.recordOpened(this.name);
    if (random.chance(0.3)) await sleep(clock, random.below(MAX_THINK_TIME_MS));
    if (this.isHealed || !random.chance(isLarge ? 0.7 : 0.15)) return;
    throw new TrilogError(
      "invalid_argument",
      "Cannot finish the transaction: the program aborts it on purpose",
    );
  }
}

/** Runs several transactions at a time, with and without a transactional id. */
export class LibraryWriter extends LibraryProgram {
  readonly group = null;
  protected readonly usesId = true;
  private hasCommittedAfterHealing = false;

  get isDone(): boolean {
    return this.hasCommittedAfterHealing && this.running === 0;
  }

  protected override async run(incarnation: Incarnation): Promise<void> {
    const { random, clock } = incarnation;
    while (!incarnation.shouldExit && !this.hasCommittedAfterHealing) {
      const { isHealed } = this;
      const timeoutMs = random.chance(0.1) ? 1_000 : 5_000;
      const ids = [{ id: this.id }, {}, random.pick([{ id: this.id }, {}])];
      const started = ids.slice(0, random.between(1, ids.length))
        .map((id) => this.transact(incarnation, { timeoutMs, ...id }));
      const [isCommitted] = await Promise.all(started);
      this.hasCommittedAfterHealing ||= isHealed && isCommitted;
      await sleep(clock, random.below(4 * MAX_THINK_TIME_MS));
    }
  }
}

/**
 * Consumes the input topic, and writes to the output topic in transactions that also commit the
 * consumed offsets. This is the exactly-once loop that the client library's documentation shows.
 */
export class LibraryCopier extends LibraryProgram {
  readonly group = "copiers";
  protected readonly usesId = this.random.chance(0.3);

  get isDone(): boolean {
    const isCopied = (partition: number) =>
      this.ledger.offsets.get(offsetKeyOf(this.group, partition)) === INPUT_MESSAGES;
    return this.running === 0 && PARTITIONS.every(isCopied);
  }

  protected override async run(incarnation: Incarnation): Promise<void> {
    const { client, random, clock } = incarnation;
    const consumer = client.consumer(this.group, [INPUT], {
      from: "earliest",
      autoCommit: false,
      sessionTimeoutMs: random.pick([1_000, 3_000]),
      revokeMs: 1_000,
    });
    const options = { consumer, timeoutMs: 5_000, ...this.usesId ? { id: this.id } : {} };
    while (!incarnation.shouldExit) {
      const batch = await consumer.nextBatch(this.isHealed ? Infinity : random.between(1, 3));
      const { partition, messages } = batch!;
      await this.transact(incarnation, options, {
        offsetKey: offsetKeyOf(this.group, partition),
        from: messages[0].offset,
        offset: messages.at(-1)!.offset + 1,
      });
      await sleep(clock, random.below(MAX_THINK_TIME_MS));
    }
  }
}
