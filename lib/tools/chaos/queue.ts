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
import type { Recorder } from "../check/recorder.ts";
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

/** One partition: what was sent to it and what came of it. */
class Partition {
  readonly key: string;
  readonly sent: Sent[] = [];
  /** An offset that was acknowledged, the latest to be. */
  latest: number | null = null;

  constructor(readonly number: number) {
    this.key = `${TOPIC}/${number}`;
  }

  get acknowledged(): number {
    return this.sent.filter(({ outcome }) => outcome === "acknowledged").length;
  }

  reader(client: Client, from: number): PartitionReader {
    return client.reader(TOPIC, this.number, { from, maxWaitMs: FOLLOW_MS });
  }
}

/** Sends bursts; after a burst that failed a new producer goes on. */
class Feeder {
  private producer: Producer | null = null;
  private count = 0;

  constructor(
    private readonly name: string,
    private readonly client: Client,
    private readonly history: Recorder,
    private readonly partition: Partition,
  ) {}

  async burst(size: number): Promise<void> {
    const producer = this.producer ??= this.client.producer();
    const sending = Array.from({ length: size }, () => {
      this.count += 1;
      return this.send(producer, `${this.name}.${this.count}`);
    });
    const succeeded = await Promise.all(sending);
    if (!succeeded.includes(false)) return;
    this.producer = null;
    await producer.stop().catch(() => {});
  }

  private async send(producer: Producer, value: string): Promise<boolean> {
    const { key, number: partition } = this.partition;
    const sent: Sent = { producer: this.name, value, outcome: "waiting", offset: -1 };
    this.partition.sent.push(sent);
    const open = this.history.invoke({ process: value, f: "append", key, value });
    try {
      const { offset } = await producer.send(TOPIC, { value, partition });
      sent.outcome = "acknowledged";
      sent.offset = this.partition.latest = offset;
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
}

/** Follows a partition from its first message on. */
class Follower {
  next = 0;
  private readonly reader: PartitionReader;

  constructor(
    client: Client,
    private readonly history: Recorder,
    private readonly partition: Partition,
  ) {
    this.reader = partition.reader(client, 0);
  }

  async look(): Promise<void> {
    const { key } = this.partition;
    for (const { offset, value } of await this.news()) {
      if (offset !== this.next) {
        const state = `message ${offset} came instead of ${this.next}`;
        throw new TrilogError("corrupt", `Cannot follow ${key}: ${state}`);
      }
      this.history.invoke({ process: `follower of ${key}`, f: "read", key, value: offset })
        .ok(value);
      this.next += 1;
    }
  }

  /** None while no broker can serve the partition. */
  private async news(): Promise<readonly Message[]> {
    try {
      return await readMessages(this.reader);
    } catch (thrown) {
      if (toTrilogError(thrown).retryable) return [];
      throw thrown;
    }
  }
}

export async function startQueue(scene: Scene): Promise<Workload> {
  const { random, history } = scene;
  const servers = await QueueServers.start(scene);
  const { client } = servers;
  await servers.createTopic(TOPIC, PARTITIONS);
  const partitions = Array.from({ length: PARTITIONS }, (_, number) => new Partition(number));
  const followers = partitions.map((partition) => new Follower(client, history, partition));
  const feeders = new Workers();
  for (const partition of partitions) startFeeders(feeders, client, history, partition, random);
  const readers = new Workers();
  for (const follower of followers) readers.start(() => follower.look());
  readers.start(() => readBack(servers, history, random.pick(partitions), random));
  return {
    leaders: () => servers.leaders(),
    whole: () => servers.whole(),
    check() {
      feeders.check();
      readers.check();
    },
    close: () => client.close(),
    async finish() {
      await servers.whole();
      await feeders.stop();
      await readers.stop();
      const lines: string[] = [];
      for (const [at, partition] of partitions.entries()) {
        lines.push(await auditPartition(client, history, partition, followers[at]));
      }
      const messages = partitions.reduce((sum, { acknowledged }) => sum + acknowledged, 0);
      const claim = "no message is lost, doubled or out of order";
      return { claim, work: `${counted(messages, "message")} acknowledged`, lines };
    },
  };
}

function startFeeders(
  workers: Workers,
  client: Client,
  history: Recorder,
  partition: Partition,
  random: Prng,
): void {
  for (let at = 1; at <= PRODUCERS_PER_PARTITION; at += 1) {
    const feeder = new Feeder(`p${partition.number}w${at}`, client, history, partition);
    workers.start(async () => {
      await feeder.burst(random.chance(0.5) ? 1 : random.between(2, LONGEST_BURST));
      await sleep(systemClock, random.between(10, 200));
    });
  }
}

/** A client that comes after an acknowledgement must find the message, whichever broker leads. */
async function readBack(
  servers: QueueServers,
  history: Recorder,
  partition: Partition,
  random: Prng,
): Promise<void> {
  await sleep(systemClock, random.between(200, 1_000));
  const { key, latest } = partition;
  if (latest === null) return;
  const open = history.invoke({ process: "visitor", f: "read", key, value: latest });
  const client = servers.newClient();
  try {
    const [first] = await readMessages(partition.reader(client, latest));
    open.ok(first?.value ?? null);
  } catch (thrown) {
    open.fail(toTrilogError(thrown).code);
  } finally {
    client.close();
  }
}

/** The next messages as text. */
async function readMessages(reader: PartitionReader): Promise<Message[]> {
  const { records } = await reader.next();
  return records.map(({ offset, value }) => ({ offset, value: textOf(value!) }));
}

/** The whole log at the end against what the producers sent and what the follower saw. */
async function auditPartition(
  client: Client,
  history: Recorder,
  partition: Partition,
  follower: Follower,
): Promise<string> {
  const { key, number, sent, acknowledged } = partition;
  const end = await client.offset(TOPIC, number, "latest");
  const log: Message[] = [];
  const reader = partition.reader(client, 0);
  while (reader.offset < end) log.push(...await readMessages(reader));
  const values = new Map(log.map(({ offset, value }) => [offset, value]));
  const problems = auditLog(values, sent, { ordersAll: true });
  if (problems.length > 0) {
    const state = `${problems.length} problems:\n${problems.slice(0, 20).join("\n")}`;
    throw new TrilogError("corrupt", `Cannot find in ${key} what was acknowledged: ${state}`);
  }
  const untilMs = systemClock.monotonicMs() + CATCH_UP_MS;
  while (follower.next < log.length && systemClock.monotonicMs() < untilMs) await follower.look();
  if (follower.next !== log.length) {
    const state = `it saw ${follower.next} of ${log.length} messages`;
    throw new TrilogError("corrupt", `Cannot follow ${key} to its end: ${state}`);
  }
  for (const { offset, value } of log) {
    history.invoke({ process: "auditor", f: "read", key, value: offset }).ok(value);
  }
  return `${key}: ${counted(log.length, "message")}, ${acknowledged} acknowledged; none lost, ` +
    "none twice, the order of each producer kept";
}
