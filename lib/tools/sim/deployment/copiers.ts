/**
 * Programs that consume, change and produce in transactions, and die at any step of it. For each message
 * they write one to each partition of a topic of their own: so it shows whether a transaction is seen whole
 * or not at all, the consumer's progress included.
 */

import { sleep } from "../../../base/clock.ts";
import { toTrilogError, TrilogError } from "../../../base/errors.ts";
import type { Prng } from "../../../base/prng.ts";
import type { Client } from "../../../queue/client/client.ts";
import type { Consumer } from "../../../queue/client/consumer.ts";
import type { MessageBatch } from "../../../queue/client/message.ts";
import {
  endTransactionMethod,
  keepOffsetsMethod,
  produceMethod,
  takePartMethod,
} from "../../../queue/protocol/mod.ts";
import { BrokenInvariant } from "../oracle.ts";
import { type ClientProcess, readAll, Seat } from "./clients.ts";
import { type Deployment, numbered } from "./deployment.ts";
import type { TopicPlan } from "./options.ts";
import type { ScannedPartition } from "./reference.ts";

/** Where they write to. */
export const COPIES: TopicPlan = { name: "copies", partitions: 2, retentionBytes: 0 };
const GROUP = "copiers";
/** Pause of a program that could not go on. */
const AGAIN_MS = 100;
const LONGEST_LIFE_MS = 5_000;
const LONGEST_STEP_MS = 10;
/** Steps of a transaction, and how many of them a program does not survive. */
const STEPS: ReadonlySet<string> = new Set(
  [takePartMethod, produceMethod, keepOffsetsMethod, endTransactionMethod].map(({ name }) => name),
);
const DEADLY_PART = 1 / 50;
const LONGEST_BREAK_MS = 1_000;

/** What became of transactions, as far as their programs were told. */
interface Told {
  readonly committed: Set<string>;
  readonly aborted: Set<string>;
}

class CopierSeat extends Seat {
  private transactions = 0;

  constructor(deployment: Deployment, name: string, random: Prng, private readonly told: Told) {
    super(deployment, name, random);
  }

  protected override launch(environment: ClientProcess, topics: string[]): Consumer {
    this.endanger(environment);
    const consumer = environment.client.consumer(GROUP, topics, {
      autoCommit: false,
      onBehind: "earliest",
      sessionTimeoutMs: this.random.pick([1_000, 3_000]),
      revokeMs: 1_000,
    });
    this.run(environment, consumer).catch((thrown) => this.failed(environment, thrown));
    this.dieWithin(LONGEST_LIFE_MS, environment);
    return consumer;
  }

  /** Has a program die now and then while it waits for a step of a transaction, or right after it. */
  private endanger(environment: ClientProcess): void {
    const { client } = environment;
    const ask = client.askLeader.bind(client);
    client.askLeader = (route, method, ...rest) => {
      const isDeadly = STEPS.has(method.name) && this.random.chance(DEADLY_PART);
      if (isDeadly) this.dieWithin(LONGEST_STEP_MS, environment);
      return ask(route, method, ...rest);
    };
  }

  private dieWithin(mostMs: number, environment: ClientProcess): void {
    const { deployment: { scheduler }, name, random } = this;
    scheduler.after(random.below(mostMs), `kill ${name}`, () => {
      if (this.isCalm || this.environment !== environment) return;
      this.strike("kill", random.below(LONGEST_BREAK_MS));
    });
  }

  private async run({ client, clock }: ClientProcess, consumer: Consumer): Promise<void> {
    const { random } = this;
    for (;;) {
      // A slow network leaves much to do in the end.
      const batch = await consumer.nextBatch(this.isCalm ? Infinity : random.between(1, 5));
      if (batch === null) return;
      if (!await this.copy(client, consumer, batch)) await sleep(clock, AGAIN_MS);
    }
  }

  /** Whether it was committed. */
  private async copy(client: Client, consumer: Consumer, batch: MessageBatch): Promise<boolean> {
    const { random, told } = this;
    const name = `${this.name}-${++this.transactions}`;
    const id = random.chance(0.5) ? { id: this.name } : {};
    const timeoutMs = random.pick([1_000, 5_000]);
    try {
      await client.transaction(async (transaction) => {
        for (const { offset } of batch.messages) {
          const value = `${batch.topic}/${batch.partition}/${offset} ${name}`;
          for (let partition = 0; partition < COPIES.partitions; partition += 1) {
            // No key comes twice: a compaction must not hide a second copy.
            await transaction.produce(COPIES.name, { partition, key: value, value });
          }
        }
        const isGivenUp = !this.isCalm && random.chance(0.1);
        if (isGivenUp) {
          throw new TrilogError("invalid_argument", "Cannot go on: its program gives up");
        }
      }, { consumer, timeoutMs, ...id });
      told.committed.add(name);
      return true;
    } catch (thrown) {
      const { code, outcomeUnknown } = toTrilogError(thrown);
      if (code === "internal") throw thrown;
      if (!outcomeUnknown) told.aborted.add(name);
      return false;
    }
  }
}

/** A copy, and the transaction that made it. */
interface Copy {
  readonly source: string;
  readonly transaction: string;
}

export class Copiers {
  readonly seats: readonly CopierSeat[];
  private readonly told: Told = { committed: new Set(), aborted: new Set() };

  constructor(private readonly deployment: Deployment, count: number, random: Prng) {
    this.seats = numbered("x", count).map((name) =>
      new CopierSeat(deployment, name, random.fork(), this.told)
    );
  }

  get committed(): number {
    return this.told.committed.size;
  }

  /**
   * Resolves when each message of a partition that is kept has its copies. Throws `BrokenInvariant` where one
   * has several, or a transaction is there in part.
   */
  async finish(environment: ClientProcess, scanned: ScannedPartition): Promise<void> {
    const { topic, partition, groupId, values } = scanned;
    for (;;) {
      for (const { failure } of this.seats) if (failure !== null) throw failure;
      const copies = await this.read(environment);
      const isWhole = this.audit(copies);
      const startOffset = this.deployment.startOffset(groupId);
      const found = new Set(copies[0].map(({ source }) => source));
      const isDone = [...values.keys()].every((offset) =>
        offset < startOffset || found.has(`${topic}/${partition}/${offset}`)
      );
      if (isDone && isWhole) return;
      await sleep(environment.clock, AGAIN_MS);
    }
  }

  private async read(environment: ClientProcess): Promise<Copy[][]> {
    const copies: Copy[][] = [];
    for (let partition = 0; partition < COPIES.partitions; partition += 1) {
      const { values } = await readAll(environment, COPIES.name, partition);
      copies.push([...values.values()].map((value) => {
        const [source, transaction] = value.split(" ");
        return { source, transaction };
      }));
    }
    return copies;
  }

  /** Whether all that was committed is everywhere; throws `BrokenInvariant` for what must never be. */
  private audit(copies: readonly (readonly Copy[])[]): boolean {
    const { committed, aborted } = this.told;
    for (const ofPartition of copies) {
      const makers = new Map<string, string>();
      for (const { source, transaction } of ofPartition) {
        const other = makers.get(source);
        demand(other === undefined, `${other} and ${transaction} have both copied ${source}`);
        demand(!aborted.has(transaction), `${transaction} was aborted, and is there`);
        makers.set(source, transaction);
      }
    }
    const [first, ...others] = copies.map((all) => Map.groupBy(all, (one) => one.transaction));
    for (const [transaction, { length: count }] of first) {
      for (const other of others) {
        // It may have come to one partition a moment before the other, or after that was read.
        const there = other.get(transaction)?.length ?? count;
        demand(there === count, `of ${transaction} ${count} are here and ${there} there`);
      }
    }
    // So must one whose program has died without an answer.
    const all = [first, ...others];
    const wanted = [...committed, ...all.flatMap((counts) => [...counts.keys()])];
    return all.every((counts) => wanted.every((name) => counts.has(name)));
  }
}

function demand(holds: boolean, message: string): void {
  if (!holds) throw new BrokenInvariant(`transactions: ${message}`);
}
