/**
 * This module defines the programs that call `client.transaction`. A successor process may start
 * while the previous process of a program is still alive. The previous process is then a zombie,
 * which attempts a few more transactions before it exits.
 */

import { toTrilogError, TrilogError } from "../../../../../../base/errors.ts";
import type { Transaction } from "../../../../../../client/transactions/transaction.ts";
import type { TransactionOptions } from "../../../../../../client/transactions/transactions.ts";
import { offsetKeyOf, type Progress, type RecordedTransaction } from "./ledger.ts";
import { MAX_THINK_TIME_MS, TransactingProcess } from "./program.ts";
import { INPUT, OUTPUT, PARTITIONS } from "./settings.ts";

const ZOMBIE_TRANSACTIONS = 4;
/** Three such messages fill a batch, so the library sends it before the function returns. */
const LARGE_BYTES = 24 * 1024;

abstract class LibraryProcess extends TransactingProcess {
  protected readonly id = `id-${this.context.slot.name}`;
  /** Whether some of its transactions use {@link id}. */
  protected abstract readonly usesId: boolean;
  protected transactionsLeft = Infinity;
  /** Whether it has begun a transaction with the id. */
  private hasId = false;
  /** Whether a successor has taken over the id. */
  private isSuperseded = false;

  override startSuccessor(pauseMs: number): boolean {
    const { world, slot: { name, program }, session } = this.context;
    // A process that has never used the id could rightly take it from its successor.
    if (program!.session !== session || (this.usesId && !this.hasId)) return false;
    this.transactionsLeft = ZOMBIE_TRANSACTIONS;
    session.process.pause();
    this.wake();
    world.during("pause_program", name, pauseMs, () => session.process.resume());
    program!.session = null;
    program!.start();
    return true;
  }

  protected transact(options: TransactionOptions, progress: Progress | null = null) {
    const { ledger, session: { client } } = this.context;
    const mustFail = options.id !== undefined && this.isSuperseded;
    this.transactionsLeft -= 1;
    return this.record("library", progress, async (recorded) => {
      let wasCalled = false;
      await client.transaction(async (transaction) => {
        wasCalled = true;
        if (options.id !== undefined) this.takeId();
        await this.write(transaction, recorded);
        recorded.outcome = "unknown";
      }, options).catch((thrown) => {
        const { code } = toTrilogError(thrown);
        if (code !== "outcome_unknown") ledger.recordAborted(recorded);
        // A delayed copy of the first request of any process fences the current owner of the id.
        if (code === "producer_fenced" && !wasCalled && !mustFail) {
          this.context.world.judge.excuse("fenced_producer");
          this.transactionsLeft = 0;
        }
        throw thrown;
      });
      const promise = "A fenced process commits nothing";
      ledger.requireOfProducer(!mustFail, this.sinceMs, promise, `${recorded.name} is committed`);
    });
  }

  private takeId(): void {
    const { processes } = this.context.slot;
    this.hasId = true;
    for (const earlier of processes.slice(0, processes.indexOf(this))) {
      if (earlier instanceof LibraryProcess) earlier.isSuperseded = true;
    }
  }

  /** The function of a transaction. It may leave its calls unawaited, and it may throw. */
  private async write(transaction: Transaction, recorded: RecordedTransaction): Promise<void> {
    const { random, context: { ledger, settings } } = this;
    const isLarge = this.misbehaves(settings.largeShare);
    const awaitsEachProduce = random.chance(0.3);
    const first = random.pick(PARTITIONS);
    for (let left = isLarge ? 5 : random.between(2, 3); left > 0; left -= 1) {
      const partition = left > 1 ? first : random.pick(PARTITIONS);
      const { key, body: value } = ledger.newMessage(
        recorded,
        partition,
        isLarge ? LARGE_BYTES : settings.messageBytes,
      );
      const added = transaction.produce(OUTPUT, { partition, key, value });
      if (awaitsEachProduce) await added;
    }
    if (random.chance(0.3)) await this.keepOpen();
    else this.context.world.requests.recordOpening(this.context.slot.name);
    if (!this.misbehaves(isLarge ? 0.7 : 0.15)) return;
    throw new TrilogError(
      "invalid_argument",
      "Cannot finish the transaction: the program aborts it",
    );
  }
}

/** Runs several transactions at a time, with and without a transactional id. */
export class LibraryWriter extends LibraryProcess {
  protected readonly usesId = true;

  protected override async run(): Promise<void> {
    const { random, id } = this;
    while (this.transactionsLeft > 0) {
      await this.awaitRequest(() => this.transactionsLeft < Infinity);
      const timeoutMs = random.chance(0.1) ? 1_000 : 5_000;
      const ids = [{ id }, {}, random.pick([{ id }, {}])].slice(0, random.between(1, 3));
      await Promise.all(ids.map((one) => this.transact({ timeoutMs, ...one })));
      await this.simulateWork(4 * MAX_THINK_TIME_MS);
    }
  }
}

/** Copies the input to the output in the exactly-once loop that the manual shows. */
export class LibraryCopier extends LibraryProcess {
  protected readonly usesId = this.random.chance(0.3);

  protected override async run(): Promise<void> {
    const { random, context: { world, slot: { group }, session } } = this;
    const consumer = session.client.consumer(group, [INPUT], {
      from: "earliest",
      onBehind: "earliest",
      autoCommit: false,
      sessionTimeoutMs: random.pick([1_000, 3_000]),
      revokeMs: 1_000,
    });
    const options = { consumer, timeoutMs: 5_000, ...this.usesId && { id: this.id } };
    while (this.transactionsLeft > 0) {
      const batch = await consumer.nextBatch(world.isHealed ? Infinity : random.between(1, 3))
        .catch((thrown) => {
          if (toTrilogError(thrown).code === "internal") throw thrown;
          return null;
        });
      if (batch === null) return;
      const { partition, messages } = batch;
      const { outcome } = await this.transact(options, {
        offsetKey: offsetKeyOf(group, partition),
        from: messages[0].offset,
        offset: messages.at(-1)!.offset + 1,
      });
      await this.simulateWork((outcome === "done" ? 1 : 5) * MAX_THINK_TIME_MS);
    }
  }
}
