/**
 * This module simulates copiers, which are programs that consume, transform and produce in
 * transactions, and that can die at any step. For each input message, a copier writes one copy to
 * each partition of an output topic. The output shows whether each transaction, including its
 * consumer offsets, is atomic.
 */

import { sleep } from "../../../base/clock.ts";
import { toTrilogError, TrilogError } from "../../../base/errors.ts";
import type { Prng } from "../../../base/prng.ts";
import type { Client } from "../../../queue/client/client.ts";
import type { Consumer } from "../../../queue/client/consumer.ts";
import type { MessageBatch } from "../../../queue/client/message.ts";
import {
  addParticipantsMethod,
  endTransactionMethod,
  produceMethod,
  transactionOffsetsMethod,
} from "../../../queue/protocol/mod.ts";
import { BrokenInvariant } from "../oracle.ts";
import { type ClientProcess, MemberSlot, readAll } from "./clients.ts";
import { type Deployment, numberedNames } from "./deployment.ts";
import type { TopicPlan } from "./options.ts";
import type { ScannedPartition } from "./reference.ts";

/** The output topic. */
export const COPIES: TopicPlan = { name: "copies", partitions: 2, retentionBytes: 0 };
const GROUP = "copiers";
/** The delay before a retry. */
const RETRY_DELAY_MS = 100;
const MAX_LIFETIME_MS = 5_000;
const MAX_KILL_DELAY_MS = 10;
/**
 * The requests that make up a transaction. `KILL_PROBABILITY` is the probability that a program dies at
 * such a request.
 */
const TRANSACTION_METHODS: ReadonlySet<string> = new Set(
  [addParticipantsMethod, produceMethod, transactionOffsetsMethod, endTransactionMethod].map((
    { name },
  ) => name),
);
const KILL_PROBABILITY = 1 / 50;
const MAX_RESTART_DELAY_MS = 1_000;

/** The outcomes of the transactions, as reported to their programs. */
interface ReportedOutcomes {
  readonly committed: Set<string>;
  readonly aborted: Set<string>;
}

class CopierSlot extends MemberSlot {
  private transactions = 0;

  constructor(
    deployment: Deployment,
    name: string,
    random: Prng,
    private readonly outcomes: ReportedOutcomes,
  ) {
    super(deployment, name, random);
  }

  protected override launch(clientProcess: ClientProcess, topics: string[]): Consumer {
    this.killDuringTransactions(clientProcess);
    const consumer = clientProcess.client.consumer(GROUP, topics, {
      autoCommit: false,
      onBehind: "earliest",
      sessionTimeoutMs: this.random.pick([1_000, 3_000]),
      revokeMs: 1_000,
    });
    this.run(clientProcess, consumer).catch((thrown) => this.recordFailure(clientProcess, thrown));
    this.killWithin(MAX_LIFETIME_MS, clientProcess);
    return consumer;
  }

  /**
   * Makes the program occasionally die while it waits for a request of a transaction, or right
   * afterwards.
   */
  private killDuringTransactions(clientProcess: ClientProcess): void {
    const { client } = clientProcess;
    const askLeader = client.askLeader.bind(client);
    client.askLeader = (route, method, ...otherArgs) => {
      const shouldKill = TRANSACTION_METHODS.has(method.name) &&
        this.random.chance(KILL_PROBABILITY);
      if (shouldKill) this.killWithin(MAX_KILL_DELAY_MS, clientProcess);
      return askLeader(route, method, ...otherArgs);
    };
  }

  private killWithin(maxDelayMs: number, clientProcess: ClientProcess): void {
    const { deployment: { scheduler }, name, random } = this;
    scheduler.after(random.below(maxDelayMs), `kill ${name}`, () => {
      if (this.isHealed || this.clientProcess !== clientProcess) return;
      this.injectFault("kill", random.below(MAX_RESTART_DELAY_MS));
    });
  }

  private async run({ client, clock }: ClientProcess, consumer: Consumer): Promise<void> {
    const { random } = this;
    for (;;) {
      // After all faults have ended, the size of a batch is unlimited, because a slow network
      // leaves a large backlog.
      const batch = await consumer.nextBatch(this.isHealed ? Infinity : random.between(1, 5));
      if (batch === null) return;
      if (!await this.copy(client, consumer, batch)) await sleep(clock, RETRY_DELAY_MS);
    }
  }

  /** Copies a batch in one transaction, and resolves with whether it was committed. */
  private async copy(client: Client, consumer: Consumer, batch: MessageBatch): Promise<boolean> {
    const { random, outcomes } = this;
    const name = `${this.name}-${++this.transactions}`;
    const id = random.chance(0.5) ? { id: this.name } : {};
    const timeoutMs = random.pick([1_000, 5_000]);
    try {
      await client.transaction(async (transaction) => {
        for (const { offset } of batch.messages) {
          const value = `${batch.topic}/${batch.partition}/${offset} ${name}`;
          for (let partition = 0; partition < COPIES.partitions; partition += 1) {
            // Every key is unique, so that compaction cannot hide a duplicate copy.
            await transaction.produce(COPIES.name, { partition, key: value, value });
          }
        }
        const shouldAbort = !this.isHealed && random.chance(0.1);
        if (shouldAbort) {
          throw new TrilogError(
            "invalid_argument",
            "Cannot continue the transaction: the program aborts it on purpose",
          );
        }
      }, { consumer, timeoutMs, ...id });
      outcomes.committed.add(name);
      return true;
    } catch (thrown) {
      const { code, outcomeUnknown } = toTrilogError(thrown);
      if (code === "internal") throw thrown;
      if (!outcomeUnknown) outcomes.aborted.add(name);
      return false;
    }
  }
}

/** A copy of a message, and the transaction that wrote it. */
interface Copy {
  readonly source: string;
  readonly transaction: string;
}

export class Copiers {
  readonly slots: readonly CopierSlot[];
  private readonly outcomes: ReportedOutcomes = { committed: new Set(), aborted: new Set() };

  constructor(private readonly deployment: Deployment, count: number, random: Prng) {
    this.slots = numberedNames("x", count).map((name) =>
      new CopierSlot(deployment, name, random.fork(), this.outcomes)
    );
  }

  get committed(): number {
    return this.outcomes.committed.size;
  }

  /**
   * Resolves when every retained message of a partition has been copied. Throws `BrokenInvariant`
   * if a message was copied more than once or a transaction is only partly visible.
   */
  async finish(clientProcess: ClientProcess, scanned: ScannedPartition): Promise<void> {
    const { topic, partition, raftGroupId, values } = scanned;
    for (;;) {
      for (const { failure } of this.slots) if (failure !== null) throw failure;
      const copies = await this.read(clientProcess);
      const isComplete = this.audit(copies);
      const startOffset = this.deployment.startOffset(raftGroupId);
      const copiedSources = new Set(copies[0].map(({ source }) => source));
      const isDone = [...values.keys()].every((offset) =>
        offset < startOffset || copiedSources.has(`${topic}/${partition}/${offset}`)
      );
      if (isDone && isComplete) return;
      await sleep(clientProcess.clock, RETRY_DELAY_MS);
    }
  }

  private async read(clientProcess: ClientProcess): Promise<Copy[][]> {
    const copies: Copy[][] = [];
    for (let partition = 0; partition < COPIES.partitions; partition += 1) {
      const { values } = await readAll(clientProcess, COPIES.name, partition);
      copies.push([...values.values()].map((value) => {
        const [source, transaction] = value.split(" ");
        return { source, transaction };
      }));
    }
    return copies;
  }

  /**
   * Returns whether every committed transaction is visible in all partitions. Throws
   * `BrokenInvariant` for a violation.
   */
  private audit(copies: readonly (readonly Copy[])[]): boolean {
    const { committed, aborted } = this.outcomes;
    for (const partitionCopies of copies) {
      const transactionsBySource = new Map<string, string>();
      for (const { source, transaction } of partitionCopies) {
        const other = transactionsBySource.get(source);
        assertInvariant(
          other === undefined,
          `${other} and ${transaction} have both copied ${source}`,
        );
        assertInvariant(!aborted.has(transaction), `${transaction} was aborted, but is visible`);
        transactionsBySource.set(source, transaction);
      }
    }
    const [first, ...others] = copies.map((all) => Map.groupBy(all, (one) => one.transaction));
    for (const [transaction, { length: count }] of first) {
      for (const other of others) {
        // A transaction may be missing from another partition, because each partition makes it
        // visible at a different time, and the partitions are read one after the other.
        const otherCount = other.get(transaction)?.length ?? count;
        assertInvariant(
          otherCount === count,
          `${transaction} has ${count} copies in one partition and ${otherCount} in another`,
        );
      }
    }
    // A transaction that is visible in any partition must also appear in all, even if its program
    // died before receiving a response.
    const all = [first, ...others];
    const expected = [...committed, ...all.flatMap((counts) => [...counts.keys()])];
    return all.every((counts) => expected.every((name) => counts.has(name)));
  }
}

function assertInvariant(holds: boolean, message: string): void {
  if (!holds) throw new BrokenInvariant(`transactions: ${message}`);
}
