/**
 * This module runs the queue workload. Producers wait for their acknowledgements, one consumer per
 * partition reads continuously, and new clients read back messages that were just acknowledged. At
 * the end, the whole log is compared with the responses that the producers received.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { textOf } from "../../base/encoding/bytes.ts";
import { sleep } from "../../base/time/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import type { Prng } from "../../base/prng.ts";
import { systemClock } from "../../base/time/system_clock.ts";
import type { Client, PartitionReader, Producer } from "../../client/mod.ts";
import { auditLog, type Sent } from "../check/log_audit.ts";
import type { OpenOperation, Recorder } from "../../apps/history/recorder.ts";
import { counted } from "../../base/text/units.ts";
import { QueueServers } from "./queue_servers.ts";
import { type RunContext, Workers, type Workload } from "./workload.ts";

const TOPIC = "t";
const PARTITIONS = 2;
const PRODUCERS_PER_PARTITION = 2;
const MAX_BURST_MESSAGES = 20;
/**
 * The maximum time that a fetch waits for another message, which bounds how long a reader takes to
 * stop.
 */
const MAX_FETCH_WAIT_MS = 200;
const CATCH_UP_MS = 30_000;

interface Message {
  readonly offset: number;
  readonly value: string;
}

export async function startQueue(context: RunContext): Promise<Workload> {
  const { random, history } = context;
  const servers = await QueueServers.start(context);
  await servers.createTopic(TOPIC, PARTITIONS);
  const partitions = Array.from(
    { length: PARTITIONS },
    (_, number) => new Partition(number, servers, history),
  );
  const producers = new Workers();
  for (const partition of partitions) {
    for (let at = 1; at <= PRODUCERS_PER_PARTITION; at += 1) {
      producers.start(partition.burstSender(`p${partition.number}w${at}`, random));
    }
  }
  const readers = new Workers();
  for (const partition of partitions) readers.start(() => partition.consumeNext());
  readers.start(() => random.pick(partitions).readBack(random.between(200, 1_000)));
  return {
    leaders: () => servers.leaders(),
    cluster: servers,
    waitUntilHealthy: () => servers.waitUntilHealthy(),
    check() {
      producers.check();
      readers.check();
    },
    close: () => servers.client.close(),
    async finish() {
      await servers.waitUntilHealthy();
      await producers.stop();
      await readers.stop();
      const lines: string[] = [];
      for (const partition of partitions) lines.push(await partition.audit());
      const messages = partitions.reduce((sum, { acknowledged }) => sum + acknowledged, 0);
      const claim = "no message is lost, duplicated or out of order";
      return { claim, work: `${counted(messages, "message")} acknowledged`, lines };
    },
  };
}

/** The clients of one partition, with the messages that they sent and the outcome of each. */
class Partition {
  private readonly key: string;
  private readonly sent: Sent[] = [];
  /** The offset that was acknowledged most recently. */
  private lastAcknowledgedOffset: number | null = null;
  /**
   * The consumer that reads continuously from offset 0. `consumedCount` counts the messages that it has
   * read.
   */
  private readonly consumer: PartitionReader;
  private consumedCount = 0;

  constructor(
    readonly number: number,
    private readonly servers: QueueServers,
    private readonly history: Recorder,
  ) {
    this.key = `${TOPIC}/${number}`;
    this.consumer = this.reader(servers.client, 0);
  }

  get acknowledged(): number {
    return this.sent.filter(({ outcome }) => outcome === "acknowledged").length;
  }

  /**
   * Returns a function that sends one burst of messages and then waits. After a failure, it
   * continues with a new producer.
   */
  burstSender(name: string, random: Prng): () => Promise<void> {
    let producer = this.servers.client.producer();
    let count = 0;
    return async () => {
      const length = random.chance(0.5) ? 1 : random.between(2, MAX_BURST_MESSAGES);
      const sends = Array.from({ length }, () => this.send(producer, name, count += 1));
      if ((await Promise.all(sends)).includes(false)) {
        await producer.stop().catch(ignoreBecause("the failed sends are recorded"));
        producer = this.servers.client.producer();
      }
      await sleep(systemClock, random.between(10, 200));
    };
  }

  /** Sends one message and resolves with whether it was acknowledged. */
  private async send(producer: Producer, name: string, count: number): Promise<boolean> {
    const { key, number: partition } = this;
    const value = `${name}.${count}`;
    const sent: Sent = { producer: name, value, outcome: "waiting", offset: -1 };
    this.sent.push(sent);
    const operation = this.history.invoke({ process: value, f: "append", key, value });
    try {
      const { offset } = await producer.send(TOPIC, { value, partition });
      sent.outcome = "acknowledged";
      sent.offset = this.lastAcknowledgedOffset = offset;
      operation.ok(offset);
      return true;
    } catch (thrown) {
      const { outcomeUnknown, code } = toTrilogError(thrown);
      sent.outcome = outcomeUnknown ? "unknown" : "refused";
      if (outcomeUnknown) operation.info(code);
      else operation.fail(code);
      return false;
    }
  }

  /**
   * Runs the next fetch of the continuous consumer. The fetch is empty while no broker can serve
   * the partition.
   */
  async consumeNext(): Promise<void> {
    const messages = await readMessages(this.consumer).catch((thrown) => {
      if (toTrilogError(thrown).retryable) return [];
      throw thrown;
    });
    for (const { offset, value } of messages) {
      if (offset !== this.consumedCount) {
        const state = `offset ${offset} arrived instead of offset ${this.consumedCount}`;
        throw new TrilogError("corrupt", `Cannot consume ${this.key}: ${state}`);
      }
      this.invokeRead(`follower of ${this.key}`, offset).ok(value);
      this.consumedCount += 1;
    }
  }

  /**
   * Reads the latest acknowledged message with a new client, which must find it regardless of which
   * broker leads.
   */
  async readBack(afterMs: number): Promise<void> {
    await sleep(systemClock, afterMs);
    if (this.lastAcknowledgedOffset === null) return;
    const operation = this.invokeRead("visitor", this.lastAcknowledgedOffset);
    const client = this.servers.newClient();
    try {
      const [first] = await readMessages(this.reader(client, this.lastAcknowledgedOffset));
      operation.ok(first?.value ?? null);
    } catch (thrown) {
      operation.fail(toTrilogError(thrown).code);
    } finally {
      client.close();
    }
  }

  /**
   * Compares the final log with the messages that the producers sent and the continuous consumer
   * read.
   */
  async audit(): Promise<string> {
    const { key, acknowledged, servers: { client } } = this;
    const end = await client.offset(TOPIC, this.number, "latest");
    const log: Message[] = [];
    const reader = this.reader(client, 0);
    while (reader.offset < end) log.push(...await readMessages(reader));
    const values = new Map(log.map(({ offset, value }) => [offset, value]));
    const problems = auditLog(values, this.sent, { requiresOrderOfAll: true });
    if (problems.length > 0) {
      const state = `${problems.length} problems:\n${problems.slice(0, 20).join("\n")}`;
      throw new TrilogError(
        "corrupt",
        `Cannot match ${key} with the acknowledged messages: ${state}`,
      );
    }
    const untilMs = systemClock.monotonicMs() + CATCH_UP_MS;
    while (this.consumedCount < log.length && systemClock.monotonicMs() < untilMs) {
      await this.consumeNext();
    }
    if (this.consumedCount !== log.length) {
      const state = `the consumer read ${this.consumedCount} of ${log.length} messages`;
      const code = this.consumedCount < log.length ? "unavailable" : "corrupt";
      throw new TrilogError(code, `Cannot consume ${key} to its end: ${state}`);
    }
    for (const { offset, value } of log) this.invokeRead("auditor", offset).ok(value);
    return `${key}: ${counted(log.length, "message")}, ${acknowledged} acknowledged; none lost, ` +
      "none duplicated, each producer's order preserved";
  }

  private reader(client: Client, from: number): PartitionReader {
    return client.reader(TOPIC, this.number, { from, maxWaitMs: MAX_FETCH_WAIT_MS });
  }

  private invokeRead(process: string, offset: number): OpenOperation {
    return this.history.invoke({ process, f: "read", key: this.key, value: offset });
  }
}

/** Fetches the next messages and decodes their values as text. */
async function readMessages(reader: PartitionReader): Promise<Message[]> {
  const { records } = await reader.next();
  return records.map(({ offset, value }) => ({ offset, value: textOf(value!) }));
}
