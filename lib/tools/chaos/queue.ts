/**
 * The queue under faults: producers that wait for their acknowledgements, a consumer of each
 * partition that follows all the time, and others that come again for a message that was just
 * acknowledged. At the end the whole log is compared with what the producers were answered.
 */

import { textOf } from "../../base/bytes.ts";
import { sleep } from "../../base/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import type { Prng } from "../../base/prng.ts";
import { systemClock } from "../../base/system_clock.ts";
import type { Client, PartitionReader, Producer } from "../../queue/client/mod.ts";
import { auditLog, type Sent } from "../check/log_audit.ts";
import type { OpenOperation, Recorder } from "../check/recorder.ts";
import { counted } from "../cli/units.ts";
import { QueueServers } from "./queue_servers.ts";
import { type Scene, Workers, type Workload } from "./workload.ts";

const TOPIC = "t";
const PARTITIONS = 2;
const PRODUCERS_PER_PARTITION = 2;
const LONGEST_BURST = 20;
/** A reader that stops waits no longer than this for another message. */
const FOLLOW_MS = 200;
const CATCH_UP_MS = 30_000;

interface Message {
  readonly offset: number;
  readonly value: string;
}

export async function startQueue(scene: Scene): Promise<Workload> {
  const { random, history } = scene;
  const servers = await QueueServers.start(scene);
  await servers.createTopic(TOPIC, PARTITIONS);
  const partitions = Array.from(
    { length: PARTITIONS },
    (_, number) => new Partition(number, servers, history),
  );
  const producers = new Workers();
  for (const partition of partitions) {
    for (let at = 1; at <= PRODUCERS_PER_PARTITION; at += 1) {
      producers.start(partition.bursts(`p${partition.number}w${at}`, random));
    }
  }
  const readers = new Workers();
  for (const partition of partitions) readers.start(() => partition.follow());
  readers.start(() => random.pick(partitions).readBack(random.between(200, 1_000)));
  return {
    leaders: () => servers.leaders(),
    whole: () => servers.whole(),
    check() {
      producers.check();
      readers.check();
    },
    close: () => servers.client.close(),
    async finish() {
      await servers.whole();
      await producers.stop();
      await readers.stop();
      const lines: string[] = [];
      for (const partition of partitions) lines.push(await partition.audit());
      const messages = partitions.reduce((sum, { acknowledged }) => sum + acknowledged, 0);
      const claim = "no message is lost, doubled or out of order";
      return { claim, work: `${counted(messages, "message")} acknowledged`, lines };
    },
  };
}

/** The clients of one partition: what they sent, and what came of it. */
class Partition {
  private readonly key: string;
  private readonly sent: Sent[] = [];
  /** The offset that was acknowledged last. */
  private latest: number | null = null;
  /** Reads from the first message on, and has seen so many. */
  private readonly follower: PartitionReader;
  private followed = 0;

  constructor(
    readonly number: number,
    private readonly servers: QueueServers,
    private readonly history: Recorder,
  ) {
    this.key = `${TOPIC}/${number}`;
    this.follower = this.reader(servers.client, 0);
  }

  get acknowledged(): number {
    return this.sent.filter(({ outcome }) => outcome === "acknowledged").length;
  }

  /** Each call of the result sends a burst and pauses. After a failure a new producer goes on. */
  bursts(name: string, random: Prng): () => Promise<void> {
    let producer = this.servers.client.producer();
    let count = 0;
    return async () => {
      const length = random.chance(0.5) ? 1 : random.between(2, LONGEST_BURST);
      const sending = Array.from({ length }, () => this.send(producer, name, count += 1));
      if ((await Promise.all(sending)).includes(false)) {
        await producer.stop().catch(() => {});
        producer = this.servers.client.producer();
      }
      await sleep(systemClock, random.between(10, 200));
    };
  }

  /** Whether it was acknowledged. */
  private async send(producer: Producer, name: string, count: number): Promise<boolean> {
    const { key, number: partition } = this;
    const value = `${name}.${count}`;
    const sent: Sent = { producer: name, value, outcome: "waiting", offset: -1 };
    this.sent.push(sent);
    const open = this.history.invoke({ process: value, f: "append", key, value });
    try {
      const { offset } = await producer.send(TOPIC, { value, partition });
      sent.outcome = "acknowledged";
      sent.offset = this.latest = offset;
      open.ok(offset);
      return true;
    } catch (thrown) {
      const { outcomeUnknown, code } = toTrilogError(thrown);
      sent.outcome = outcomeUnknown ? "unknown" : "refused";
      if (outcomeUnknown) open.info(code);
      else open.fail(code);
      return false;
    }
  }

  /** The follower's next read; it has no messages while no broker can serve the partition. */
  async follow(): Promise<void> {
    const messages = await readMessages(this.follower).catch((thrown) => {
      if (toTrilogError(thrown).retryable) return [];
      throw thrown;
    });
    for (const { offset, value } of messages) {
      if (offset !== this.followed) {
        const state = `message ${offset} came instead of ${this.followed}`;
        throw new TrilogError("corrupt", `Cannot follow ${this.key}: ${state}`);
      }
      this.invokeRead(`follower of ${this.key}`, offset).ok(value);
      this.followed += 1;
    }
  }

  /** A client that comes after an acknowledgement must find the message, whichever broker leads. */
  async readBack(afterMs: number): Promise<void> {
    await sleep(systemClock, afterMs);
    if (this.latest === null) return;
    const open = this.invokeRead("visitor", this.latest);
    const client = this.servers.newClient();
    try {
      const [first] = await readMessages(this.reader(client, this.latest));
      open.ok(first?.value ?? null);
    } catch (thrown) {
      open.fail(toTrilogError(thrown).code);
    } finally {
      client.close();
    }
  }

  /** The whole log at the end against what the producers sent and what the follower saw. */
  async audit(): Promise<string> {
    const { key, acknowledged, servers: { client } } = this;
    const end = await client.offset(TOPIC, this.number, "latest");
    const log: Message[] = [];
    const reader = this.reader(client, 0);
    while (reader.offset < end) log.push(...await readMessages(reader));
    const values = new Map(log.map(({ offset, value }) => [offset, value]));
    const problems = auditLog(values, this.sent, { ordersAll: true });
    if (problems.length > 0) {
      const state = `${problems.length} problems:\n${problems.slice(0, 20).join("\n")}`;
      throw new TrilogError("corrupt", `Cannot find in ${key} what was acknowledged: ${state}`);
    }
    const untilMs = systemClock.monotonicMs() + CATCH_UP_MS;
    while (this.followed < log.length && systemClock.monotonicMs() < untilMs) await this.follow();
    if (this.followed !== log.length) {
      const state = `it saw ${this.followed} of ${log.length} messages`;
      throw new TrilogError("corrupt", `Cannot follow ${key} to its end: ${state}`);
    }
    for (const { offset, value } of log) this.invokeRead("auditor", offset).ok(value);
    return `${key}: ${counted(log.length, "message")}, ${acknowledged} acknowledged; none lost, ` +
      "none twice, the order of each producer kept";
  }

  private reader(client: Client, from: number): PartitionReader {
    return client.reader(TOPIC, this.number, { from, maxWaitMs: FOLLOW_MS });
  }

  private invokeRead(process: string, offset: number): OpenOperation {
    return this.history.invoke({ process, f: "read", key: this.key, value: offset });
  }
}

/** The next messages as text. */
async function readMessages(reader: PartitionReader): Promise<Message[]> {
  const { records } = await reader.next();
  return records.map(({ offset, value }) => ({ offset, value: textOf(value!) }));
}
