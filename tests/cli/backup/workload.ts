/**
 * This module is the seeded workload of the round-trip test and its reference model, which records
 * what every client sent and which responses it received.
 */

import { textOf } from "../../../lib/base/encoding/bytes.ts";
import { sleep } from "../../../lib/base/time/clock.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import type { Prng } from "../../../lib/base/prng.ts";
import { NOT_BEFORE_HEADER, UNTIL_DONE } from "../../../lib/protocol/mod.ts";
import {
  EAGER_COMPACTION,
  type Program,
  type TopicShape,
  type World,
} from "../../support/backup_world.ts";

export interface SentTransaction {
  /** The values of the transaction's messages, which are unique. */
  readonly values: readonly string[];
  outcome: "open" | "committed" | "aborted" | "unknown";
}

const DAY_MS = 86_400_000;

export class Workload {
  readonly topics: Readonly<Record<string, TopicShape>>;
  /** The acknowledged non-transactional messages, by `TOPIC/PARTITION` and then by offset. */
  readonly sent = new Map<string, Map<number, string>>();
  readonly transactions: SentTransaction[] = [];
  /**
   * The offsets in `jobs` that a worker has reported as done. `doneJobs` holds those whose report
   * was acknowledged.
   */
  readonly reportedJobs = new Set<number>();
  readonly doneJobs = new Set<number>();
  private isStopping = false;
  private readonly loops: Promise<void>[] = [];

  constructor(private readonly world: World, private readonly random: Prng) {
    const partitions = () => random.between(1, 3);
    this.topics = {
      plain: { partitions: partitions() },
      expiring: { retentionBytes: 4_096 },
      table: { partitions: partitions(), options: EAGER_COMPACTION },
      both: { options: { ...EAGER_COMPACTION, "cleanup.policy": "compact,delete" } },
      input: {},
      copies: { partitions: partitions() },
      jobs: { options: { [UNTIL_DONE]: "true" } },
      empty: { partitions: 2 },
    };
  }

  async start(): Promise<void> {
    const { world } = this;
    for (const [name, shape] of Object.entries(this.topics)) await world.createTopic(name, shape);
    const loops = [this.produce, this.produce, this.transact, this.transact, this.copy, this.work];
    for (const loop of loops) this.loops.push(loop.call(this, world.newProgram()));
    this.loops.push(this.holdOpen(world.newProgram()));
  }

  async stop(): Promise<void> {
    this.isStopping = true;
    await this.world.settle(Promise.all(this.loops));
  }

  private async produce({ client, clock }: Program): Promise<void> {
    const { random } = this;
    const producer = client.producer({
      compression: random.pick(["none", "gzip", "lz4"] as const),
    });
    const send = async (topic: string) => {
      const isKeyed = topic === "table" || topic === "both";
      const key = isKeyed ? `k${random.below(12)}` : null;
      const value = isKeyed && random.chance(0.2) ? null : this.newValue("m", topic === "expiring");
      const dueMs = clock.wallMs() + DAY_MS + random.below(DAY_MS);
      const isDelayed = topic === "jobs" && value!.endsWith("0");
      const headers = isDelayed ? [{ key: NOT_BEFORE_HEADER, value: String(dueMs) }] : [];
      const { partition, offset } = await producer.send(topic, { key, value, headers });
      const name = `${topic}/${partition}`;
      const text = key === null ? value! : `${key}=${value ?? ""}`;
      this.sent.set(name, (this.sent.get(name) ?? new Map()).set(offset, text));
    };
    while (!this.isStopping) {
      const topic = random.pick(["plain", "expiring", "table", "table", "both", "input", "jobs"]);
      await Promise.all(Array.from({ length: random.between(1, 5) }, () => send(topic)));
      await sleep(clock, random.below(60));
    }
  }

  /** Writes to several partitions, and commits or aborts. */
  private async transact({ client, clock }: Program): Promise<void> {
    const { random } = this;
    while (!this.isStopping) {
      const sent = this.newTransaction(random.between(2, 5));
      const isAborted = random.chance(0.3);
      await client.transaction(async (transaction) => {
        // A message of this size fills a batch, so that the next message causes the batch to be
        // sent.
        const padding = isAborted ? [{ key: "padding", value: "x".repeat(66_000) }] : [];
        for (const [at, value] of sent.values.entries()) {
          const topic = isAborted ? "plain" : random.pick(["plain", "copies"]);
          const partition = isAborted ? 0 : random.below(this.topics[topic].partitions!);
          await transaction.produce(topic, { value, partition, headers: at === 0 ? padding : [] });
        }
        if (isAborted) throw new Error("abort");
      }, { compression: "gzip" }).then(
        () => sent.outcome = "committed",
        () => sent.outcome = isAborted ? "aborted" : "unknown",
      );
      await sleep(clock, random.below(40));
    }
  }

  /** Keeps a transaction open in `plain/0` until the load stops, and then commits it. */
  private async holdOpen({ client, clock }: Program): Promise<void> {
    await sleep(clock, this.random.below(2_000));
    const sent = this.newTransaction(2);
    await client.transaction(async (transaction) => {
      const headers = [{ key: "padding", value: "x".repeat(66_000) }];
      for (const value of sent.values) {
        await transaction.produce("plain", { value, partition: 0, headers });
      }
      while (!this.isStopping) await sleep(clock, 100);
    }, { timeoutMs: 900_000, compression: "gzip" });
  }

  /** Copies `input` to `copies` exactly once, using transactions. */
  private async copy({ client, clock }: Program): Promise<void> {
    const consumer = client.consumer("copier", ["input"], { autoCommit: false, from: "earliest" });
    this.whenStopping(clock, () => consumer.stop());
    for (let batch = await consumer.nextBatch(2); batch; batch = await consumer.nextBatch(2)) {
      const { messages } = batch;
      await client.transaction(async (transaction) => {
        for (const { offset } of messages) {
          await transaction.produce("copies", { value: `copy${offset}` });
        }
      }, { consumer }).catch(ignoreTrilogError);
    }
  }

  /** Finishes jobs, rejects those that end in 1, and retries those that end in 2 a day later. */
  private async work({ client, clock }: Program): Promise<void> {
    const worker = client.work("jobs", { group: "workers", retries: 3, leaseMs: 7_000 });
    this.whenStopping(clock, () => worker.stop());
    for (let job = await worker.next(); job !== null; job = await worker.next()) {
      const last = textOf(job.value!).at(-1);
      if (last === "1") await job.reject().catch(ignoreTrilogError);
      else if (last === "2") await job.retry({ in: DAY_MS }).catch(ignoreTrilogError);
      else {
        const { offset } = job;
        this.reportedJobs.add(offset);
        await job.done().then(() => this.doneJobs.add(offset), ignoreTrilogError);
      }
    }
  }

  private whenStopping(clock: Program["clock"], stop: () => Promise<void>): void {
    if (this.isStopping) stop().catch(ignoreTrilogError);
    else clock.after(100, () => this.whenStopping(clock, stop));
  }

  private newTransaction(messages: number): SentTransaction {
    const values = Array.from({ length: messages }, () => this.newValue("t"));
    const sent: SentTransaction = { values, outcome: "open" };
    this.transactions.push(sent);
    return sent;
  }

  private values = 0;

  private newValue(prefix: string, isLong = false): string {
    const padding = isLong ? Array.from({ length: 40 }, () => this.random.below(1e6)).join("") : "";
    return `${prefix}${padding}-${++this.values}-${this.random.below(10)}`;
  }
}

function ignoreTrilogError(thrown: unknown): void {
  if (!(thrown instanceof TrilogError)) throw thrown;
}
