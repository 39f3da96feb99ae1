/**
 * Programs that call `client.transaction`. A successor may start while the previous process of a program
 * still lives; that one is then a zombie, which tries a few more transactions before it exits.
 */

import { sleep } from "../../../base/clock.ts";
import { toTrilogError, TrilogError } from "../../../base/errors.ts";
import type { Transaction } from "../../../queue/client/transaction.ts";
import type { TransactionOptions } from "../../../queue/client/transactions.ts";
import { ClientProcess } from "../deployment/clients.ts";
import { positionOf, type Progress, type RecordedTransaction } from "./ledger.ts";
import { INPUT, OUTPUT, PARTITIONS } from "./options.ts";
import { Program, THINK_MS } from "./program.ts";

/** Messages in each partition of the input. */
export const INPUT_MESSAGES = 300;
const ZOMBIE_TRANSACTIONS = 4;
/** Three such messages fill a batch, so the library sends before the function has ended. */
const LARGE_VALUE = "x".repeat(24 * 1024);

/** One process of a program. */
class Incarnation extends ClientProcess {
  /** It has begun a transaction with the program's id. */
  hasId = false;
  /** A successor had the id before this process began its latest transaction. */
  isSuperseded = false;
  /** The library has said that the id is lost for good. */
  isFenced = false;
  transactionsLeft = Infinity;

  get isOver(): boolean {
    return this.isFenced || this.transactionsLeft <= 0;
  }
}

abstract class LibraryProgram extends Program {
  readonly speaksKafka = false;
  protected readonly id = `id-${this.name}`;
  /** Whether some of its transactions use {@link id}. */
  protected abstract readonly usesId: boolean;
  /** The share of its transactions that have large messages. */
  private readonly largeShare = this.random.pick([0, 0.03, 0.15]);
  /** Transactions that have not ended, in all its processes. */
  protected running = 0;
  /** In the order of their starts. */
  private readonly incarnations: Incarnation[] = [];

  protected abstract run(incarnation: Incarnation): Promise<void>;

  start(): void {
    const incarnation = new Incarnation(this.deployment, this.name, this.random.fork());
    this.incarnations.push(incarnation);
    this.supervise(
      this.run(incarnation).then(() => {
        incarnation.process.kill();
        // A late copy of a first begin fences whoever has the id; a supervisor restarts the program.
        if (incarnation.isFenced && incarnation === this.incarnations.at(-1)) this.start();
      }),
    );
  }

  override startSuccessor(pauseMs: number): boolean {
    const zombie = this.incarnations.at(-1);
    // A process that has never had the id may rightly take it from its successor.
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
    const isNamed = options.id !== undefined;
    const mustFail = isNamed && incarnation.isSuperseded;
    let wasCalled = false;
    this.running += 1;
    incarnation.transactionsLeft -= 1;
    try {
      await incarnation.client.transaction(async (transaction) => {
        wasCalled = true;
        if (isNamed) this.noteOwner(incarnation);
        await this.write(incarnation, transaction, recorded);
        recorded.outcome = "unknown";
      }, options);
      recorded.outcome = "committed";
      ledger.demand(!mustFail, `${recorded.name} is committed by a process that was fenced`);
      return true;
    } catch (thrown) {
      const { code } = toTrilogError(thrown);
      if (code === "internal") throw thrown;
      if (code !== "outcome_unknown") ledger.noteAborted(recorded);
      incarnation.isFenced ||= code === "producer_fenced" && !wasCalled && !mustFail;
      return false;
    } finally {
      this.running -= 1;
    }
  }

  private noteOwner(owner: Incarnation): void {
    owner.hasId = true;
    const earlier = this.incarnations.slice(0, this.incarnations.indexOf(owner));
    for (const incarnation of earlier) incarnation.isSuperseded = true;
  }

  /** The function of a transaction. It may leave its calls unawaited, and it may throw. */
  private async write(
    { clock, random }: Incarnation,
    transaction: Transaction,
    recorded: RecordedTransaction,
  ): Promise<void> {
    const isLarge = random.chance(this.largeShare);
    const awaits = random.chance(0.3);
    const first = random.pick(PARTITIONS);
    for (let left = isLarge ? 5 : random.between(2, 3); left > 0; left -= 1) {
      const key = recorded.newKey();
      const partition = left > 1 ? first : random.pick(PARTITIONS);
      const value = isLarge ? LARGE_VALUE : key;
      const added = transaction.produce(OUTPUT, { partition, key, value });
      if (awaits) await added;
    }
    this.ledger.noteOpened(this.name);
    if (random.chance(0.3)) await sleep(clock, random.below(THINK_MS));
    if (this.isCalm || !random.chance(isLarge ? 0.7 : 0.15)) return;
    throw new TrilogError("invalid_argument", "Cannot finish transaction: its program gives up");
  }
}

/** Runs several transactions at a time, with and without an id. */
export class LibraryWriter extends LibraryProgram {
  readonly group = null;
  protected readonly usesId = true;
  private hasCommittedCalmly = false;

  get isDone(): boolean {
    return this.hasCommittedCalmly && this.running === 0;
  }

  protected override async run(incarnation: Incarnation): Promise<void> {
    const { random, clock } = incarnation;
    while (!incarnation.isOver && !this.hasCommittedCalmly) {
      const { isCalm } = this;
      const timeoutMs = random.chance(0.1) ? 1_000 : 5_000;
      const ids = [{ id: this.id }, {}, random.pick([{ id: this.id }, {}])];
      const started = ids.slice(0, random.between(1, ids.length))
        .map((id) => this.transact(incarnation, { timeoutMs, ...id }));
      const [isCommitted] = await Promise.all(started);
      this.hasCommittedCalmly ||= isCalm && isCommitted;
      await sleep(clock, random.below(4 * THINK_MS));
    }
  }
}

/** The exactly-once loop of the library's documentation. */
export class LibraryCopier extends LibraryProgram {
  readonly group = "copiers";
  protected readonly usesId = this.random.chance(0.3);

  get isDone(): boolean {
    const isCopied = (partition: number) =>
      this.ledger.offsets.get(positionOf(this.group, partition)) === INPUT_MESSAGES;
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
    while (!incarnation.isOver) {
      const batch = await consumer.nextBatch(this.isCalm ? Infinity : random.between(1, 3));
      const { partition, messages } = batch!;
      await this.transact(incarnation, options, {
        position: positionOf(this.group, partition),
        from: messages[0].offset,
        offset: messages.at(-1)!.offset + 1,
      });
      await sleep(clock, random.below(THINK_MS));
    }
  }
}
